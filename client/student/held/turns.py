"""A scheduler for the threads: only one runs at a time, so the same story gives the same run.

Each call that would block (a sleep, a lock, a socket) lets another thread run. If none can run, the
node is *idle*: the controller then says how far its time may pass, and what has arrived.
"""
import _thread
import collections
import os
import sys
import time
from types import FrameType, ModuleType, SimpleNamespace
from typing import Any, Callable, Deque, Dict, List, Optional, Tuple

# Python's own functions. This folder replaces them for the student's file.
real: Any = SimpleNamespace()
for _module, _names in (
        (time, 'localtime gmtime process_time sleep strftime'),
        (_thread, 'allocate_lock start_new_thread get_ident'),
        (os, 'urandom read write waitpid fork _exit')):
    for _name in _names.split():
        setattr(real, _name, getattr(_module, _name))

STEP = 0.05         # seconds. A shorter sleep ends at the next multiple of it
# A loop without a pause takes time, too: TURNS passes take a STEP. Reading a clock or trying a lock
# counts as LOOK passes.
TURNS, LOOK = 20000, 100
BUSY = 3            # after this many such STEPs in a row, `Turns.loop` looks whether the loop only waits


class Task:                                 # pylint: disable=too-few-public-methods
    """A thread of the node."""
    def __init__(self) -> None:
        self.gate = real.allocate_lock()    # released when the thread may run
        self.gate.acquire()
        self.ident = 0
        self.queued = self.ended = False
        self.signals: List[int] = []
        # How much too long its last short sleep was, and the time and `Turns.sent` at its end.
        self.overslept = 0.0
        self.woke: Tuple[float, int] = (-1.0, 0)
        self.busy = 0                       # STEPs that it has run since its last pause
        self.variables: Optional[List[Any]] = None  # of its busy loop, one pass ago


class Wait:                                 # pylint: disable=too-few-public-methods
    """What a thread waits for: a deadline, a condition, or that another thread wakes it."""
    def __init__(self, task: Task, deadline: Optional[float] = None,
                 ready: Optional[Callable[[], Any]] = None) -> None:
        self.task, self.deadline, self.ready = task, deadline, ready
        self.result: Optional[bool] = None  # False: the wait has timed out
        self.signal_ends = False


def variables(frame: FrameType) -> List[Any]:
    """What a calculation in this frame may change: its variables, their attributes, and their lengths."""
    values = [*frame.f_locals.values(), *frame.f_globals.values()]
    for owner in [value for value in values if not issubclass(type(value), (type, ModuleType))]:
        try:                                # `getattr` could run code of the student
            values += object.__getattribute__(owner, '__dict__').values()
        except AttributeError:
            pass
    lengths = [len(value) for value in values if type(value) in (list, dict, set, bytearray, collections.deque)]
    # The values come last. They keep the objects alive, so no other object gets one of these IDs.
    return [frame.f_lineno, lengths, list(map(id, values)), values]


class Turns:                                # pylint: disable=too-many-instance-attributes
    """Which thread runs, and the time of this node, in seconds since the story began."""
    def __init__(self) -> None:
        self.now = self.limit = 0.0
        # Whether time stops when the node calls another one, and whether it has called one.
        self.stops = self.called = False
        self.did = False                    # a thread has run since the node was idle
        # looks: the conditions of waits must be checked again. alone: the node has only one
        # process. With more processes, the conditions are always checked.
        self.looks = self.alone = True
        self.alarm: Optional[float] = None  # when a signal is due, and how often again
        self.again = 0.0
        # Passes on what was sent. Returns whether some of it is for this node itself.
        self.send: Callable[[], bool] = lambda: False
        self.idle: Callable[[Optional[float]], None] = lambda due: None
        self.signal: Callable[[int], None] = lambda number: None
        self.runnable: Deque[Task] = collections.deque()
        self.parked: Dict[Wait, None] = {}
        self.main = self.current = Task()
        self.main.ident = real.get_ident()
        self.spins = 0                      # passes of loops since the last pause
        self.sent = 0                       # how often the program has written to a socket

    def queue(self, task: Task) -> None:
        """This thread can run."""
        if not task.queued:
            task.queued = True
            self.runnable.append(task)

    def wake(self, wait: Wait, result: bool) -> None:
        """The wait is over."""
        if wait.result is None:
            wait.result = result
            self.parked.pop(wait, None)
            self.queue(wait.task)

    def choose(self) -> Task:
        """The next thread. While none can run, time passes as far as the controller allows."""
        while not self.runnable:
            urgent = False
            if self.looks or not self.alone:
                self.looks = False
                urgent = self.send()
                for wait in [wait for wait in self.parked if wait.ready]:
                    if wait.ready and wait.ready():
                        self.wake(wait, True)
                if self.runnable:
                    break
            timed = [wait for wait in self.parked if wait.deadline is not None]
            first = min(timed, key=lambda wait: wait.deadline or 0.0, default=None)
            due = first.deadline if first else None
            rings = self.alarm is not None and (due is None or self.alarm < due)
            due = self.alarm if rings else due
            if due is None or due > self.limit or urgent or (self.stops and self.called):
                self.idle(due)
                continue
            self.now = max(self.now, due)
            if rings:
                self.alarm = self.now + self.again if self.again else None
                self.main.signals.append(14)
                self.queue(self.main)
            elif first:
                self.wake(first, False)
        self.did = self.looks = True
        task = self.runnable.popleft()
        task.queued = False
        return task

    def switch(self) -> None:
        """Lets another thread run, until this one can run again."""
        own, self.current = self.current, self.choose()
        if self.current is not own:
            self.current.gate.release()
            own.gate.acquire()

    def park(self, wait: Wait) -> bool:
        """Waits. False: the wait has timed out."""
        self.parked[wait] = None
        self.spins, wait.task.busy, wait.task.variables = 0, 0, None
        while wait.result is None:
            self.switch()
            while wait.task.signals:
                self.signal(wait.task.signals.pop(0))
                if wait.signal_ends:
                    self.parked.pop(wait, None)
                    wait.result = True
        return wait.result

    def until(self, ready: Callable[[], Any], timeout: Optional[float] = None) -> bool:
        """Waits until this is ready. False: it has timed out."""
        if ready():
            return True
        if timeout is not None and timeout <= 0:
            self.turn(LOOK)
            return False
        return self.park(Wait(self.current, None if timeout is None else self.now + timeout, ready))

    def sleep(self, seconds: float) -> None:
        """time.sleep(). A short one ends at the next STEP. The next short ones use up what it has slept too long, so
        their sum is right."""
        if seconds < 0:
            raise ValueError('sleep length must be non-negative')
        task = self.current
        if seconds >= STEP:
            self.park(Wait(task, self.now + seconds))
            return
        if self.runnable:
            self.queue(task)
            self.switch()
        # If the node has sent something, the thread may sleep until the answer is there.
        left = seconds - (task.overslept if seconds and task.woke == (self.now, self.sent) else 0.0)
        if left < 0:
            task.overslept = -left
            self.turn(LOOK)
            return
        end = self.now + left
        self.park(Wait(task, (end + 1e-9) // STEP * STEP + STEP))
        task.overslept, task.woke = self.now - end, (self.now, self.sent)

    def turn(self, weight: int = 1) -> None:
        """Counts work. After TURNS passes without a pause, a STEP passes."""
        self.spins += weight
        if self.spins >= TURNS:
            self.stall()

    def stall(self) -> None:
        """A STEP passes while this thread runs without a pause."""
        task, busy = self.current, self.current.busy
        self.park(Wait(task, self.now + STEP))
        self.spins, task.busy = 0, busy + 1

    def loop(self) -> None:
        """A pass of a `while` begins. A busy loop only waits if a pass changes no variable, or if it prints, reads a
        clock or tries a lock. Then each pass takes a STEP, which saves the processor's time."""
        task = self.current
        if task.busy < BUSY:
            self.turn()
            return
        frame = sys._getframe(1)            # pylint: disable=protected-access
        if task.variables is not None:
            if not self.spins and variables(frame)[:-1] != task.variables[:-1]:
                task.busy, task.variables = 0, None
                return
            self.stall()
        self.spins, task.variables = 0, variables(frame)

    def leave(self, task: Task) -> None:
        """This thread ends."""
        task.ended = True
        self.current = self.choose()
        self.current.gate.release()


turns = Turns()
