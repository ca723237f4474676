"""Tells the controller which line has raised an exception in a method that was called by XML-RPC.

The *controller* is the Rust program that runs the student's nodes. A *fault* is the XML-RPC response for an exception.
Python's server prints no traceback, and its fault has only the exception's type and message. So the response gets an
XML comment such as `<!-- raised in line 12, in request_vote -->`. Callers ignore the comment.
"""
import sys
import traceback
import xmlrpc.client
import xmlrpc.server
from typing import Any

from held.memory import is_student_module
from held.waits import put


def dumps(params: Any, *args: Any, **kwargs: Any) -> str:
    """Encodes a response. A fault gets a comment with the innermost line of the student's code."""
    text = xmlrpc.client.dumps(params, *args, **kwargs)
    if not isinstance(params, xmlrpc.client.Fault):
        return text

    # The server encodes a fault while it handles the exception, so the traceback is still available.
    _, _, trace = sys.exc_info()
    outermost_first = list(traceback.walk_tb(trace))
    for frame, line in reversed(outermost_first):
        module_name = frame.f_globals.get('__name__', '')
        module = sys.modules.get(module_name)
        if module and is_student_module(module):
            comment = f'<!-- raised in line {line}, in {frame.f_code.co_name} -->'
            return text.replace('<fault>', comment + '<fault>', 1)
    return text


def begin() -> None:
    """Replaces `xmlrpc.server.dumps`, with which the server encodes its responses."""
    put(xmlrpc.server, dumps=dumps)
