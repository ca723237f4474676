"""The life of one node: the student's file, unchanged, as if python3 ran it in a container."""
import ast
import builtins
import gc
import os
import sys
import threading
import traceback
from importlib import machinery
from importlib.util import decode_source, find_spec
from types import ModuleType
from typing import Any, List

from held import helper_modules, output, processes, waits
from held.control import control
from held.turns import turns

HERE = os.path.dirname(os.path.abspath(__file__))
# The folders of Python's own modules and of the student's. Python starts without those of installed packages.
ALLOWED = list(sys.path)


def statements(tree: Any) -> List[Any]:
    """All statements, at any depth. `ast.walk` also visits the expressions, which takes longer than compiling them."""
    found = [tree]
    for one in found:
        for block in 'body', 'orelse', 'finalbody', 'handlers', 'cases':
            found += getattr(one, block, [])
    return found


def report_imports(nodes: List[Any]) -> None:
    """Reports each imported module, and whether it is installed on this machine without being part of Python."""
    names = [alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names]
    names += [node.module or '' for node in nodes if isinstance(node, ast.ImportFrom) and not node.level]
    for name in sorted({name.split('.')[0] for name in names} - {'__main__'}):
        is_allowed = name in sys.builtin_module_names or machinery.PathFinder.find_spec(name, ALLOWED)
        is_external = not is_allowed and (name in sys.modules or find_spec(name))
        control.say('imports', name, 1 if is_external else 0)


def pauses(text: bytes, path: str) -> Any:
    """Compiles a file. Each pass of a `while` is counted, so a loop without a pause takes time."""
    try:
        tree = ast.parse(decode_source(text), path)
    except UnicodeDecodeError as error:
        line_of, byte = text.count(b'\n', 0, error.start) + 1, text[error.start]
        why = f'Non-UTF-8 code starting with 0x{byte:02x}, but no encoding declared'
        raise SyntaxError(why, (path, line_of, None, None)) from None
    nodes = statements(tree)
    report_imports(nodes)
    for loop in [node for node in nodes if isinstance(node, ast.While)]:
        call: Any = ast.parse('__turn__()').body[0]
        for part in ast.walk(call):
            ast.copy_location(part, loop)
        loop.body.insert(0, call)
    return compile(tree, path, 'exec', dont_inherit=True)


class Module(machinery.SourceFileLoader):
    """A module beside the student's file. Its loops are counted, too."""
    def get_code(self, fullname: str) -> Any:
        """Compiles the module anew: in a cached one the loops are not counted."""
        path = self.get_filename(fullname)
        return pauses(self.get_data(path), path)


def beside(folder: str) -> Any:
    """A finder of the modules in this folder."""
    def find(path: str) -> Any:
        is_python = path.startswith((sys.prefix, sys.base_prefix)) or 'site-packages' in path
        if is_python or not (path + '/').startswith(folder + '/'):
            raise ImportError
        compiled = machinery.ExtensionFileLoader, machinery.EXTENSION_SUFFIXES
        return machinery.FileFinder(path, compiled, (Module, machinery.SOURCE_SUFFIXES))
    return find


def report(kind: Any, error: Any, trace: Any) -> None:
    """Prints an uncaught exception without the lines of this folder, also if the program has closed or replaced sys.stderr."""
    while trace and trace.tb_frame.f_code.co_filename.startswith((HERE, '<string>', ast.__file__)):
        trace = trace.tb_next
    lines = [f'Exception in thread {threading.current_thread().name}:\n', *traceback.format_exception(kind, error, trace)]
    output.send(''.join(lines).encode(errors='backslashreplace'))


def live(port: str, token: str, node: str, *rest: str) -> None:
    """Connects this process to the controller, and runs the file."""
    seed, file, folder = rest
    home = os.path.dirname(file)
    control.port, control.token, control.node = int(port), token, int(node)
    os.chdir(home)
    os.environ.update(HOSTNAME='node_' + node, HOME=home, HELD=f'{port} {token} {node}')
    os.environ.update(HELD_FILE=file, HELD_BESIDE=folder, TMPDIR=home)
    # What was loaded so far is cached for the next Python. The student's folder gets no __pycache__.
    os.environ['PYTHONDONTWRITEBYTECODE'], sys.dont_write_bytecode = '1', True
    processes.hold(f'{seed} for {node}' + os.environ['HELD_SEED'])
    waits.begin_clocks(processes.SeededRandom.real.random() / 10)
    module: Any = ModuleType('__main__')
    module.__file__, module.__builtins__ = file, builtins
    sys.modules['__main__'] = sys.modules['__mp_main__'] = module
    sys.argv, sys.excepthook = [file, node], report
    if hasattr(threading, 'excepthook'):    # from Python 3.8 on. It prints to sys.stderr, which may be gone
        hook = threading.excepthook
        threading.excepthook = lambda given: (
            hook(given) if given[0] is SystemExit or output.buffers_output(sys.stderr) else report(*given[:3]))
    sys.path.insert(0, home)
    helper_modules.add_folder(folder)
    ALLOWED.extend([home, folder])
    sys.path_hooks.insert(0, beside(folder))
    sys.path_importer_cache.clear()
    setattr(builtins, '__turn__', turns.loop)
    control.begin()
    with open(file, 'rb') as text:
        code = pauses(text.read(), file)
    exec(code, module.__dict__)     # pylint: disable=exec-used


def load() -> None:
    """Loads the modules that nodes need, once for all of them."""
    # pylint: disable=import-outside-toplevel, unused-import
    import site
    site.main()                     # what the user's own Python loads must not come before `waits`
    import argparse
    import asyncio
    import concurrent.futures
    import encodings.idna
    import logging
    import multiprocessing.util
    import sched
    import xmlrpc.client
    import xmlrpc.server
    from http.server import BaseHTTPRequestHandler as Handler
    log, own = Handler.log_request, Handler.log_message

    def log_request(self: Any, *given: Any) -> None:
        """Leaves out the server's own line for each call: the lab asks for the node's lines."""
        if type(self).log_message is not own:
            log(self, *given)
    setattr(Handler, 'log_request', log_request)
    if hasattr(gc, 'freeze'):       # from Python 3.7 on. A collection would copy these objects into each forked node
        gc.freeze()
