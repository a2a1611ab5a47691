"""Saves the traceback of an internal error for a bug report."""

import os
import sys
import tempfile
import time
import traceback
from pathlib import Path

from corotui import __version__
from corotui.cluster.text import outgoing_text
from corotui.directory.files import write_private
from corotui.errors import WorkError


def traceback_text(error: BaseException) -> str:
    """Return the traceback without secrets."""
    return outgoing_text("".join(traceback.format_exception(error)))


def save_traceback(error: BaseException) -> Path | None:
    """Return the file that now has the traceback, or None if it cannot be written.

    The file is overwritten each time, because a monitoring system may hit the same bug every minute.
    """
    header = f"corotui {__version__}, Python {sys.version}, {time.ctime()}"
    try:
        path = Path(tempfile.gettempdir(), f"corotui-defect-{os.geteuid()}.txt")
        write_private(path, f"{header}\n{traceback_text(error)}".encode(errors="replace"))
    except OSError, WorkError:
        return None
    return path
