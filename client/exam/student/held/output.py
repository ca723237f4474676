"""Sends what a student's node prints to the controller, with the virtual time at which it was printed.

The *controller* is the Rust program that runs the nodes in virtual time. The *program* is the student's code.

Python builds a stream such as `sys.stdout` from three layers. This module has a subclass for each:

    print() -> `Text` encodes the text -> `Buffer` collects the bytes -> `Output` sends them

A line that waited in the buffer would get too late a time. So this module flushes after each line, which it calls an
*early flush*. That hides a mistake: in a container, the lines of a program that never flushes appear late. `Flusher`
detects such a program, so that the controller can warn the student.
"""
import builtins
import gc
import io
import os
import sys
import weakref
from enum import Enum
from typing import Any, List

from held.control import control
from held.turns import TURNS, real, turns
from held.waits import put

STDOUT = 1
STDERR = 2
# `begin` points the descriptors 1 and 2 at this device as a marker: any descriptor on it is output, even if it comes
# from `os.dup` or from opening /dev/stdout. /dev/null would not do, because programs open it to hide their output.
DEVICE = '/dev/zero'
DEVICE_STATUS = os.stat(DEVICE)
# A loop that never sleeps must still take virtual time. `turns`, the scheduler of the threads, counts iterations, and
# lets 50 ms pass after TURNS of them. A `Text.write` counts as this many iterations, so 200 writes take 50 ms.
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
    if is_output(descriptor):
        return send(bytes(data))
    return int(real.write(descriptor, data))        # Python's original `os.write`


class Flushing(Enum):
    """Who has flushed standard output so far."""
    UNKNOWN = 1         # there has been no early flush yet
    ONLY_EARLY = 2      # the program has not flushed since the first early flush
    BY_PROGRAM = 3      # it has


class Flusher:
    """Does the early flushes, and detects whether the program also flushes by itself."""
    def __init__(self) -> None:
        self.stream_references: List[Any] = []      # weak references
        self.must_find_streams = False              # whether the program may have created another stream
        self.is_flushing_early = False
        self.flushing = Flushing.UNKNOWN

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
        if self.must_find_streams:
            # This scans all objects, which is too slow to do each time.
            self.must_find_streams = False
            self.stream_references = [weakref.ref(value) for value in gc.get_objects() if buffers_output(value)]

        streams = [reference() for reference in self.stream_references]
        for stream in streams:
            if stream is not None:
                self.flush_early(stream)

    def on_flush(self, descriptor: int) -> None:
        """Notes who has flushed. Tells the controller to warn the student, or to withdraw the warning."""
        if descriptor == STDERR:
            return

        if self.flushing is Flushing.UNKNOWN and self.is_flushing_early:
            self.flushing = Flushing.ONLY_EARLY
            control.say('buffers', 1)
        elif self.flushing is Flushing.ONLY_EARLY and not self.is_flushing_early:
            self.flushing = Flushing.BY_PROGRAM
            control.say('buffers', 0)


def buffers_output(value: Any) -> bool:
    """Whether the object is the text or buffer layer of an open output stream."""
    try:
        return issubclass(type(value), (io.TextIOWrapper, io.BufferedWriter)) and is_output(value.fileno())
    except (OSError, ValueError, AttributeError):
        return False


class Output(io.FileIO):
    """The lowest layer. It replaces `io.FileIO`, so the program may also use it for other files.

    It never closes the descriptors 1 and 2, so that no socket gets their numbers.
    """
    # The stream that has opened the descriptor. Without this reference, Python would collect it, and close the file.
    owner: Any = None

    def __init__(self, file: Any, mode: str = 'r', closefd: bool = True, opener: Any = None) -> None:
        closefd = closefd and file not in (STDOUT, STDERR)
        super().__init__(file, mode, closefd, opener)

    def writable(self) -> bool:
        """Python calls this whenever it wraps the file in another stream, which `flusher` must then find."""
        flusher.must_find_streams = True
        return super().writable()

    def write(self, data: Any) -> int:
        """Sends the data to the controller, unless this is another file."""
        if is_output(self.fileno()):
            # Data reaches this layer only when it leaves the buffer, or if there is no buffer.
            flusher.on_flush(self.fileno())
        return write(self.fileno(), data)


class Buffer(io.BufferedWriter):
    """The middle layer."""
    def flush(self) -> None:
        """Notices a flush by the program. `Output` would miss it if an early flush has emptied the buffer."""
        if not flusher.is_flushing_early:
            flusher.on_flush(self.fileno())
        super().flush()


class Text(io.TextIOWrapper):
    """The top layer. It sends each line immediately."""
    mode = 'w'

    def write(self, text: str) -> int:
        """Writes the text, and flushes it early if it has a line break."""
        # Counting the cost may let another thread run. Skip it during an exception, so that a traceback stays whole.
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

    # The program has opened its output again. Rebuild the layers that it has asked for from the classes above.
    raw = Output(stream.fileno(), 'w', closefd=False)
    raw.owner = stream
    if isinstance(stream, io.TextIOWrapper):        # text
        return Text(Buffer(raw), stream.encoding, stream.errors, line_buffering=stream.line_buffering)
    if isinstance(stream, io.RawIOBase):            # binary, unbuffered
        return raw
    return Buffer(raw)                              # binary, buffered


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

    # `control` calls this whenever all threads are blocked and it waits for the controller.
    control.flush = flusher.flush_all_early


flusher = Flusher()
