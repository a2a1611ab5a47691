"""Works around a bug of `ast.parse` in early releases of Python 3.11, such as Debian 12's (CPython, gh-106905)."""

from __future__ import annotations

import ast
import gc
from functools import wraps
from typing import Any


def parse_without_garbage_collection() -> None:
    """Suspend the garbage collector during each `ast.parse`.

    A finalizer that prints a traceback also calls `ast.parse`. The interrupted call then fails with "AST constructor
    recursion depth mismatch", in whichever test happens to be running.
    """
    real_parse = ast.parse

    @wraps(real_parse)
    def parse(*arguments: Any, **options: Any) -> Any:
        was_enabled = gc.isenabled()
        gc.disable()
        try:
            return real_parse(*arguments, **options)
        finally:
            if was_enabled:
                gc.enable()

    ast.parse = parse
