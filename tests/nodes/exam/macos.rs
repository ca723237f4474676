//! Tests that a student's Python node behaves on macOS as it does in the course's Linux container. Each test covers one
//! difference between the systems. It either imitates macOS, or checks the client's workaround.
//!
//! `client play` runs the nodes in virtual time, driven by a script: `lab 3` starts three nodes, and `run 4s` advances
//! their clocks. `client cluster` runs the nodes in real time.

use std::fs;
use std::path::Path;

use super::cluster::StudentCluster;
use super::virtual_time::{play_story, run_with_story};
use super::{client_command, create_venv_with, run_to_completion};
use crate::common::client_harness::utf8;
use crate::common::{TempDir, clean_command};

/// Python code that precedes each test's code. All nodes except node_1 sleep, so only node_1 runs the test.
const PRELUDE: &str = "import _socket, errno, os, socket, sys, time
if sys.argv[1] != '1': time.sleep(99)
def listen():
    listener = socket.socket(); listener.bind(('', 99)); listener.listen()
    return listener
def call():
    caller = socket.create_connection(('localhost', 99), 1); time.sleep(0.1)
    return caller
";

#[track_caller]
fn assert_prints_in_virtual_time(code: &str, expected_line: &str) {
    let output = play_story(&format!("{PRELUDE}{code}\n"), "lab 3\nrun 4s", false);
    assert!(output.contains(&format!("node_1 prints {expected_line}\n")), "{output}");
}

/// Asserts that node_1 prints `expected_line` under both `client play` and `client cluster`.
#[track_caller]
fn assert_prints_in_virtual_and_real_time(code: &str, client_env: &[(&str, &Path)], expected_line: &str) {
    let (dir, code) = (TempDir::new(), format!("{PRELUDE}{code}\n"));
    fs::write(dir.path().join("node.py"), &code).unwrap();
    let mut command = client_command();
    command.current_dir(dir.path()).args(["play", "node.py", "-"]).envs(client_env.iter().copied());
    let result = run_with_story(&mut command, "lab 3\nrun 1s");
    assert!(utf8(&result.stdout).contains(&format!("node_1 prints {expected_line}\n")), "{result:?}");
    StudentCluster::spawn(&code, client_env).wait_for_lines(1, &format!("node_1  | {expected_line}"));
}

/// In virtual time, a new connection reaches the listener as a file descriptor in an `SCM_RIGHTS` message. macOS
/// discards the socket's data if that message holds its only reference. The node must therefore keep the descriptor
/// open until the connection is accepted or the listener is closed, and must close it then.
#[test]
#[ignore = "needs python3"]
fn pending_connections_stay_open_and_do_not_leak() {
    let code = "def inodes():
    for file in range(99):
        try: yield os.fstat(file).st_ino
        except OSError: pass
before = len(list(inodes()))
listener, callers = listen(), [call() for _ in range(3)]
waiting = list(inodes())
with listener.accept()[0] as first: was_open = os.fstat(first.fileno()).st_ino in waiting
ends = [callers[0].recv(1)]
if os.fork() == 0:
    for sock in [listener.accept()[0], listener, *callers]: sock.close()
    time.sleep(99)
ends.append(callers[1].recv(1))
listener.close()
ends.append(callers[2].recv(1))
for caller in callers: caller.close()
time.sleep(0.1)
print(was_open, ends, 'leaked:', len(list(inodes())) - before)";
    assert_prints_in_virtual_time(code, "True [b'', b'', b''] leaked: 0");
}

/// Python code that imitates the Unix sockets of macOS. Their buffers are small, and sending a datagram that does not
/// fit raises `ENOBUFS`.
const IMITATE_SMALL_BUFFERS: &str = "class Small(_socket.socket):
    def send(self, data):
        try: return super().send(data)
        except BlockingIOError as error:
            raise OSError(errno.ENOBUFS, 'full') if self.type & socket.SOCK_DGRAM else error
def socketpair(family, kind, real=_socket.socketpair):
    pair = [Small(family, kind, 0, sock.detach()) for sock in real(family, kind)]
    for sock in pair: sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2048)
    return pair
_socket.socketpair = socketpair
";

#[test]
#[ignore = "needs python3"]
fn burst_of_maximum_size_datagrams_arrives_in_order() {
    let code = "sock = socket.socket(type=socket.SOCK_DGRAM); sock.bind(('', 99)); sock.settimeout(1)
sent = [bytes([number]) * size for number, size in enumerate([65507, 0, 3000] * 10)]
for datagram in sent: sock.sendto(datagram, ('localhost', 99))
print([sock.recv(70000) for _ in sent] == sent)";
    assert_prints_in_virtual_time(&format!("{IMITATE_SMALL_BUFFERS}{code}"), "True");
}

#[test]
#[ignore = "needs python3"]
fn long_message_arrives_in_one_piece() {
    let code = "listener = listen()\ncall().send(bytes(60000))\nprint(len(listener.accept()[0].recv(70000)))";
    assert_prints_in_virtual_time(&format!("{IMITATE_SMALL_BUFFERS}{code}"), "60000");
}

/// On macOS, `SHUT_RD` and `SHUT_RDWR` fail with `ENOTCONN` once the peer has shut down its side. The test patches
/// `shutdown` to fail like that, and the node must not see the error.
#[test]
#[ignore = "needs python3"]
fn shutdown_succeeds_after_peer_has_shut_down() {
    let code = "def shutdown(self, how):
    if how != socket.SHUT_WR: raise OSError(errno.ENOTCONN, 'Socket is not connected')
    _socket.socket.shutdown(self, how)
socket.socket.__base__.shutdown = shutdown
listener, caller = listen(), call()
caller.shutdown(socket.SHUT_WR)
accepted = listener.accept()[0]
accepted.recv(1); accepted.shutdown(socket.SHUT_RDWR)
print(caller.recv(1))";
    assert_prints_in_virtual_time(code, "b''");
}

/// Some builds of Python for macOS lack `select.poll`. The test removes it, and then loads `held`, the exam's Python
/// package for virtual time. `HELD_PLAIN=1` selects that package's macOS mode.
#[test]
#[ignore = "needs python3"]
fn exam_modules_load_without_select_poll() {
    let code = "import select; vars(select).pop('poll', None); from held import node; node.load()";
    let mut python = clean_command("python3");
    python.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/client/exam/student"));
    let result = run_to_completion(python.args(["-B", "-S", "-c", code]).env("HELD_PLAIN", "1"));
    assert!(result.status.success(), "{}", utf8(&result.stderr));
}

/// A shell on macOS has a soft limit of 256 open files. `play_story` sets that limit too, so the client must raise it.
#[test]
#[ignore = "needs python3"]
fn node_can_keep_many_connections_open() {
    let code = "listener = listen()
print(len([(socket.create_connection(('localhost', 99)), listener.accept()) for _ in range(100)]), 'are open')";
    assert_prints_in_virtual_time(code, "100 are open");
}

/// `select()` rejects file descriptors of 1024 and above, so a blocking `recv` must not depend on it.
#[test]
#[ignore = "needs python3"]
fn recv_works_with_file_descriptor_above_1023() {
    let code = "files = [open(os.devnull) for _ in range(1024)]
listener, caller = listen(), call()
try: caller.recv(1)
except socket.timeout: listener.accept()[0].send(b'x')
print(caller.recv(1))";
    assert_prints_in_virtual_time(code, "b'x'");
}

/// On macOS, `multiprocessing` starts a new interpreter by default, whereas on Linux it forks. The test installs the
/// macOS default, and the client must override it. The target is a lambda, which only a forked process can run.
#[test]
#[ignore = "needs python3"]
fn multiprocessing_forks_by_default() {
    let dir = TempDir::new();
    let default_to_spawn =
        "import multiprocessing as m; m.context._default_context._default_context = m.get_context('spawn')";
    let venv_bin_dir = create_venv_with(&dir, "macos.pth", default_to_spawn);
    // From Python 3.14 on, Linux does not fork by default either, so the node must request it explicitly.
    let code = "import multiprocessing
if sys.version_info >= (3, 14): multiprocessing.set_start_method('fork')
multiprocessing.Process(target=lambda: print('forked')).start(); time.sleep(99)";
    assert_prints_in_virtual_and_real_time(code, &[("PATH", &venv_bin_dir)], "forked");
}

/// On macOS, `urllib` uses the system's proxy settings unless the environment has a proxy variable. The client must
/// therefore set `no_proxy=*` for the nodes.
#[test]
#[ignore = "needs python3"]
fn urllib_uses_no_proxy() {
    assert_prints_in_virtual_and_real_time(
        "import urllib.request\nprint(urllib.request.getproxies_environment())",
        &[],
        "{'no': '*'}",
    );
}

/// On macOS, `TMPDIR` is a long path through a symbolic link, and a socket path is limited to 104 bytes. The test sets
/// a similar `TMPDIR`. The node must still be able to create a Unix socket, and its temporary directory must be its
/// working directory.
#[test]
#[ignore = "needs python3"]
fn each_node_has_its_own_temporary_directory() {
    let dir = TempDir::new();
    let (target, link) = (dir.path().join("long"), dir.path().join("link".repeat(12)));
    fs::create_dir(&target).unwrap();
    assert!(run_to_completion(clean_command("ln").arg("-s").args([&target, &link])).status.success());
    let code = "import multiprocessing.connection, tempfile
multiprocessing.connection.Listener().close()
print('its own:', os.path.samefile(tempfile.gettempdir(), '.'))";
    assert_prints_in_virtual_and_real_time(code, &[("TMPDIR", &link)], "its own: True");
}

/// macOS refuses a UDP datagram that is larger than the send buffer, which has 9216 bytes by default. The test sets
/// that size, and checks that `bind` enlarges the buffer enough for the largest datagram.
#[test]
#[ignore = "needs python3"]
fn real_time_node_can_send_maximum_size_datagram() {
    let code =
        "sock = socket.socket(type=socket.SOCK_DGRAM); sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 9216)
sock.bind(('', 99)); sock.sendto(bytes(65507), ('localhost', 99))
print('fits:', sock.getsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF) >= len(sock.recv(70000)))";
    StudentCluster::spawn(&format!("{PRELUDE}{code}"), &[]).wait_for_lines(1, "node_1  | fits: True");
}

/// On macOS, each node starts a new interpreter. The bytecode of the exam's modules must be cached, so that nodes start
/// quickly. Caching must then be switched off, so that the student's directory gets no `__pycache__`.
#[test]
#[ignore = "needs python3"]
#[cfg(debug_assertions)] // only debug builds can use the macOS mode on Linux
fn only_exam_modules_have_cached_bytecode() {
    let code = "import held.node, os, sys\nprint(os.path.exists(held.node.__spec__.cached), sys.dont_write_bytecode)";
    let output = play_story(code, "lab 3", true);
    assert!(output.contains("node_1 prints True True\n"), "{output}");
}

/// The course's container uses UTC, but a laptop rarely does, so the client must set `TZ`. The virtual clock starts at
/// 08:00 UTC.
#[test]
#[ignore = "needs python3"]
fn virtual_time_node_uses_utc() {
    assert_prints_in_virtual_time("print('TZ' in os.environ, time.strftime('%H:%M %Z'))", "True 08:00 UTC");
}
