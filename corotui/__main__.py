"""Entry point of `python3 -m corotui`. In a fresh clone, it installs the dependencies first."""

import os
import sys
lazy import ctypes
lazy import gc
lazy import resource
lazy import shutil
lazy import warnings
lazy from contextlib import suppress
lazy from importlib.util import find_spec

from corotui import __version__
lazy from corotui.bootstrap import run_in_venv
lazy from corotui.cli.completion import print_candidates
lazy from corotui.cli.main import main as command_line
lazy from corotui.cli.main import report_lost_output
lazy from corotui.cluster.suggestions import PROGRAM_VARIABLE
lazy from corotui.memory import share_one_heap

_PR_SET_DUMPABLE = 4  # prctl(2)
_GC_THRESHOLD = 150_000
"""Allocations between garbage collections. The console's first frame needs fewer.

With Python's default, collections take a fifth of the import time.
"""


def main() -> int:
    """Run the command line and return its exit code. The codes are defined in `corotui.cli.exit_codes`."""
    open_closed_streams()
    try:
        if sys.argv[1:] == ["--version"]:  # fast path for scripts, without further imports
            sys.stdout.write(f"corotui {__version__}\n")
            sys.stdout.flush()
            return 0
        if sys.argv[1:2] == ["__complete"]:  # the shell runs this on every Tab key press
            return print_candidates(sys.argv[2:])
    except OSError as error:
        return report_lost_output(error)
    forbid_core_dumps()
    share_one_heap()
    gc.set_threshold(_GC_THRESHOLD)
    if not sys.warnoptions:
        warnings.simplefilter("ignore")  # library warnings are for developers; cryptography 51 prints four on import
    libraries = ["asyncssh", "textual", "tomlkit", "prometheus_client", "_cffi_backend"]
    if sys.platform == "linux":
        libraries.append("netifaces")
    if any(find_spec(name) is None for name in libraries):
        run_in_venv("corotui", sys.argv[1:])
    choose_program()
    code = command_line(sys.argv[1:])
    gc.freeze()  # otherwise Python searches all objects for garbage before it exits
    return code


def choose_program() -> None:
    """Make suggested commands begin with `python3 -m corotui` if that is how corotui runs. A clone has no command."""
    is_module = sys.argv[0].endswith("__main__.py")
    if is_module and PROGRAM_VARIABLE not in os.environ and shutil.which("corotui") is None:
        os.environ[PROGRAM_VARIABLE] = "python3 -m corotui"


def open_closed_streams() -> None:
    """Reopen standard streams that the caller has closed, as some daemons do.

    Python sets such streams to None, and the next opened file would take their descriptor. Writes to a reopened stdout
    fail, so that the lost output is reported. Writes to a reopened stderr are discarded.
    """
    for name, flags, mode in (("stdin", os.O_RDONLY, "r"), ("stdout", os.O_RDONLY, "w"), ("stderr", os.O_WRONLY, "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, os.fdopen(os.open(os.devnull, flags), mode))


def forbid_core_dumps() -> None:
    """Disable core dumps and tracing by other users, because this process holds passwords in memory.

    The hard limit is unchanged, so child processes can raise their own limit.
    """
    resource.setrlimit(resource.RLIMIT_CORE, (0, resource.getrlimit(resource.RLIMIT_CORE)[1]))
    # RLIMIT_CORE is ignored if core_pattern is a pipe, but PR_SET_DUMPABLE is not (core(5)). It exists only on Linux.
    with suppress(OSError, AttributeError):
        ctypes.CDLL(None).prctl(_PR_SET_DUMPABLE, 0, 0, 0, 0)


if __name__ == "__main__":
    sys.exit(main())
