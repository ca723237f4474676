"""The connection from this process to the controller: client/exam/student/world/control.rs.

A message is one line of words. If its last word is a length, that many bytes follow. While the node
is idle, the controller sends it what has arrived, and then how far its time may pass.
"""
import os
import signal
from typing import Any, Callable, Dict, List, NoReturn, Optional
import _socket

from held.turns import real, turns

# `watch` looks at a silent process every LOOK seconds. After LOOKS looks without any use of the
# processor, the process waits in a way that the client cannot pause.
LOOK, LOOKS = 0.1, 20
# How many seconds a process may compute without a message.
COMPUTES = 2.0


class Control:                          # pylint: disable=too-many-instance-attributes
    """The connection of this process."""
    def __init__(self) -> None:
        self.node, self.port, self.token = 0, 0, ''
        self.stream: Any = None
        self.rest = b''
        self.heard = 0
        self.flush: Callable[[], None] = lambda: None   # sends the output that is still buffered
        # A lock that is held while the process waits for the controller.
        self.waits: Any = None
        # The function for each message.
        self.acts: Dict[str, Callable[..., None]] = {}

    def begin(self) -> None:
        """Connects this process, which then waits until its time may pass."""
        self.stream, self.rest = _socket.socket(_socket.AF_INET, _socket.SOCK_STREAM), b''
        self.stream.connect(('127.0.0.1', self.port))
        self.stream.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
        self.say('hello', self.token, os.getpid())
        self.waits = real.allocate_lock()
        real.start_new_thread(self.watch, ())
        turns.idle = self.idle
        self.idle(None)

    def say(self, *words: Any, data: bytes = b'') -> None:
        """Sends a message. Without a controller the node ends."""
        try:
            self.stream.sendall(' '.join(map(str, words)).encode() + b'\n' + data)
        except OSError:
            end()

    def ask(self, *words: Any) -> List[str]:
        """Sends a message, and returns the answer."""
        self.say(*words)
        return self.hear()

    def hear(self) -> List[str]:
        """The words of the next message."""
        while b'\n' not in self.rest:
            self.more()
        words, self.rest = self.rest.split(b'\n', 1)
        return words.decode().split(' ')

    def data(self, length: int) -> bytes:
        """The bytes that follow these words."""
        while len(self.rest) < length:
            self.more()
        data, self.rest = self.rest[:length], self.rest[length:]
        return data

    def more(self) -> None:
        """Reads the next bytes. If the controller has gone, the node ends."""
        with self.waits:
            try:
                data = self.stream.recv(1 << 20)
            except OSError:
                data = b''
        self.heard += 1
        self.rest += data or end()

    def idle(self, due: Optional[float]) -> None:
        """All threads wait. Returns when time may pass, or when something has arrived."""
        due_at = '-' if due is None else due
        self.flush()
        words = self.ask('idle', turns.now, due_at, int(turns.called), int(turns.did))
        while words[0] != 'go':
            turns.looks = True
            self.acts[words[0]](*map(int, words[1:]))
            words = self.hear()
        turns.now, turns.limit = max(turns.now, float(words[1])), float(words[2])
        turns.stops, turns.called, turns.did = words[3] == '1', False, False

    def watch(self) -> None:
        """Reports a process that waits in a way that the client cannot pause, or computes too long."""
        heard, still, first, before = -1, 0, 0.0, 0.0
        while still < LOOKS and before < first + COMPUTES:
            real.sleep(LOOK)
            with self.waits:                    # the controller is at work, or the node is idle
                pass
            computed = real.process_time()
            if heard != self.heard:
                heard, first, still = self.heard, computed, 0
            # The look itself takes some processor time.
            still = 0 if computed > before + 0.002 else still + 1
            before = computed
        if still == LOOKS:
            self.refuse('waits in a way that the client cannot pause',
                        'Wait there with time, threading or select')
        self.refuse(f'computes for {COMPUTES:.0f} s',
                    'Compute less there, or sleep between two parts of it')

    def refuse(self, does: str, advice: str) -> None:
        """The node does what cannot be held. Reports the line, and what to change there."""
        self.say('unheld', f'{does}{turns.place()}. {advice}')


def end() -> NoReturn:
    """Ends all processes of the node."""
    os.killpg(0, signal.SIGKILL)
    raise SystemExit


control = Control()
