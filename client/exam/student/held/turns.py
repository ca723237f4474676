"""A scheduler for the threads: only one runs at a time, so the same story gives the same run.

Each call that would block (a sleep, a lock, a socket) lets another thread run. If none can run, the
node is *idle*: the controller then says how far its time may pass, and what has arrived.
"""
import _thread
import collections
import gc
import os
import sys
import time
from types import FrameType, FunctionType, ModuleType, SimpleNamespace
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
FAILS = 10          # so many calls that fail take a STEP
CONTAINERS = {list, tuple, dict, set, bytearray, collections.deque}
SHORTEST = 0.0001   # seconds. No real sleep is much shorter


class Task:                                 # pylint: disable=too-few-public-methods
    """A thread of the node."""
    def __init__(self) -> None:
        self.gate = real.allocate_lock()    # released when the thread may run
        self.gate.acquire()
        self.ident = 0
        self.origin = ''                    # `Turns.place` at the start of the thread
        self.queued = self.ended = False
        self.signals: List[int] = []
        # By how many seconds its short sleeps were too long. This counts only while `woke` is
        # (Turns.now, Turns.sent): since then no time has passed, and the node has sent nothing.
        self.overslept = 0.0
        self.woke: Tuple[float, int] = (-1.0, 0)
        self.busy = 0                       # STEPs that it has run since its last pause
        self.variables: Optional[List[Any]] = None  # of its busy loop, one pass ago
        # The loop in which it only waits, and when its variables are compared again.
        self.waits_in: Any = None
        self.waits_until = 0.0


class Wait:                                 # pylint: disable=too-few-public-methods
    """What a thread waits for: a deadline, a condition, or that another thread wakes it."""
    def __init__(self, task: Task, deadline: Optional[float] = None,
                 ready: Optional[Callable[[], Any]] = None) -> None:
        self.task, self.deadline, self.ready = task, deadline, ready
        self.result: Optional[bool] = None  # False: the wait has timed out
        self.signal_ends = False


def is_in_student_file(frame: FrameType) -> bool:
    """Whether this frame runs the file that the student has handed in."""
    return frame.f_code.co_filename == os.environ.get('HELD_FILE')


def variables(frame: FrameType) -> List[Any]:
    """What a calculation in this frame may change: its variables, and the objects that are a few references away."""
    level = [*frame.f_locals.values(), *frame.f_globals.values()]
    # The position of an iterator cannot be seen, so it counts as changed.
    values: List[Any] = [object() for value in level if hasattr(type(value), '__next__')]
    lengths = []
    for _ in range(4):
        values += level
        inside = []
        for value in level:
            kind = type(value)
            length = len(value) if kind in CONTAINERS else 0
            lengths.append(length)
            is_code = kind in (FunctionType, ModuleType) or issubclass(kind, type) and value.__module__ != '__main__'
            if length < 200 and not is_code:
                inside.append(value)
        level = gc.get_referents(*inside)[:500]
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
        self.failed = 0                     # failed calls since all threads last waited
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
            self.failed = 0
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
        if seconds < STEP and self.runnable:
            self.queue(task)
            self.switch()
        # If the node has sent something, the thread may be sleeping to wait for the answer.
        if task.woke != (self.now, self.sent):
            task.overslept = 0.0
        if seconds >= STEP:
            task.woke = self.now + seconds, self.sent
            self.park(Wait(task, self.now + seconds))
            return
        left = max(seconds, SHORTEST) - task.overslept if seconds else 0.0
        if left < 0:
            task.overslept = -left
            return
        end = self.now + left
        self.park(Wait(task, (end + 1e-9) // STEP * STEP + STEP))
        task.overslept, task.woke = self.now - end, (self.now, self.sent)

    def turn(self, weight: int = 1) -> None:
        """Counts work. After TURNS passes without a pause, a STEP passes."""
        self.spins += weight
        if self.spins >= TURNS:
            self.stall()

    def fail(self) -> None:
        """Counts a call that has failed at once. FAILS of them take a STEP, even if each has its own thread."""
        self.failed += 1
        if self.failed >= FAILS:
            self.stall()

    def stall(self) -> None:
        """A STEP passes while this thread runs without a pause."""
        task, busy = self.current, self.current.busy
        self.park(Wait(task, self.now + STEP))
        task.busy = busy + 1

    def loop(self) -> None:
        """A pass of a `while` begins. If a pass of a busy loop changes no variable, the loop only waits. Then each
        pass takes a STEP, which saves the processor's time."""
        task = self.current
        if task.busy < BUSY:
            self.turn()
            return
        frame = sys._getframe(1)            # pylint: disable=protected-access
        place = frame.f_code, frame.f_lineno
        if task.variables is not None:
            if variables(frame)[:-1] != task.variables[:-1]:
                task.busy, task.variables = 0, None
                return
            task.waits_in, task.waits_until = place, self.now + 1.0
        if task.waits_in == place and self.now < task.waits_until:
            self.stall()
        else:
            task.variables = variables(frame)

    def place(self) -> str:
        """The line of the student's file that runs now. If the thread runs none, the line that has started it."""
        frame = getattr(sys, '_current_frames')().get(self.current.ident)
        while frame and not is_in_student_file(frame):
            frame = frame.f_back
        if not frame:
            return self.current.origin
        name = frame.f_code.co_name
        return f': line {frame.f_lineno}' + ('' if name[0] == '<' else f', in {name}()')

    def leave(self, task: Task) -> None:
        """This thread ends."""
        task.ended = True
        self.current = self.choose()
        self.current.gate.release()


turns = Turns()
