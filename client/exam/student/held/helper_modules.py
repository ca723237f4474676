"""Lets a node import the modules beside the student's file, both in virtual time and in real time.

The files of the whole class may be in that folder. So a file such as `json.py` must not replace a module of Python.
"""
import os
import sys
from importlib.util import find_spec
from typing import Any

WINDOWS_MODULES = 'nt', 'msvcrt', 'winreg', 'winsound', '_winapi'
# Python lists its modules only from 3.10 on. It also tries to import `usercustomize` when it starts.
PYTHON_MODULES = {*getattr(sys, 'stdlib_module_names', WINDOWS_MODULES), 'usercustomize'}


def add_folder(folder: str) -> None:
    """Makes Python search the folder after its own modules, but before installed packages, which a course lacks."""
    # Python tries some modules that only other systems have: `ntpath` imports `nt`. None makes such an import fail.
    modules: Any = sys.modules
    for name in PYTHON_MODULES - set(modules):
        if os.path.exists(f'{folder}/{name}.py') and not find_spec(name):
            modules[name] = None

    package_positions = [index for index, path in enumerate(sys.path) if path.endswith('-packages')]
    sys.path.insert(min(package_positions, default=len(sys.path)), folder)
