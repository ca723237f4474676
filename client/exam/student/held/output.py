"""Sends everything that the node writes to standard output or standard error to the controller.

Each stream has the usual three layers: text, buffer and file. The file layer is `Output`, also in a stream that the
program opens again. Buffers are emptied early, so that each line has its own time, whether or not the program flushes.
"""
import builtins
import gc
import io
import os
import sys
import weakref
from typing import Any, List, Optional

from held.control import control
from held.turns import TURNS, real, turns
from held.waits import put

# The descriptors 1 and 2 refer to this device, which identifies their duplicates and paths such as /dev/stdout. It
# discards writes like /dev/null, which programs open to hide their output.
DEVICE = '/dev/zero'
DEVICE_STATUS = os.stat(DEVICE)
# A loop that prints takes virtual time. A print costs as much as this many empty iterations.
PRINT_COST = TURNS // 200
real_open: Any = io.open


def is_output(descriptor: int) -> bool:
    """Whether the descriptor refers to standard output or standard error."""
    return os.path.samestat(os.fstat(descriptor), DEVICE_STATUS)


def send(data: bytes) -> int:
    """Sends output to the controller, and returns its length."""
    control.say('prints', turns.now, len(data), data=data)
    return len(data)


def write(descriptor: int, data: Any) -> int:
    """Replaces `os.write`."""
    return send(bytes(data)) if is_output(descriptor) else int(real.write(descriptor, data))


class Buffers:
    """Empties the buffers of the output streams, and detects whether the program does that itself."""
    def __init__(self) -> None:
        self.streams: List[Any] = []        # weak references
        self.has_new_stream = False
        self.is_emptying = False
        self.is_buffered: Optional[bool] = None     # None until a buffer was emptied early

    def empty(self, stream: Any) -> None:
        """Flushes the stream without running a method that the program has overridden."""
        self.is_emptying = True
        try:
            if isinstance(stream, io.TextIOWrapper):
                io.TextIOWrapper.flush(stream)
            else:
                io.BufferedWriter.flush(stream)
        except (OSError, ValueError):       # the stream is closed or detached
            pass
        finally:
            self.is_emptying = False

    def empty_all(self) -> None:
        """Empties all streams, including those that the program has wrapped around another one."""
        if self.has_new_stream:
            self.has_new_stream = False
            self.streams = [weakref.ref(one) for one in gc.get_objects() if buffers_output(one)]
        for stream in [reference() for reference in self.streams]:
            if stream is not None:
                self.empty(stream)

    def on_flush(self, descriptor: int) -> None:
        """Reports the first early flush of standard output, and the first one after it that the program asks for."""
        if descriptor != 2 and self.is_buffered is (None if self.is_emptying else True):
            self.is_buffered = self.is_emptying
            control.say('buffers', int(self.is_buffered))


def buffers_output(one: Any) -> bool:
    """Whether the object is the text or buffer layer of an open output stream."""
    try:
        return issubclass(type(one), (io.TextIOWrapper, io.BufferedWriter)) and is_output(one.fileno())
    except (OSError, ValueError, AttributeError):
        return False


class Output(io.FileIO):
    """Replaces `io.FileIO`. It never closes the descriptors 1 and 2, so that no socket gets their numbers."""
    owner: Any = None                       # the stream that closes the descriptor, if this one does not

    def __init__(self, file: Any, mode: str = 'r', closefd: bool = True, opener: Any = None) -> None:
        super().__init__(file, mode, closefd and file not in (1, 2), opener)

    def writable(self) -> bool:
        """Python calls this whenever it wraps the file in another stream."""
        buffers.has_new_stream = True
        return super().writable()

    def write(self, data: Any) -> int:
        """Sends the data to the controller, unless this is another file."""
        if is_output(self.fileno()):
            buffers.on_flush(self.fileno())
        return write(self.fileno(), data)


class Buffer(io.BufferedWriter):
    """Notices a flush by the program, although the buffer is already empty."""
    def flush(self) -> None:
        """Flushes the buffer."""
        if not buffers.is_emptying:
            buffers.on_flush(self.fileno())
        super().flush()


class Text(io.TextIOWrapper):
    """Sends each line immediately."""
    mode = 'w'

    def write(self, text: str) -> int:
        """Writes the text. Another thread may run first, except during an exception, so a traceback stays whole."""
        if sys.exc_info()[0] is None:
            turns.turn(PRINT_COST)
        count = super().write(text)
        if '\n' in text or '\r' in text:
            buffers.empty(self)
        return count


def open_file(file: Any, mode: str = 'r', buffering: int = -1, encoding: Any = None, errors: Any = None,
              newline: Any = None, closefd: bool = True, opener: Any = None) -> Any:
    """Replaces `open`, and thereby `os.fdopen` and `codecs.open`."""
    # pylint: disable=unknown-option-value  # too-many-positional-arguments is new in pylint 3.3
    # pylint: disable=too-many-arguments, too-many-positional-arguments, consider-using-with
    stream = real_open(file, mode, buffering, encoding, errors, newline, closefd and file not in (1, 2), opener)
    if not (stream.writable() and is_output(stream.fileno())):
        return stream
    raw = Output(stream.fileno(), 'w', False)
    raw.owner = stream
    if isinstance(stream, io.TextIOWrapper):
        return Text(Buffer(raw), stream.encoding, stream.errors, line_buffering=stream.line_buffering)
    return raw if isinstance(stream, io.RawIOBase) else Buffer(raw)


def begin() -> None:
    """Replaces the standard streams, and the functions that open or write them."""
    device = os.open(DEVICE, os.O_WRONLY)
    for descriptor in 1, 2:
        os.dup2(device, descriptor)
    os.close(device)
    stdout = Text(Buffer(Output(1, 'w')), 'utf-8')
    stderr = Text(Buffer(Output(2, 'w')), 'utf-8', 'backslashreplace', line_buffering=True)
    put(sys, stdout=stdout, __stdout__=stdout, stderr=stderr, __stderr__=stderr)
    put(io, open=open_file, FileIO=Output)
    put(builtins, open=io.open)
    put(os, write=write, writev=lambda descriptor, parts: write(descriptor, b''.join(parts)))
    control.flush = buffers.empty_all


buffers = Buffers()
