"""The lab's network: all connections go through the controller, so a story can hold each message.

A connection is a pair of sockets inside the node. The student's program has one of them. Each byte
that comes out at the other one goes to the controller.
"""
# The functions here replace those of Python's sockets, and have their names.
# pylint: disable=missing-function-docstring, protected-access
import array
import errno
import itertools
import os
import re
import socket as sockets
import struct
import weakref
from typing import Any, Dict, List, Optional, Set, Tuple
import _socket

from held.closed_server import ClosedServer
from held.control import control
from held.turns import turns
from held.waits import at_once, put

LAB = 1234
EVERY = '', '0.0.0.0', '::'         # all addresses
real_socket: Any = sockets.socket
real_info = sockets.getaddrinfo
# A listening socket gets a new connection as this message: its number, and the calling node.
ARRIVAL = struct.Struct('>II')
# This stands before the bytes of a datagram: the node and the port from which it comes.
SENDER = struct.Struct('>II')
FREE_PORTS = itertools.cycle(range(49152, 65536))
# The buffer size of each socket, which is Linux's default. On macOS it is 8 KB for a stream, and 2 KB for a datagram.
BUFFER = 208 * 1024


class End:                          # pylint: disable=too-few-public-methods
    """Our end of a connection: the one that the student's program does not have."""
    def __init__(self, sock: Any, own: bool, is_new: bool = False) -> None:
        self.sock, self.own = sock, own
        self.is_new = is_new        # the program has connected, and the other node does not know it yet
        self.unsent = b''
        # is_sent: the program's last byte has gone to the controller. is_heard: the last byte for
        # the program has come.
        self.is_sent = self.is_heard = False

    def write(self) -> None:
        """Gives the student's program what has arrived, as far as it fits."""
        try:
            while self.unsent:
                self.unsent = self.unsent[self.sock.send(self.unsent):]
            if self.is_heard:
                self.sock.shutdown(_socket.SHUT_WR)
        except BlockingIOError:
            pass
        except OSError:             # the program has closed its end
            self.unsent = b''


class Listener:                     # pylint: disable=too-few-public-methods
    """Our end of a socket that listens, or that gets datagrams."""
    def __init__(self, near: Any, sock: Any, port: int, host: Any) -> None:
        self.near, self.sock, self.host, self.family = near, weakref.ref(sock), host, sock.family
        self.place = port, 'udp' if sock._flies else 'tcp'
        self.is_shared = False      # with a forked child
        # The program's ends of the connections that it has not accepted yet. They stay open here, because macOS
        # discards the data of a socket whose only reference is in a message (unp_gc in XNU).
        self.backlog: List[Any] = []
        self.datagrams: List[bytes] = []    # that have arrived, and are not in the socket's buffer yet

    def is_open(self) -> bool:
        """Whether the program still has its socket, in this process."""
        sock = self.sock()
        return sock is not None and sock.fileno() >= 0

    def write(self) -> None:
        """Gives the student's program the datagrams that have arrived, as far as they fit."""
        while self.datagrams:
            try:
                self.near.send(self.datagrams[0])
            except OSError as error:
                if error.errno in (errno.EAGAIN, errno.ENOBUFS):    # a full buffer on Linux, and on macOS
                    return
            del self.datagrams[0]

    def update(self) -> bool:
        """Closes our copy of each accepted connection. Returns whether any process still has the program's socket."""
        if self.place[1] == 'udp':
            return self.is_open() or self.is_shared
        while True:
            accepted = read(self.near)
            if not accepted:
                return accepted is None
            for _ in accepted:
                self.backlog.pop(0).close()

    def close(self) -> None:
        for sock in [self.near, *self.backlog]:
            sock.close()


# The ends by their numbers. A caller has an even number, and the called node has the next one.
ends: Dict[int, End] = {}
# The ends whose messages were lost.
lost: Set[int] = set()
# Several may have the same port, with other addresses: asyncio listens on IPv4 and on IPv6.
listeners: List[Listener] = []


def listening(port: int, kind: str) -> List[Listener]:
    """The listeners on this port. Other nodes reach the first one: the lab's network has IPv4 alone."""
    there = [one for one in listeners if one.place == (port, kind)]
    return sorted(there, key=lambda one: (is_own(one.host), one.family != sockets.AF_INET))


def report(port: int, kind: str) -> None:
    """Tells the controller who can reach this port now."""
    there = listening(port, kind)
    if there:
        control.say('serves', port, kind, 'own' if is_own(there[0].host) else 'all')
    else:
        control.say('closes', port, kind)


def number(host: Any) -> int:
    """The J of node_J, or of its address 127.77.0.J. 0: another host."""
    if isinstance(host, (bytes, bytearray)):
        host = host.decode('ascii', 'replace')
    known = re.fullmatch(r'(?:node_|127\.77\.0\.)([123])', str(host or ''))
    return int(known.group(1)) if known else 0


def is_own(host: Any) -> bool:
    """Is this an address that only this node can reach?"""
    return host in ('localhost', '::1') or str(host).startswith('127.') and not number(host)


def who(host: Any) -> int:
    """The node with this address."""
    return number(host) or (control.node if is_own(host) or host in EVERY else 0)


def calls(word: str, other: int, *port: int) -> List[str]:
    """Asks the controller whether a call can connect. A failed call counts as a call, too."""
    answer = control.ask(word, other, *port)
    if answer[0] != 'there':
        turns.called = turns.called or other != control.node
        turns.fail()
    return answer


def report_unknown(host: Any) -> None:
    control.say('unknown', re.sub(r'\s', '?', str(host))[:60])


def resolve(host: Any) -> Any:
    """The address of a running node. Other addresses stay as they are."""
    other = number(host)
    if other and (other == control.node or calls('seek', other)[0] == 'there'):
        return f'127.77.0.{other}'
    is_address = re.fullmatch(r'[0-9.]+|[0-9a-fA-F:]*:[0-9a-fA-F:.]*', str(host))
    if not other and (host in (None, '', 'localhost') or is_address):
        return host
    if not other:
        report_unknown(host)
    raise sockets.gaierror(sockets.EAI_NONAME, 'Name or service not known')


def pair(kind: int) -> Tuple[Any, Any]:
    both = _socket.socketpair(_socket.AF_UNIX, kind)
    for sock in both:
        sock.setblocking(False)
        for option in _socket.SO_SNDBUF, _socket.SO_RCVBUF:
            if sock.getsockopt(_socket.SOL_SOCKET, option) < BUFFER:
                sock.setsockopt(_socket.SOL_SOCKET, option, BUFFER)
    return both


class Socket(real_socket):          # pylint: disable=too-many-public-methods
    """socket.socket. While it waits, another thread has its turn."""
    default: Optional[float] = None
    has_accepted = False            # a connection to the lab's port

    def __init__(self, *given: Any, **named: Any) -> None:
        super().__init__(*given, **named)
        self._timeout = Socket.default
        self._port = self._end = 0
        self._peer: Optional[Tuple[Any, int]] = None
        self._host = ''
        self._closed_server: Optional[ClosedServer] = None
        # Is it a network socket, and not one for a file? Is it for datagrams?
        self._crosses = self.family in (sockets.AF_INET, sockets.AF_INET6)
        self._flies = bool(self._crosses and self.type & sockets.SOCK_DGRAM)
        # The program may wait for datagrams before the socket has a port.
        self._near = self._pairs(_socket.SOCK_DGRAM) if self._flies else None

    def _pairs(self, kind: int) -> Any:
        """Becomes one of a pair of sockets, and returns the other one."""
        near, far = pair(kind)
        os.dup2(far.fileno(), self.fileno(), False)
        far.close()
        super().setblocking(False)
        return near

    def _wait(self, writes: bool = False) -> None:
        if self._timeout != 0 and not turns.until(lambda: at_once(self.fileno(), writes), self._timeout):
            raise sockets.timeout('timed out')

    def _heard(self, data: Any) -> Any:
        if not data and self._end in lost:
            # Before Python 3.10 these are different exceptions.
            raise sockets.timeout('timed out') if self._timeout else OSError(errno.ETIMEDOUT, 'Connection timed out')
        return data

    def settimeout(self, seconds: Optional[float]) -> None:
        if seconds is not None and seconds < 0:
            raise ValueError('Timeout value out of range')
        self._timeout = None if seconds is None else float(seconds)
        super().setblocking(seconds != 0 and not self._crosses)

    def gettimeout(self) -> Optional[float]:
        return self._timeout

    def setblocking(self, blocks: bool) -> None:
        self.settimeout(None if blocks else 0)

    def getblocking(self) -> bool:
        return self._timeout != 0

    def recv(self, *given: Any) -> Any:
        if self._flies:
            return self.recvfrom(*given)[0]
        self._wait()
        return self._heard(super().recv(*given))

    def recv_into(self, *given: Any) -> Any:
        if self._flies:
            return self.recvfrom_into(*given)[0]
        self._wait()
        return self._heard(super().recv_into(*given))

    def recvfrom(self, size: int, *flags: Any) -> Any:
        self._wait()
        if not self._flies:
            return super().recvfrom(size, *flags)
        data = super().recv(SENDER.size + size, *flags)
        node, port = SENDER.unpack_from(data)
        return data[SENDER.size:], (f'127.77.0.{node}', port)

    def recvfrom_into(self, buffer: Any, size: int = 0, *flags: Any) -> Any:    # pylint: disable=keyword-arg-before-vararg
        data, address = self.recvfrom(size or len(buffer), *flags)
        buffer[:len(data)] = data
        return len(data), address

    def send(self, data: Any, *flags: Any) -> int:
        turns.sent += 1
        if self._flies:
            return self.sendto(data, self._peer)
        while True:
            try:
                return int(super().send(data, *flags))
            except BlockingIOError:
                if self._timeout == 0:
                    raise
                self._wait(writes=True)

    def sendall(self, data: Any, *flags: Any) -> None:
        rest = memoryview(data).cast('B')
        while rest:
            rest = rest[self.send(rest, *flags):]

    def sendto(self, data: Any, *rest: Any) -> int:
        if not self._crosses:
            return int(super().sendto(data, *rest))
        host, port = rest[-1][:2]
        other = who(resolve(host))
        if not self._port:          # an answer comes to this port
            self.bind(('', 0))
        turns.sent += 1
        control.say('datagram', other, port, self._port, len(data), data=bytes(data))
        turns.called = turns.called or other != control.node
        return len(data)

    def close(self) -> None:
        if not self._closed and any(one.sock() is self for one in listeners):
            self._closed_server = ClosedServer()
        super().close()

    def accept(self) -> Tuple[Any, Any]:
        if self._closed_server:
            self._closed_server.count_accept()
        self._wait()
        if not self._crosses:
            file, address = self._accept()
            return Socket(self.family, self.type, self.proto, fileno=file), address
        arrival, rights, _, _ = super().recvmsg(ARRIVAL.size, _socket.CMSG_SPACE(4))
        end, caller = ARRIVAL.unpack(arrival)
        file = array.array('i', rights[0][2])[0]
        sock = Socket(self.family, self.type, self.proto, fileno=file)
        super().send(b'.')          # for Listener.update, which may run in another process
        sock.settimeout(Socket.default)
        sock._peer = f'127.77.0.{caller}' if caller else '127.0.0.1', 32768 + end % 28000
        sock._port, sock._end = self._port, end
        if not Socket.has_accepted and self._port == LAB:
            Socket.has_accepted = True
            control.say('accepts')
        return sock, sock._peer

    def connect(self, address: Any) -> None:
        if not self._crosses:
            super().connect(address)
            return
        self._peer = host, port = address[:2]
        if self._flies:
            return
        other = who(host)
        if not other:
            report_unknown(host)
        answer = calls('call', other, port) if other else ['refused']
        if answer[0] == 'gone':
            raise OSError(errno.EHOSTUNREACH, 'No route to host')
        if answer[0] != 'there':
            raise ConnectionRefusedError(errno.ECONNREFUSED, 'Connection refused')
        self._end = int(answer[1])
        ends[self._end] = End(self._pairs(_socket.SOCK_STREAM), other == control.node, is_new=True)

    def connect_ex(self, address: Any) -> int:
        try:
            self.connect(address)
            return 0
        except OSError as error:
            return error.errno or 1

    def bind(self, address: Any) -> None:
        if not self._crosses:
            super().bind(address)
            return
        host, port = address[:2]
        if who(host) != control.node:
            raise OSError(errno.EADDRNOTAVAIL, 'Cannot assign requested address')
        kind = 'udp' if self._flies else 'tcp'
        port = port or next(port for port in FREE_PORTS if not listening(port, kind))
        for other in listening(port, kind):
            overlaps = other.host == host or other.host in EVERY or host in EVERY
            if other.is_open() and other.family == self.family and overlaps:
                raise OSError(errno.EADDRINUSE, 'Address already in use')
        self._port, self._host = port, host
        if self._flies:
            self._serve(self._near)

    def listen(self, *backlog: Any) -> None:
        if not self._crosses:
            super().listen(*backlog)
            return
        if not self._port:
            self.bind(('', 0))
        if not any(one.sock() is self for one in listeners):
            self._serve(self._pairs(_socket.SOCK_STREAM))

    def _serve(self, near: Any) -> None:
        listeners.append(Listener(near, self, self._port, self._host))
        report(*listeners[-1].place)

    def shutdown(self, how: int) -> None:
        try:
            super().shutdown(how)
        except OSError as error:
            # Unlike Linux, macOS refuses a direction that is closed already, and then skips the other one.
            if error.errno != errno.ENOTCONN or not self._end:
                raise
            if how == _socket.SHUT_RDWR:
                self.shutdown(_socket.SHUT_WR)

    def getsockname(self) -> Any:
        if not self._crosses:
            return super().getsockname()
        return f'127.77.0.{control.node}' if self._peer else '0.0.0.0', self._port or 50000

    def getpeername(self) -> Any:
        if not self._crosses:
            return super().getpeername()
        if self._peer is None:
            raise OSError(errno.ENOTCONN, 'Transport endpoint is not connected')
        return self._peer

    def setsockopt(self, level: int, *rest: Any) -> None:
        if not self._crosses or level == sockets.SOL_SOCKET and not self._flies:
            super().setsockopt(level, *rest)


# --- messages from the controller
def come(end: int, caller: int, port: int) -> None:
    """Somebody connects to a port of this node."""
    near, far = pair(_socket.SOCK_STREAM)
    ends[end] = End(near, caller == control.node)
    rights = _socket.SOL_SOCKET, _socket.SCM_RIGHTS, array.array('i', [far.fileno()]).tobytes()
    try:
        listener = listening(port, 'tcp')[0]
        listener.near.sendmsg([ARRIVAL.pack(end, caller)], [rights])
        listener.backlog.append(far)
    except (OSError, IndexError):
        far.close()                 # nobody listens there any more


def hear(end: int, length: int) -> None:
    """Bytes arrive on a connection."""
    data = control.data(length)
    if end in ends:
        ends[end].unsent += data
        ends[end].write()


def close(end: int) -> None:
    """The other node has closed the connection."""
    if end in ends:
        ends[end].is_heard = True
        ends[end].write()


def lose(end: int) -> None:
    """A message was lost. The program gets a timeout, at once."""
    if end in ends:
        lost.add(end)
        ends.pop(end).sock.close()


def datagram(port: int, sender: int, senders_port: int, length: int) -> None:
    """A datagram arrives."""
    data = SENDER.pack(sender, senders_port) + control.data(length)
    for listener in listening(port, 'udp')[:1]:
        listener.datagrams.append(data)
        listener.write()


def read(sock: Any) -> Any:
    """The bytes that are there. Empty: the socket was closed. None: there are none yet."""
    try:
        return sock.recv(1 << 20)
    except BlockingIOError:
        return None
    except OSError:
        return b''


def send() -> bool:
    """Passes on what the node has sent. Returns whether the node has called itself."""
    urgent = False
    for one in list(listeners):
        one.write()
        if not one.update():
            listeners.remove(one)
            one.close()
            report(*one.place)
    for number_of, end in list(ends.items()):
        end.write()
        while not end.is_sent:
            data = read(end.sock)
            if data is None and end.is_new:     # the program may wait until the server sends something
                control.say('connects', number_of)
                urgent = urgent or end.own
            end.is_new = False
            if data is None:
                break
            control.say('sent', number_of, turns.now, len(data), data=data)
            urgent = urgent or end.own
            turns.called = turns.called or (number_of % 2 == 0 and not end.own and bool(data))
            end.is_sent = not data
        if end.is_sent and end.is_heard and not end.unsent:
            ends.pop(number_of).sock.close()
    return urgent


def share() -> None:
    """This process has forked: its child has the listening sockets, too."""
    for one in listeners:
        one.is_shared = True


def forget() -> None:
    """Closes the connections in a forked child: its parent keeps them."""
    for sock in [end.sock for end in ends.values()] + listeners:
        sock.close()
    ends.clear()
    listeners.clear()


def by_name(host: Any) -> Any:
    return '127.0.0.1' if host in ('', 'localhost') else resolve(host)


def own_name(name: str = '') -> str:
    return name or f'node_{control.node}'


turns.send = send
control.acts.update(come=come, hear=hear, close=close, lose=lose, datagram=datagram)
put(sockets, socket=Socket, SocketType=Socket, getdefaulttimeout=lambda: Socket.default,
    setdefaulttimeout=lambda seconds: put(Socket, default=seconds),
    getaddrinfo=lambda host, port, *given, **named: real_info(resolve(host), port, *given, **named),
    gethostbyname=by_name, gethostbyname_ex=lambda host: (host, [], [by_name(host)]),
    gethostname=own_name, getfqdn=own_name)
_uname = os.uname()
put(os, uname=lambda: os.uname_result((_uname.sysname, own_name()) + tuple(_uname)[2:]))
