"""Recognises a string such as "SET 7193" that a node has split or parsed before storing it.

The node may keep `['SET', '7193']`, `(term, Op.SET, 7193)` or `'{"op": "set", "value": 7193}'`. What these forms have
in common is the string's *number*, its last word. `grading/same_log.rs` chooses numbers that a node has no other use
for.

The controller (see `memory.py`) sends `number LENGTH` followed by the string, and the answer is `has 1` or `has 0`.
"""
import gc
import re
from decimal import Decimal
from typing import Any, Iterable, List, Set

from held import memory
from held.control import control

# The most references between an entry and its number. An object's attribute may take two, by way of `__dict__`.
MAX_DEPTH = 5


class Number:
    """The number of a string."""
    def __init__(self, text: str) -> None:
        self.digits = text.split()[-1]
        # The digits must not be a part of a name, a time or a path, which may contain a process ID.
        self.word = r'(?<![\w./-])' + self.digits + r'(?![\w/-])'

    def equals(self, value: Any) -> bool:
        """Whether the object is the number, as text or converted."""
        kind = type(value)
        if kind in (int, float):
            return bool(value == int(self.digits))
        if kind in (bytes, bytearray):
            return bool(value == self.digits.encode())
        return kind in (str, Decimal) and str(value) == self.digits

    def is_word_in(self, content: Any) -> bool:
        """Whether a text, or bytes, or a mapped file has the number as a word."""
        if isinstance(content, str):
            return self.digits in content and bool(re.search(self.word, content))
        return content.find(self.digits.encode()) >= 0 and bool(re.search(self.word.encode(), content))

    def is_in(self, value: Any) -> bool:
        """Whether the object is the number, or is a text with it."""
        content = memory.own_content(value)
        return self.equals(value) or (content is not None and self.is_word_in(content))


def answer(length: int) -> None:
    """Reads a string of `length` bytes from the controller, and reports whether the node has its number."""
    with memory.garbage_collection_paused():
        number = Number(control.data(length).decode())
        is_found = has_number(list(memory.reachable_objects()), number)
        control.say('has', int(is_found))


def has_number(objects: List[Any], number: Number) -> bool:
    """Whether the number is in one of the objects, or in one of the node's files."""
    for value in objects:
        memory.flush_if_file(value)

    if any(map(number.is_in, objects)):
        return True
    return any(memory.file_matches(path, number.is_word_in) for path in memory.files_to_search())


def ids_of_owners(targets: Iterable[Any], objects: List[Any]) -> Set[int]:
    """The IDs of the targets, and of those `objects` from which at most `MAX_DEPTH` references lead to a target."""
    ids = set(map(id, targets))
    if not ids:
        return ids

    for _ in range(MAX_DEPTH):
        ids |= {id(value) for value in objects if not ids.isdisjoint(map(id, gc.get_referents(value)))}
    return ids
