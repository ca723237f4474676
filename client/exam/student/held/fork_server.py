"""Starts and ends the nodes. If the client is killed, the input of this process
closes, and this process ends all nodes.

Each line of its input is a command, with tabs between the words: `start` and the arguments of
`node.live`, `end` and a process ID, or `ping`. The answer to `start` is the ID of the new process.
"""
import os
import resource
import signal
import sys
from typing import Set

from held import node, waits
from held.turns import real

# Starts a node in a new Python, where a fork is not enough.
START = 'import sys; from held import node; node.load(); node.live(*sys.argv[1:])'
# How many files a node may open at least. Each held connection takes two, and a node must be able to reach
# MAX_IN_FLIGHT of world/limits.rs. The default limit is 1024 on Linux, and 256 on macOS.
FILES = 4096


def end(process: int) -> None:
    """Kills a node. Nobody has waited for the process yet, so its ID is still its own."""
    for kill in os.killpg, os.kill:
        try:
            kill(process, signal.SIGKILL)
        except OSError:             # it has no group yet, or has ended
            pass
    real.waitpid(process, 0)


def main() -> None:
    """Carries out the commands until the input ends."""
    os.setsid()                     # Ctrl-C in the terminal does not reach the nodes
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(FILES, hard)), hard))
    if not waits.PLAIN:
        node.load()
    print('ready', flush=True)
    started: Set[int] = set()
    for command in sys.stdin:
        word, *rest = command.rstrip('\n').split('\t')
        if word == 'ping':
            print('ready', flush=True)
            continue
        if word == 'end':
            started.remove(int(rest[0]))
            end(int(rest[0]))
            continue
        process = real.fork()
        if process == 0:
            os.setsid()
            nothing = os.open(os.devnull, os.O_RDWR)
            for file in 0, 1, 2:
                os.dup2(nothing, file)
            sys.stdin = os.fdopen(0)
            if waits.PLAIN:
                os.execv(sys.executable, [sys.executable, '-S', '-c', START] + rest)
            node.live(*rest)
            return
        started.add(process)
        print(process, flush=True)
    for process in started:
        end(process)
