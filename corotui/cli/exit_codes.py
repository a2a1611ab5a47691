"""Exit codes of the command line. They must match `exit_code` of the classes in `corotui.errors`."""

from typing import Final

DONE: Final = 0
FAILED: Final = 1
USAGE: Final = 2
UNREACHABLE: Final = 3
REFUSED: Final = 4
INTERRUPTED: Final = 130
BROKEN_PIPE: Final = 141

MEANINGS: Final = {
    DONE: "success; no errors were found",
    FAILED: "the command failed, or it found errors",
    USAGE: "invalid arguments or an invalid input file",
    UNREACHABLE: "a node was unreachable",
    REFUSED: "refused; nothing was changed",
    INTERRUPTED: "interrupted by a signal; SIGINT and SIGTERM stop changes at a safe point",
    BROKEN_PIPE: "standard output was closed (broken pipe)",
}
"""The description of each exit code in the help, the manual pages and the guide."""
