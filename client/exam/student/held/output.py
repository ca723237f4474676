"""Sends everything that the node writes to standard output or standard error to the controller.

The *controller* is the Rust program that runs the student's nodes in virtual time. The *program* is the student's code.

Each stream has the usual three layers: `Text`, `Buffer`, and the file layer `Output`. So does a text stream that the
program opens again. This module flushes the buffers itself, so that each line has its own time, whether or not the
program flushes. That is called an *early flush*.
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

STDOUT = 1
STDERR = 2
# The descriptors 1 and 2 refer to this device, which identifies their duplicates and paths such as /dev/stdout. It
# discards writes like /dev/null, which programs open to hide their output.
DEVICE = '/dev/zero'
DEVICE_STATUS = os.stat(DEVICE)
# A loop that prints takes virtual time. A print costs as much as this many iterations of an empty loop.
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


class Flusher:
    """Does the early flushes, and detects whether the program also flushes by itself."""
    def __init__(self) -> None:
        self.stream_references: List[Any] = []      # weak references
        self.has_new_stream = False
        self.is_flushing_early = False
        # None at first, True after an early flush of standard output, and False once the program has flushed it too.
        self.is_buffered: Optional[bool] = None

    def flush_early(self, stream: Any) -> None:
        """Flushes the stream without running a method that the program has overridden."""
        self.is_flushing_early = True
        try:
            if isinstance(stream, io.TextIOWrapper):
                io.TextIOWrapper.flush(stream)
            else:
                io.BufferedWriter.flush(stream)
        except (OSError, ValueError):       # the stream is closed or detached
            pass
        finally:
            self.is_flushing_early = False

    def flush_all_early(self) -> None:
        """Flushes all output streams, including those that the program has wrapped around another one."""
        if self.has_new_stream:
            self.has_new_stream = False
            self.stream_references = [weakref.ref(value) for value in gc.get_objects() if buffers_output(value)]

        streams = [reference() for reference in self.stream_references]
        for stream in streams:
            if stream is not None:
                self.flush_early(stream)

    def on_flush(self, descriptor: int) -> None:
        """Updates `is_buffered`, and reports each change to the controller."""
        if descriptor == STDERR:
            return

        if self.is_flushing_early and self.is_buffered is None:
            self.is_buffered = True
            control.say('buffers', 1)
        elif not self.is_flushing_early and self.is_buffered:
            self.is_buffered = False
            control.say('buffers', 0)


def buffers_output(value: Any) -> bool:
    """Whether the object is the text or buffer layer of an open output stream."""
    try:
        return issubclass(type(value), (io.TextIOWrapper, io.BufferedWriter)) and is_output(value.fileno())
    except (OSError, ValueError, AttributeError):
        return False


class Output(io.FileIO):
    """Replaces `io.FileIO`. It never closes the descriptors 1 and 2, so that no socket gets their numbers."""
    owner: Any = None                       # the stream that closes the descriptor, if this one does not

    def __init__(self, file: Any, mode: str = 'r', closefd: bool = True, opener: Any = None) -> None:
        closefd = closefd and file not in (STDOUT, STDERR)
        super().__init__(file, mode, closefd, opener)

    def writable(self) -> bool:
        """Python calls this whenever it wraps the file in another stream."""
        flusher.has_new_stream = True
        return super().writable()

    def write(self, data: Any) -> int:
        """Sends the data to the controller, unless this is another file."""
        if is_output(self.fileno()):
            flusher.on_flush(self.fileno())
        return write(self.fileno(), data)


class Buffer(io.BufferedWriter):
    """Notices a flush by the program, even if the buffer is already empty."""
    def flush(self) -> None:
        """Flushes the buffer."""
        if not flusher.is_flushing_early:
            flusher.on_flush(self.fileno())
        super().flush()


class Text(io.TextIOWrapper):
    """Sends each line immediately."""
    mode = 'w'

    def write(self, text: str) -> int:
        """Writes the text, and flushes it early if it has a line break."""
        # `turns.turn` may let another thread run. Skip it during an exception, so that a traceback stays whole.
        exception_type, _, _ = sys.exc_info()
        if exception_type is None:
            turns.turn(PRINT_COST)

        count = super().write(text)
        if '\n' in text or '\r' in text:
            flusher.flush_early(self)
        return count


def open_file(file: Any, mode: str = 'r', buffering: int = -1, encoding: Any = None, errors: Any = None,
              newline: Any = None, closefd: bool = True, opener: Any = None) -> Any:
    """Replaces `open`, and thereby `os.fdopen` and `codecs.open`."""
    # pylint: disable=unknown-option-value  # too-many-positional-arguments is new in pylint 3.3
    # pylint: disable=too-many-arguments, too-many-positional-arguments, consider-using-with
    closefd = closefd and file not in (STDOUT, STDERR)
    stream = real_open(file, mode, buffering, encoding, errors, newline, closefd, opener)
    if not (stream.writable() and is_output(stream.fileno())):
        return stream

    # The program has opened its output again. Return the same layers, on top of `Output`.
    raw = Output(stream.fileno(), 'w', closefd=False)
    raw.owner = stream
    if isinstance(stream, io.TextIOWrapper):
        return Text(Buffer(raw), stream.encoding, stream.errors, line_buffering=stream.line_buffering)
    return raw if isinstance(stream, io.RawIOBase) else Buffer(raw)


def begin() -> None:
    """Replaces the standard streams, and the functions that open or write them."""
    device = os.open(DEVICE, os.O_WRONLY)
    for descriptor in STDOUT, STDERR:
        os.dup2(device, descriptor)
    os.close(device)

    stdout = Text(Buffer(Output(STDOUT, 'w')), 'utf-8')
    stderr = Text(Buffer(Output(STDERR, 'w')), 'utf-8', 'backslashreplace', line_buffering=True)
    # `put` replaces members of a module.
    put(sys, stdout=stdout, __stdout__=stdout, stderr=stderr, __stderr__=stderr)

    put(io, open=open_file, FileIO=Output)
    put(builtins, open=io.open)
    put(os, write=write, writev=lambda descriptor, parts: write(descriptor, b''.join(parts)))
    control.flush = flusher.flush_all_early


flusher = Flusher()
