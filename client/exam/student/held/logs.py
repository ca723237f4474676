"""Finds the lists that may be this node's log, so that `grading/log_comparison.rs` can compare them between nodes.

The controller (see `memory.py`) sends `lists LENGTH LENGTH`, followed by the two strings that it has appended. An
answer looks like `lists 0 1 =__12 ~.1..2`. The first digit is 1 if the node has both strings outside of the reported
lists too. The second digit says the same about their numbers (see `split.py`).

Each further word is a list or a deque with both strings. It starts with `=` if entries or their direct fields equal the
strings, and with `~` if they only contain them, as printed lines do. Then it has one character per entry: `1` or `2`
for the first or the second string, `_` for an empty string, and `.` for anything else. In a list of split entries, the
numbers stand for the strings.
"""
import gc
import operator
from collections import deque
from typing import Any, Callable, Dict, List, Optional

from held import memory, split
from held.control import control


def answer(*lengths: int) -> None:
    """Reads the strings from the controller, and reports the lists that have both."""
    with memory.garbage_collection_paused():
        encoded_texts = [control.data(length) for length in lengths]
        texts = [data.decode() for data in encoded_texts]
        numbers = [split.Number(text) for text in texts]

        # Both map the ID of a list to its word.
        whole_lists = describe_whole_lists(texts)
        all_lists = {**describe_split_lists(numbers), **whole_lists}

        has_both_texts = memory.has_all(objects_outside(whole_lists), encoded_texts)
        other_objects = objects_outside(all_lists)
        has_both_numbers = all(split.has_number(other_objects, number) for number in numbers)
        control.say('lists', int(has_both_texts), int(has_both_numbers), *all_lists.values())


def objects_outside(lists: Dict[int, str]) -> List[Any]:
    """The objects that are reachable without entering one of these lists."""
    # A set has no order, so it cannot be the log.
    skipped = [value for value in memory.reachable_objects() if id(value) in lists or issubclass(type(value), set)]
    return list(memory.reachable_objects(skipped))


def describe_whole_lists(texts: List[str]) -> Dict[int, str]:
    """The words for the lists that have both strings."""
    descriptions = {}
    for value in memory.reachable_objects():
        description = describe_list(value, texts)
        if description:
            descriptions[id(value)] = description
    return descriptions


def describe_split_lists(numbers: List[split.Number]) -> Dict[int, str]:
    """The words for the lists that have both numbers in separate entries, at any of their levels."""
    objects = list(memory.reachable_objects())
    descriptions: Dict[int, str] = {}
    for prefix, matches in ('=', split.Number.equals), ('~', split.Number.is_in):
        # By the ID of an entry. One that has both numbers counts as the second.
        symbol_by_id: Dict[int, str] = {}
        for symbol, number in zip('12', numbers):
            targets = [value for value in objects if matches(number, value)]
            symbol_by_id.update(dict.fromkeys(split.ids_of_owners(targets, objects), symbol))

        for value in objects:
            symbols = ''.join(symbol_by_id.get(id(entry), '.') for entry in entries_of(value))
            if '1' in symbols and '2' in symbols:
                descriptions.setdefault(id(value), prefix + symbols)
    return descriptions


def describe_list(value: Any, texts: List[str]) -> Optional[str]:
    """The word for this object in the answer, or None if it is not a list with both strings in separate entries."""
    entries = [strings_of(entry) for entry in entries_of(value)]
    if not entries:
        return None

    for prefix, matches in ('=', operator.eq), ('~', operator.contains):
        symbols = ''.join(symbol_for(strings, texts, matches) for strings in entries)
        if '1' in symbols and '2' in symbols:
            return prefix + symbols
    return None


def symbol_for(strings: List[str], texts: List[str], matches: Callable[[str, str], bool]) -> str:
    """The character for an entry with these strings. An entry that also repeats the first text counts as the second."""
    first, second = texts
    if any(matches(string, second) for string in strings):
        return '2'
    if any(matches(string, first) for string in strings):
        return '1'
    return '_' if strings == [''] else '.'


def entries_of(value: Any) -> List[Any]:
    """The entries of a list or a deque. Any other object has none."""
    kind: Any
    for kind in list, deque:
        if issubclass(type(value), kind):
            # `iter(value)` could run the student's code.
            return list(getattr(kind, '__iter__')(value))
    return []


def strings_of(entry: Any) -> List[str]:
    """The entry if it is a string, and otherwise the strings among its items, values or attributes."""
    try:
        attributes = object.__getattribute__(entry, '__dict__')
    except AttributeError:
        attributes = {}

    fields = [entry, *gc.get_referents(entry, attributes)]
    return list({field for field in fields if issubclass(type(field), str)})
