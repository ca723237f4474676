"""Finds out whether this node has stored a log entry, which is a string.

The assignment has no call for reading the log. So this module searches the node's objects and files for the string.

The *controller* is the Rust program that runs the student's nodes. It sends `has LENGTH` followed by the string, and
the answer is `has 1` or `has 0`. Each node runs a copy of the student's file in its own *home folder*. The environment
variable HELD_FILE is the path of that copy, and HELD_BESIDE is the folder of the original.

The search begins at the student's modules and at the variables of all threads, and follows `gc.get_referents`.
`gc.get_objects` would omit dicts and tuples that hold only strings.

The search avoids running the student's code. It therefore uses `type(value)` and `dict.keys(value)`, because a class
can override what `isinstance` and `value.keys()` return.
"""
import gc
import io
import logging
import mmap
import os
import stat
import sys
from contextlib import contextmanager
from types import FunctionType, ModuleType
from typing import Any, Callable, Dict, Iterable, Iterator, List, Set

from held.control import control

HELD_FOLDER = os.path.dirname(os.path.abspath(__file__))
# The files outside of its home folder that this process has opened for writing. `processes.py` adds them.
written: Set[str] = set()


def answer(length: int) -> None:
    """Reads a string of `length` bytes from the controller, and reports whether the node has it."""
    with garbage_collection_paused():
        data = control.data(length)
        is_found = has_all(reachable_objects(), [data])
        control.say('has', int(is_found))


@contextmanager
def garbage_collection_paused() -> Iterator[None]:
    """No finalizer of the student may run before the controller has the answer."""
    was_gc_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_gc_enabled:
            gc.enable()


def has_all(objects: Iterable[Any], texts: List[bytes]) -> bool:
    """Whether each of these UTF-8 texts is in one of the objects, or in one of the node's files."""
    # Visit all objects first, so that the open files among them are flushed before the files are searched.
    contents = []
    for value in objects:
        flush_if_file(value)
        contents.append(own_content(value))

    for data in texts:
        if not any_contains(contents, data) and not any_file_contains(data):
            return False
    return True


def any_contains(contents: List[Any], data: bytes) -> bool:
    """Whether one of the results of `own_content` has this UTF-8 text, also as a part of a longer one."""
    text = data.decode()
    for content in contents:
        if content is None:
            continue
        wanted = text if isinstance(content, str) else data
        if wanted in content:
            return True
    return False


def reachable_objects(skipped: Iterable[Any] = ()) -> Iterator[Any]:
    """All objects that are reachable from the student's modules and variables.

    Library modules and the objects in `skipped` are not entered.
    """
    todo: List[Any] = []
    excluded_ids = {id(control), *map(id, skipped)}
    modules = [module for module in sys.modules.values() if issubclass(type(module), ModuleType)]
    for module in modules:
        if is_student_module(module):
            todo.append(module)
        else:
            excluded_ids.update([id(module), id(vars(module))])
    todo += thread_variables()

    # By ID. This also keeps each visited object alive, so that no other one gets the same ID.
    visited: Dict[int, Any] = {}
    while todo:
        value = todo.pop()
        if id(value) in excluded_ids or id(value) in visited:
            continue
        visited[id(value)] = value
        if type(value) in (type, FunctionType, ModuleType):
            excluded_ids.add(id(value.__doc__))     # a docstring may have the string as an example

        yield value
        todo += gc.get_referents(value)
        if issubclass(type(value), dict):       # the referents omit the keys if all are strings
            todo += dict.keys(value)


def is_student_module(module: ModuleType) -> bool:
    """Whether the student has written this module. Python itself may be installed beside the student's file."""
    path = str(vars(module).get('__file__'))
    standard_library = os.path.dirname(os.__file__)
    is_package = '-packages/' in path       # site-packages or dist-packages
    is_installed = is_package or path.startswith((HELD_FOLDER, standard_library))

    student_folders = [os.path.dirname(os.environ['HELD_FILE']), os.environ['HELD_BESIDE']]
    # Joining with '' adds a trailing slash.
    return not is_installed and any(path.startswith(os.path.join(folder, '')) for folder in student_folders)


def thread_variables() -> Iterator[Any]:
    """The local variables of all threads, except those of the functions in this package."""
    # Here and below, `getattr` keeps the linters from objecting to a private name.
    for frame in getattr(sys, '_current_frames')().values():
        while frame:
            # At the top level of a module, the locals are its globals.
            if not frame.f_code.co_filename.startswith(HELD_FOLDER) and frame.f_locals is not frame.f_globals:
                yield from list(frame.f_locals.values())
            frame = frame.f_back


def flush_if_file(value: Any) -> None:
    """Flushes the object if it is an open, regular file."""
    kind = type(value)
    if kind not in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom):
        return
    try:
        if stat.S_ISREG(os.fstat(value.fileno()).st_mode):
            value.flush()
    except (OSError, ValueError):               # it is closed
        pass


def own_content(value: Any) -> Any:
    """Returns the text or the bytes that this object holds itself, or None."""
    kind = type(value)
    if kind in (io.StringIO, io.BytesIO):
        try:
            return value.getvalue()
        except (OSError, ValueError):           # it is closed
            return None
    return value if issubclass(kind, (str, bytes, bytearray)) else None


def files_to_search() -> List[str]:
    """The files in the home folder and in `written`, except the student's program and the node's output."""
    program = os.environ['HELD_FILE']
    home = os.path.dirname(program)
    home_files = [os.path.join(folder, name) for folder, _, names in os.walk(home) for name in names]

    # What the module `logging` writes is the node's output, not its Raft log.
    handlers = [weak_reference() for weak_reference in getattr(logging, '_handlerList')]
    logging_files = [str(getattr(handler, 'baseFilename', '')) for handler in handlers]

    excluded = {os.path.realpath(path) for path in [program, *logging_files]}
    return [path for path in [*home_files, *written] if os.path.realpath(path) not in excluded]


def any_file_contains(data: bytes) -> bool:
    """Whether one of the node's files has these bytes in it."""
    return any(file_matches(path, lambda content: content.find(data) >= 0) for path in files_to_search())


def file_matches(path: str, matches: Callable[[mmap.mmap], bool]) -> bool:
    """Whether this is a regular file whose content passes the test."""
    if not os.path.isfile(path):
        return False
    try:
        with open(path, 'rb') as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped:
            return matches(mapped)
    except (OSError, ValueError):               # it is empty, for example
        return False


control.acts['has'] = answer
