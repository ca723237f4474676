"""Random numbers and other processes of the node. What cannot be held ends the story."""
# The functions here replace those of Python's modules, and have their names.
# pylint: disable=missing-function-docstring, import-outside-toplevel
import os
import random
import sys
from typing import Any, Callable, List, Tuple

from held import helper_modules, logs, memory, network, split
from held import faults, output     # after `network`, because xmlrpc imports modules that copy socket.socket
from held.control import control
from held.turns import LOOK, Task, real, turns
from held.waits import put


class SeededRandom:
    """All random numbers of the node come from one seed, so they are the same in each run."""
    real = random.Random()
    real_seed = random.Random.seed

    @classmethod
    def begin(cls, seed: str) -> None:
        cls.real_seed(cls.real, seed)
        random.seed(cls.real.random())

    @classmethod
    def urandom(cls, size: int) -> bytes:
        return cls.real.getrandbits(8 * size).to_bytes(size, 'big') if size else b''


def seed_of(generator: Any, seed: Any = None, version: int = 2) -> None:
    SeededRandom.real_seed(generator, SeededRandom.real.random() if seed is None else seed, version)


def begin() -> None:
    """Begins a second process of the node. It has one thread."""
    turns.alone = False
    network.forget()
    turns.runnable.clear()
    turns.parked.clear()
    turns.main = turns.current = Task()
    turns.main.ident = real.get_ident()
    turns.alarm = None
    control.begin()


def fork() -> int:
    seed = str(SeededRandom.real.random())
    child: int = real.fork()
    if child == 0:
        SeededRandom.begin(seed)            # Python has just taken a seed of its own
        begin()
    else:
        turns.alone = False
        network.share()
        control.ask('forked', child)
    return child


def waitpid(child: int, options: int) -> Tuple[int, int]:
    """Asks the controller which child has ended: it sees that before the system reports it."""
    ended: List[int] = [0]

    def has_ended() -> bool:
        ended[0] = int(control.ask('ended', max(child, 0))[0])
        return ended[0] > 0
    if options & os.WNOHANG:
        turns.turn(LOOK)
        has_ended()
    else:
        turns.until(has_ended)
    found: Tuple[int, int] = real.waitpid(ended[0], 0) if ended[0] else (0, 0)
    return found


def spawn_tracker(path: Any, args: Any, files: Any) -> int:
    """Starts the process that removes the node's semaphores once the node has ended. It is not held."""
    held, (reader, writer) = os.environ.pop('HELD'), os.pipe()
    try:
        # It must outlive the node, so wait until it has left the node's process group and closed the pipe.
        # Python 3.13 fails to import modules if its working directory is deleted.
        code = f'import os; os.setsid(); os.chdir("/"); os.close({writer}); {args[-1]}'
        return int(real.spawn(path, [*args[:-1], code], [*files, writer]))
    finally:
        os.environ['HELD'] = held
        os.close(writer)
        with control.waits, open(reader, 'rb') as pipe:
            pipe.read()


def spawn(path: Any, args: Any, files: Any) -> int:
    """Starts a second Python for multiprocessing. Its sitecustomize loads this folder."""
    if '_tracker import main' in str(args[-1]):
        return spawn_tracker(path, args, files)
    child = int(real.spawn(path, [word for word in args if word not in ('-S', b'-S')], files))
    turns.alone = False
    control.ask('forked', child)
    return child


def spawned() -> None:
    """Begins the second Python."""
    port, control.token, node = os.environ['HELD'].split()
    control.port, control.node = int(port), int(node)
    hold(f'spawned by {node}')
    helper_modules.add_folder(os.environ['HELD_BESIDE'])
    begin()


def refuse(name: str) -> Callable[..., Any]:
    def start(*_: Any, **__: Any) -> None:
        control.refuse(f'starts another program with {name}()', 'Do this in Python itself')
        control.hear()
    return start


def watch(event: str, given: Tuple[Any, ...]) -> None:
    """Reports writes to files that all nodes share. Appending to a log is allowed."""
    if event != 'open' or not isinstance(given[0], (str, os.PathLike)):
        return
    path, flags = os.path.realpath(given[0]), given[2] or 0
    own = os.path.realpath(os.environ['HOME']) + os.sep, '/dev/', '/proc/'
    if not flags & (os.O_WRONLY | os.O_RDWR) or (path + os.sep).startswith(own):
        return
    memory.written.add(path)
    if not flags & (os.O_EXCL | os.O_APPEND):
        control.say('unseen', f'writes {path}, which these nodes share, and containers do not')


def hold(seed: str) -> None:
    """Replaces Python's functions, before the student's file runs."""
    import multiprocessing.context
    import multiprocessing.util
    import subprocess
    import _multiprocessing         # type: ignore

    class SemLock:
        """A semaphore between processes."""
        made_by: Any = _multiprocessing.SemLock
        SEM_VALUE_MAX = made_by.SEM_VALUE_MAX

        def __init__(self, *given: Any, made: Any = None) -> None:
            self.real = made or self.made_by(*given)

        @classmethod
        def _rebuild(cls, *state: Any) -> Any:
            return cls(made=getattr(cls.made_by, '_rebuild')(*state))

        def acquire(self, block: bool = True, timeout: Any = None) -> bool:
            end = None if block and timeout is None else turns.now + max(timeout or 0, 0) * block
            while not self.real.acquire(False):
                left = None if end is None else end - turns.now
                if not turns.until(lambda: not getattr(self.real, '_is_zero')(), left):
                    return False
            return True

        def __enter__(self) -> bool:
            return self.acquire()

        def __exit__(self, *_: Any) -> None:
            self.real.release()

        def __getattr__(self, name: str) -> Any:
            return getattr(self.real, name)

    output.begin()
    faults.begin()
    control.acts.update(lists=logs.answer, number=split.answer)
    put(_multiprocessing, SemLock=SemLock)
    # The same start method everywhere. The default is 'spawn' on macOS, and on Linux 'forkserver' from Python 3.14 on,
    # with which a Pool hangs in virtual time.
    put(getattr(multiprocessing.context, '_default_context'), _default_context=multiprocessing.get_context('fork'))
    if len(os.getenv('TMPDIR', '')) >= 64:  # as on macOS. multiprocessing needs short paths for its sockets
        getattr(multiprocessing.current_process(), '_config')['tempdir'] = os.curdir
    # The random part of a semaphore's name is the same in each run, and multiprocessing tries only 100 names.
    getattr(multiprocessing.current_process(), '_config')['semprefix'] = f'/mp{os.getpid()}'
    real.spawn = multiprocessing.util.spawnv_passfds
    put(multiprocessing.util, spawnv_passfds=spawn)
    put(subprocess.Popen, __init__=refuse('subprocess.Popen'))
    for name in 'posix_spawn', 'posix_spawnp', 'forkpty', 'execv', 'execve':
        put(os, **{name: refuse('os.' + name)})
    put(os, fork=fork, waitpid=waitpid, wait=lambda: waitpid(-1, 0),
        urandom=SeededRandom.urandom)
    put(random.Random, seed=seed_of)
    put(random, seed=getattr(random, '_inst').seed, _urandom=SeededRandom.urandom)
    if hasattr(sys, 'addaudithook'):    # from Python 3.8 on
        sys.addaudithook(watch)
    SeededRandom.begin(seed)
