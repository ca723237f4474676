"""Answers the controller's question whether this node still has a string, in its objects or in its files.

The search begins at the student's modules and at the variables of all threads, and follows `gc.get_referents`.
`gc.get_objects` would omit dicts and tuples that hold only strings.
"""
import gc
import io
import logging
import mmap
import os
import stat
import sys
from types import FunctionType, ModuleType
from typing import Any, Iterator, Set

from held.control import control

HERE = os.path.dirname(os.path.abspath(__file__))
# The files outside of its home folder that this process has opened for writing.
written: Set[str] = set()


def is_own(module: ModuleType) -> bool:
    """Whether the student has written this module. Python itself may be installed beside the student's file."""
    path = str(vars(module).get('__file__'))
    is_installed = path.startswith((HERE, os.path.dirname(os.__file__))) or '-packages/' in path
    folders = os.path.dirname(os.environ['HELD_FILE']), os.environ['HELD_BESIDE']
    return not is_installed and any(path.startswith(os.path.join(folder, '')) for folder in folders)


def thread_variables() -> Iterator[Any]:
    """The local variables of all threads, except those of the functions in this folder."""
    for frame in getattr(sys, '_current_frames')().values():
        while frame:
            if not frame.f_code.co_filename.startswith(HERE) and frame.f_locals is not frame.f_globals:
                yield from list(frame.f_locals.values())
            frame = frame.f_back


def objects() -> Iterator[Any]:
    """All objects that the student's code can reach without other modules' global variables."""
    modules = [module for module in sys.modules.values() if issubclass(type(module), ModuleType)]
    others = [module for module in modules if not is_own(module)]
    seen = {id(part) for module in others for part in (module, vars(module))} | {id(control)}
    todo: list[Any] = [*modules, *thread_variables()]
    # It has each object that was visited, so that no other one gets the same ID.
    visited = []
    while todo:
        one = todo.pop()
        if id(one) not in seen:
            seen.add(id(one))
            visited.append(one)
            if type(one) in (type, FunctionType, ModuleType):
                seen.add(id(one.__doc__))       # a docstring may have the string as an example
            yield one
            todo += gc.get_referents(one)
            if issubclass(type(one), dict):     # the referents omit the keys if all are strings
                todo += dict.keys(one)


def content(one: Any) -> Any:
    """The text or the bytes that this object holds itself, or None. An open file gets the bytes of its buffer."""
    kind = type(one)
    try:
        if kind in (io.StringIO, io.BytesIO):
            return one.getvalue()
        if kind in (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom):
            if stat.S_ISREG(os.fstat(one.fileno()).st_mode):
                one.flush()
    except (OSError, ValueError):               # it is closed
        pass
    return one if issubclass(kind, (str, bytes, bytearray)) else None


def file_has(path: str, data: bytes) -> bool:
    """Whether this is a regular file with these bytes in it."""
    if not os.path.isfile(path):
        return False
    try:
        with open(path, 'rb') as file, mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as mapped:
            return mapped.find(data) >= 0
    except (OSError, ValueError):               # it is empty, for example
        return False


def has(data: bytes) -> bool:
    """Whether the node has this UTF-8 text, also as a part of a longer one."""
    text = data.decode()
    # This list flushes all open files, whether or not the text is in memory.
    contents = [found for found in map(content, objects()) if found is not None]
    if any((text if isinstance(found, str) else data) in found for found in contents):
        return True
    program = os.environ['HELD_FILE']
    files = [os.path.join(folder, name) for folder, _, names in os.walk(os.path.dirname(program)) for name in names]
    # What the module logging writes is the node's output, not its log.
    output = [str(getattr(handler(), 'baseFilename', '')) for handler in getattr(logging, '_handlerList')]
    left_out = {os.path.realpath(path) for path in [program, *output]}
    return any(file_has(path, data) for path in [*files, *written] if os.path.realpath(path) not in left_out)


def answer(length: int) -> None:
    """The controller asks for a string. No finalizer of the student may run before it has the answer."""
    collects = gc.isenabled()
    gc.disable()
    control.say('has', int(has(control.data(length))))
    if collects:
        gc.enable()


control.acts['has'] = answer
