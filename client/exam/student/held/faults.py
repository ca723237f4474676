"""Tells the controller which line has raised an exception in a method that was called by XML-RPC.

Python's server prints no traceback, and its fault has only the exception's type and message. So the response gets an
XML comment with the line. Callers ignore the comment.
"""
import sys
import traceback
import xmlrpc.client
import xmlrpc.server
from typing import Any

from held.memory import is_own
from held.waits import put


def dumps(params: Any, *given: Any, **named: Any) -> str:
    """Encodes a response. The server encodes a fault while it handles the exception."""
    text = xmlrpc.client.dumps(params, *given, **named)
    trace = sys.exc_info()[2] if isinstance(params, xmlrpc.client.Fault) else None
    for frame, line in reversed(list(traceback.walk_tb(trace))):
        module = sys.modules.get(frame.f_globals.get('__name__', ''))
        if module and is_own(module):
            return text.replace('<fault>', f'<!-- raised in line {line}, in {frame.f_code.co_name} --><fault>', 1)
    return text


def begin() -> None:
    """Replaces the function with which the server encodes its responses."""
    put(xmlrpc.server, dumps=dumps)
