"""Reports a node that closes its server while another thread is in `serve_forever`.

Python's `serve_forever` ignores the error from `accept` on the closed socket, and tries again without a pause. No other
thread would ever get its turn, and `Control.watch` would take the loop for a long calculation.
"""
import sys
import traceback

from held.control import control
from held.turns import is_in_student_file, turns

# After this many calls of `accept`, with nothing else between them, the loop counts as endless.
MAX_ACCEPTS = 1000
ADVICE = 'Leaving a `with` block closes its server. Stay in the block, or call shutdown() first'


class ClosedServer:                 # pylint: disable=too-few-public-methods
    """A listening socket that the running thread has just closed."""
    def __init__(self) -> None:
        self.finding = f'closes its server{describe_exception()} while a thread still serves{turns.place()}'
        self.accepts = 0
        self.progress = (0.0, 0, 0)

    def count_accept(self) -> None:
        """Notes a call of `accept`. A loop that pauses, or that the scheduler interrupts, does not block the exam."""
        progress = turns.now, turns.spins, control.heard
        if progress != self.progress:
            self.progress = progress
            self.accepts = 0

        self.accepts += 1
        if self.accepts == MAX_ACCEPTS:
            control.say('unheld', f'{self.finding}. {ADVICE}')
            control.hear()


def describe_exception() -> str:
    """Names the exception that is being handled. The thread may get no turn to print it."""
    kind, _, trace = sys.exc_info()
    outermost_first = list(traceback.walk_tb(trace))
    for frame, line in reversed(outermost_first):
        if kind and is_in_student_file(frame):
            return f' after {kind.__name__} (line {line}, in {frame.f_code.co_name})'
    return ''
