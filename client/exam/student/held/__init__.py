"""What runs in a student's node before the file.

`waits` must be imported first: it replaces the clocks that other modules copy.
"""
from held import waits

__all__ = ['waits']
