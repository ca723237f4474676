"""The network of the lab for one unchanged node that runs in real time. Python runs this before the student's file.

The node listens on a free port of this machine instead of port 1234. Its calls to node_J:1234 go through the relay of
client/exam/student/network.rs. All other addresses refuse connections, as in the lab's network.
This is not a sandbox: the node runs with the user's rights.
"""
import _socket, _thread, atexit, errno, os, random, re, signal, socket, sys, threading, time, traceback, weakref
ME, DIRECTORY, LAB = int(os.environ['RAFT_LAB_ID']), int(os.environ['RAFT_LAB_DIRECTORY']), 1234


# --- The directory of client/exam/student/network.rs: one line to it, and one line back.
def open_line(*words):
    line = _socket.socket(_socket.AF_INET, _socket.SOCK_STREAM)
    line.setblocking(True)
    line.connect(('127.0.0.1', DIRECTORY))
    line.sendall((' '.join(map(str, words)) + '\n').encode())
    return line


def ask(*words):
    line = open_line(*words)
    answer = line.recv(64).decode().strip()
    line.close()
    return answer


# --- Names and addresses.
_info = socket.getaddrinfo
_bind, _listen, _name = socket.socket.bind, socket.socket.listen, socket.socket.getsockname
_connect, _connect_ex = socket.socket.connect, socket.socket.connect_ex
_sendto = socket.socket.sendto
EVERY, DISCARD = ('', '0.0.0.0', '::'), 9   # all addresses; the port where nobody listens (RFC 863)
meant = weakref.WeakKeyDictionary()         # the address of each socket, as the node knows it


def number(host):
    """The J of node_J, or of its address here, 127.77.0.J."""
    if isinstance(host, (bytes, bytearray)):
        host = host.decode('ascii', 'replace')
    known = re.fullmatch(r'(?:node_|127\.77\.0\.)([123])', str(host or ''))
    return int(known.group(1)) if known else None


def is_own(host):
    """Is this an address that only this node can reach?"""
    return host in ('localhost', '::1') or str(host).startswith('127.') and not number(host)


def resolve(host):
    other = number(host)
    if other and (other == ME or ask('call', ME, other, LAB, 0) != 'gone'):
        return '127.77.0.%d' % other
    if not other and (host in (None, '', 'localhost') or re.fullmatch(r'[0-9.]+|[0-9a-fA-F:]*:[0-9a-fA-F:.]*', str(host))):
        return host
    raise socket.gaierror(socket.EAI_NONAME, 'Name or service not known')


def crosses(sock):
    """Is it a network socket, and not one for a file?"""
    return sock.family in (socket.AF_INET, socket.AF_INET6)


def place(sock, address):
    """Where a connection really goes."""
    if not crosses(sock):
        return address
    host, port = address[0], address[1]
    other = number(host) or (ME if is_own(host) or host in EVERY else None)
    if sock.type & socket.SOCK_DGRAM:
        real = datagram_place(sock, other, port)
        if other != ME:                     # some programs connect only to learn their own address
            meant[sock] = '127.77.0.%d' % ME, 0
        return real
    if other and sock.family == socket.AF_INET:
        if _name(sock)[1] == 0:
            _bind(sock, ('127.0.0.1', 0))
        answer = ask('call', ME, other, port, _name(sock)[1])
        if answer.isdigit():
            return ('127.0.0.1', int(answer))
        if answer == 'gone':
            raise OSError(errno.EHOSTUNREACH, 'No route to host')
    raise ConnectionRefusedError(errno.ECONNREFUSED, 'Connection refused')


def connect(self, address):
    return _connect(self, place(self, address))


def connect_ex(self, address):
    try:
        return _connect_ex(self, place(self, address))
    except OSError as error:
        return error.errno


def bind(self, address):
    if not crosses(self):
        return _bind(self, address)
    host, port = address[0], address[1]
    if not is_own(host) and host not in EVERY and number(host) != ME:
        raise OSError(errno.EADDRNOTAVAIL, 'Cannot assign requested address')
    if self.family == socket.AF_INET:
        _bind(self, ('127.0.0.1', 0))
    else:
        try:
            _bind(self, ('::ffff:127.0.0.1', 0))
        except OSError:                     # a socket for IPv6 alone: the lab's network has no IPv6
            return _bind(self, ('::1', 0))
    every = '0.0.0.0' if self.family == socket.AF_INET else '::'
    meant[self] = '127.0.0.1' if is_own(host) else '127.77.0.%d' % ME if number(host) else every, port
    if self.type & socket.SOCK_DGRAM:
        if self.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) < 65536:    # macOS refuses a datagram above this size
            self.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 65536)
        ask('serve', ME, '%d/udp' % getsockname(self)[1], _name(self)[1], 'all')


def listen(self, *backlog):
    _listen(self, *backlog)
    if self in meant:
        host, port = getsockname(self)[:2]
        ask('serve', ME, port, _name(self)[1], 'own' if is_own(host) else 'all')


def getsockname(self):
    """The address that the node knows: it may tell others, or listen there."""
    real = _name(self)
    if self not in meant:
        return real
    host, port = meant[self]
    return (host, port or real[1]) + real[2:]


def datagram_place(sock, other, port):
    """Where a datagram really goes. Without a receiver: to a port where nobody listens."""
    if _name(sock)[1] == 0:                 # an answer must find this port
        bind(sock, ('', 0))
    answer = ask('call', ME, other, '%d/udp' % port, 0) if other else ''
    return ('127.0.0.1', int(answer) if answer.isdigit() else DISCARD)


def sendto(self, data, *rest):
    if crosses(self):
        host, port = resolve(rest[-1][0]), rest[-1][1]
        rest = rest[:-1] + (datagram_place(self, ME if is_own(host) else number(host), port),)
    return _sendto(self, data, *rest)


socket.getaddrinfo = lambda host, port, *a, **k: _info(resolve(host), port, *a, **k)
socket.gethostbyname = lambda host: '127.0.0.1' if host in ('', 'localhost') else resolve(host)
socket.gethostbyname_ex = lambda host: (host, [], [socket.gethostbyname(host)])
socket.gethostname = lambda: 'node_%d' % ME
socket.getfqdn = lambda name='': name or 'node_%d' % ME
_uname = os.uname()
os.uname = lambda: os.uname_result((_uname.sysname, socket.gethostname()) + tuple(_uname)[2:])
socket.socket.connect, socket.socket.connect_ex = connect, connect_ex
socket.socket.bind, socket.socket.listen, socket.socket.getsockname = bind, listen, getsockname
socket.socket.sendto = sendto

# --- multiprocessing works as in the lab's container.
import multiprocessing.util, subprocess
if sys.version_info < (3, 14):              # on macOS the default is 'spawn'
    multiprocessing.context._default_context._default_context = multiprocessing.get_context('fork')
if len(os.environ['TMPDIR']) >= 64:         # as on macOS. multiprocessing puts sockets there, whose paths must be short
    multiprocessing.current_process()._config['tempdir'] = os.curdir


# The resource tracker removes the node's semaphores once the node has ended. So it must not be in the node's process
# group, and must not need the temporary directory, which may be deleted while it starts.
def spawn(path, args, files, real=multiprocessing.util.spawnv_passfds):
    if '_tracker import main' not in str(args[-1]):
        return real(path, args, files)
    return subprocess.Popen(args, executable=path, pass_fds=files, start_new_session=True, cwd='/',
                            env=dict(os.environ, PYTHONPATH=''), stderr=subprocess.DEVNULL).pid


multiprocessing.util.spawnv_passfds = spawn

# --- The end of the node. It ends all processes that it has started, as in a container.
def end():
    if os.getpid() == main:
        os.killpg(0, signal.SIGKILL)


def live():
    """Ends the node when the client says so, or has ended."""
    life.recv(1)
    os.killpg(0, signal.SIGKILL)


def seed_random():
    """For a forced split vote: two nodes draw the same first timeout. Later ones differ."""
    if seed != '-':
        random.seed(int(seed))
        _thread.start_new_thread(lambda: (time.sleep(4), random.seed()), ())


def watch(event, given):
    """Reports writes to files that all nodes share. Appending to a log is allowed."""
    global watches
    if event == 'open' and watches and isinstance(given[0], (str, os.PathLike)) and (given[2] or 0) & (os.O_WRONLY | os.O_RDWR):
        path = os.path.realpath(given[0])
        if not given[2] & (os.O_EXCL | os.O_APPEND) and not path.startswith((FOLDER, '/dev/', '/proc/')):
            watches = False
            ask('unseen', ME, 'writes %s, which all nodes share here; each container has its own' % path)


watches, FOLDER = True, os.path.realpath(os.path.join(os.environ['RAFT_LAB_FOLDER'], 'node_%d' % ME))
if hasattr(sys, 'addaudithook'):            # from Python 3.8 on
    sys.addaudithook(watch)

seed, main = os.environ.get('RAFT_LAB_SEED'), int(os.environ.get('RAFT_LAB_MAIN', os.getpid()))
if seed is None:
    # All nodes begin with the file at the same moment, so the slow imports come first.
    import argparse, enum, http.client, http.server, sched, xmlrpc.client, xmlrpc.server
    os.setsid()
    life = open_line('hello', ME)
    seed = life.recv(64).decode()
    os.set_inheritable(life.fileno(), True)
    os.environ.update(RAFT_LAB_SEED=seed, RAFT_LAB_MAIN=str(main), RAFT_LAB_LIFE=str(life.fileno()))
elif main == os.getpid():                   # the node has started itself again in the same process, by exec()
    life = _socket.socket(fileno=int(os.environ['RAFT_LAB_LIFE']))
if main == os.getpid():                     # otherwise the node has started this process
    atexit.register(end)
    _thread.start_new_thread(live, ())
    if hasattr(os, 'register_at_fork'):     # the node may live in a child of this process, and outlive it
        os.register_at_fork(after_in_child=lambda: _thread.start_new_thread(live, ()))
seed_random()
if hasattr(os, 'register_at_fork'):
    os.register_at_fork(after_in_child=seed_random)

# --- An exception that ends a thread is written at once, so no other thread prints in between.
def report(given):
    if given.exc_type is not SystemExit:
        name = given.thread.name if given.thread else '?'
        sys.stderr.write('Exception in thread %s:\n%s' % (name, ''.join(traceback.format_exception(*given[:3]))))


if hasattr(threading, 'excepthook'):        # from Python 3.8 on
    threading.excepthook = report

# --- Leaves out the server's own line for each call: the lab asks for the node's lines.
from http.server import BaseHTTPRequestHandler as Handler
_log, _line = Handler.log_request, Handler.log_message
Handler.log_request = lambda self, *a: None if type(self).log_message is _line else _log(self, *a)

# --- The file is a copy: here are the modules beside the student's own.
import lab_helper_modules
lab_helper_modules.add_folder(os.environ['RAFT_LAB_BESIDE'])
