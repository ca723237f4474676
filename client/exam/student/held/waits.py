"""Clocks, locks, threads, files and signals. While one of them waits, another thread runs."""
# The functions here replace those of Python's modules, and have their names.
# pylint: disable=missing-function-docstring, protected-access, wrong-import-order, wrong-import-position
import _thread
import collections
import os
import time
from types import FunctionType, ModuleType
from typing import Any, Callable, Deque, Dict, Iterable, Optional, Tuple

from held.turns import LOOK, Task, Wait, real, turns

# What time.time() returns at the beginning of a story, in seconds since 1970.
EPOCH = 1800000000.0
# For macOS: each node is a new Python, since a fork fails there after some modules are loaded, and
# nodes wait for files with select() and poll() alone.
PLAIN = os.environ.get('HELD_PLAIN') == '1'


class Builtin:                      # pylint: disable=too-few-public-methods
    """Like a function written in C, it does not become a method when a class has it."""
    def __init__(self, module: str, name: str, function: Any) -> None:
        self.__module__, self.__name__, self.function = module, name, function

    def __call__(self, *given: Any, **named: Any) -> Any:
        return self.function(*given, **named)

    def __reduce__(self) -> str:    # another process gets it by its name
        return self.__name__


def put(module: Any, **named: Any) -> None:
    """Replaces these members of a module or a class."""
    for name, value in named.items():
        is_function = isinstance(module, ModuleType) and isinstance(value, FunctionType)
        setattr(module, name, Builtin(module.__name__, name, value) if is_function else value)


# --- clocks
def clock(zero: float, kind: Callable[[float], Any]) -> Callable[[], Any]:
    def read() -> Any:
        turns.turn(LOOK)
        return kind(zero + turns.now)
    return read


def begin_clocks(offset: float) -> None:
    """Starts the clocks. Each node has another time of day: some take it as a random seed."""
    for name in 'time', 'monotonic', 'perf_counter', 'process_time', 'thread_time':
        zero = EPOCH + offset if name == 'time' else 1000.0
        put(time, **{name: clock(zero, float), name + '_ns': clock(zero, lambda at: int(at * 1e9))})


def clock_gettime(kind: int) -> float:
    is_of_the_day = kind in (time.CLOCK_REALTIME, getattr(time, 'CLOCK_TAI', None))
    return time.time() if is_of_the_day else time.monotonic()


def now_in(convert: Callable[[float], Any]) -> Callable[..., Any]:
    return lambda seconds=None: convert(time.time() if seconds is None else seconds)


begin_clocks(0.0)
put(time, clock_gettime=clock_gettime, clock_gettime_ns=lambda kind: int(clock_gettime(kind) * 1e9))
put(os, times=lambda: os.times_result((time.process_time(), 0.0, 0.0, 0.0, time.monotonic())))
put(time, sleep=lambda seconds: turns.sleep(seconds),   # pylint: disable=unnecessary-lambda
    localtime=now_in(real.localtime), gmtime=now_in(real.gmtime),
    strftime=lambda form, at=None: real.strftime(form, at or time.localtime()),
    asctime=lambda at=None: real.strftime('%a %b %e %H:%M:%S %Y', at or time.localtime()),
    ctime=lambda seconds=None: time.asctime(time.localtime(seconds)))


# --- locks and threads
class Lock:
    """threading.Lock. The threads get it in the order in which they ask."""
    def __init__(self) -> None:
        self._locked = False
        self._waiters: Deque[Wait] = collections.deque()

    _at_fork_reinit = __init__

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if not blocking and timeout != -1:
            raise ValueError("can't specify a timeout for a non-blocking call")
        if not self._locked:
            self._locked = True
            return True
        if not blocking or timeout == 0:
            turns.turn(LOOK)
            return False
        wait = Wait(turns.current, None if timeout < 0 else turns.now + timeout)
        self._waiters.append(wait)
        if turns.park(wait):
            return True
        self._waiters.remove(wait)
        return False

    def release(self) -> None:
        if not self._locked:
            raise RuntimeError('release unlocked lock')
        if self._waiters:
            turns.wake(self._waiters.popleft(), True)
        else:
            self._locked = False

    def locked(self) -> bool:
        return self._locked

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *_: Any) -> None:
        self.release()


def start_new_thread(function: Callable[..., Any], args: Iterable[Any] = (),
                     named: Optional[Dict[str, Any]] = None, handle: Any = None) -> int:
    task = Task()
    task.origin = turns.place()
    owner = getattr(function, '__self__', None)
    if isinstance(owner, threading.Thread):
        setattr(owner, '_held', task)

    def life() -> None:
        task.gate.acquire()
        task.ident = real.get_ident()
        try:
            function(*args, **(named or {}))
        except SystemExit:
            pass
        except BaseException:       # pylint: disable=broad-except
            sys.excepthook(*sys.exc_info())
        turns.leave(task)
    if handle is None:
        ident: int = real.start_new_thread(life, ())
    else:       # from Python 3.13 on. A thread needs it after a fork. Python's own shutdown must not wait for it
        ident = getattr(_thread, 'start_joinable_thread')(life, handle=handle, daemon=True).ident
    turns.queue(task)
    return ident


put(_thread, allocate_lock=Lock, allocate=Lock, start_new_thread=start_new_thread)
import functools
import select
import sys
import threading

# Private names of Python that this folder needs. A version without them is too old or too new.
STARTS = '_start_joinable_thread' if sys.version_info >= (3, 13) else '_start_new_thread'
NEEDED = '_allocate_lock', '_PyRLock', '_time', '_shutdown', STARTS
if not all(hasattr(threading, name) for name in NEEDED):
    print('lacks', *[name for name in NEEDED if not hasattr(threading, name)], flush=True)
    real._exit(1)
real.shutdown, real.rlock = [getattr(threading, name) for name in ('_shutdown', '_PyRLock')]


def task_of(thread: Any) -> Task:
    task: Task = getattr(thread, '_held', turns.main)
    return task


def join(self: Any, timeout: Optional[float] = None) -> None:
    if not self._started.is_set():
        raise RuntimeError('cannot join thread before it is started')
    if self is threading.current_thread():
        raise RuntimeError('cannot join current thread')
    turns.until(lambda: task_of(self).ended, timeout if timeout is None else max(timeout, 0))


def shutdown() -> None:
    """Waits for the other threads after the main one has ended."""
    at_exit = getattr(threading, '_threading_atexits', [])      # from Python 3.9 on
    while at_exit:
        at_exit.pop()()
    turns.main.ended = True
    for thread in threading.enumerate():
        # A thread that has forked is the main one of the child.
        if not thread.daemon and hasattr(thread, '_held') and thread is not threading.current_thread():
            thread.join()
    real.shutdown()


put(threading, Lock=Lock, _allocate_lock=Lock, _CRLock=None, RLock=real.rlock, _time=time.monotonic,
    _shutdown=shutdown, _start_new_thread=start_new_thread,
    _start_joinable_thread=lambda function, handle, **_: start_new_thread(function, handle=handle))
put(threading.Thread, join=join,
    is_alive=lambda self: self._started.is_set() and not task_of(self).ended)
put(functools, RLock=real.rlock)


# --- files
def polls(kind: Any, unit: float) -> Any:
    """select.poll or select.epoll, where another thread runs during the wait."""
    class Poll:
        """Replaces Python's own class."""
        def __init__(self, *given: Any, **named: Any) -> None:
            self._real = kind(*given, **named)

        def poll(self, timeout: Any = None, *most: int) -> Any:     # pylint: disable=keyword-arg-before-vararg
            waits = None if timeout is None or timeout < 0 else timeout / unit
            turns.until(lambda: self._real.poll(0), waits)
            return self._real.poll(0, *most)

        def __getattr__(self, name: str) -> Any:
            return getattr(self._real, name)

        def __enter__(self) -> 'Poll':
            return self

        def __exit__(self, *_: Any) -> None:
            self._real.close()
    return Poll


def held_select(read: Any, write: Any, other: Any, timeout: Optional[float] = None) -> Any:
    turns.until(lambda: any(real.select(read, write, other, 0)), timeout)
    return real.select(read, write, other, 0)


def at_once(file: int, writes: bool = False) -> bool:
    """Whether a read of this file, or a write, returns at once."""
    try:
        if real.poll and file >= 1024:  # too high for select()
            poll = real.poll()
            poll.register(file, select.POLLOUT if writes else select.POLLIN)
            return bool(poll.poll(0))
        return any(real.select([], [file], [], 0) if writes else real.select([file], [], [], 0))
    except (OSError, ValueError):   # the read itself reports the error
        return True


def held_read(file: int, size: int) -> bytes:
    turns.until(lambda: at_once(file))
    data: bytes = real.read(file, size)
    return data


real.select, real.poll = select.select, getattr(select, 'poll', None)
put(select, select=held_select)
if hasattr(select, 'poll'):         # some builds for macOS lack it
    put(select, poll=polls(select.poll, 1000.0))
for _name in 'epoll', 'kqueue':     # the module selectors uses those that exist
    if hasattr(select, _name) and PLAIN:
        delattr(select, _name)
    elif hasattr(select, _name):
        put(select, **{_name: polls(getattr(select, _name), 1.0)})
put(os, read=held_read)
import datetime
import queue
import signal

if hasattr(queue, '_PySimpleQueue'):            # from Python 3.7 on
    put(queue, SimpleQueue=getattr(queue, '_PySimpleQueue'))


class HeldDatetime(datetime.datetime):
    """datetime reads the clock in C, so it would not use the one above."""
    @classmethod
    def now(cls, tz: Any = None) -> Any:
        return cls.fromtimestamp(time.time(), tz)

    @classmethod
    def today(cls) -> Any:
        return cls.now()

    @classmethod
    def utcnow(cls) -> Any:
        return cls.now(datetime.timezone.utc).replace(tzinfo=None)


HeldDatetime.__name__ = HeldDatetime.__qualname__ = HeldDatetime.__module__ = 'datetime'
put(datetime, datetime=HeldDatetime)


# --- signals
def getitimer(_: int) -> Tuple[float, float]:
    return 0.0 if turns.alarm is None else turns.alarm - turns.now, turns.again


def setitimer(which: int, first: float, again: float = 0.0) -> Tuple[float, float]:
    before = getitimer(which)
    turns.alarm, turns.again = turns.now + first if first else None, again
    return before


def pause() -> None:
    wait = Wait(turns.current)
    wait.signal_ends = True
    turns.park(wait)


def handle(number: int) -> None:
    """Carries out the node's handler of this signal."""
    handler = signal.getsignal(number)
    if callable(handler):
        handler(number, None)
    elif handler == signal.SIG_DFL:
        real._exit(128 + number)


turns.signal = handle
put(signal, setitimer=setitimer, getitimer=getitimer, pause=pause,
    alarm=lambda seconds: int(setitimer(signal.ITIMER_REAL, seconds)[0]))
