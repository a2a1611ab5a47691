"""Resolves corotui's lazy imports, so that an upgrade of corotui cannot mix two versions within one change."""

import sys

_OPENS_CONSOLE = "corotui.cli.console"
"""A command never opens the console, and an open console has already loaded it."""


def load_remaining_code() -> None:
    """Load every module that one of corotui's loaded modules could still import."""
    done = {_OPENS_CONSOLE}
    while pending := [name for name in sys.modules.copy() if name.startswith("corotui.") and name not in done]:
        for name in pending:
            module = sys.modules[name]
            for attribute in dir(module):
                getattr(module, attribute)  # resolves a lazy import
        done.update(pending)
