"""Cache Python bytecode for the processes that tests start."""

import os
import sys
from pathlib import Path


def keep_compiled_code() -> None:
    """Cache bytecode in the virtual environment if writing it next to the source is disabled.

    Otherwise each process compiles all modules again. That takes a third of a command's CPU time, and most of the
    console's startup time.
    """
    if sys.dont_write_bytecode:
        sys.dont_write_bytecode = False
        sys.pycache_prefix = os.environ["PYTHONPYCACHEPREFIX"] = str(Path(sys.prefix) / "pycache")
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
