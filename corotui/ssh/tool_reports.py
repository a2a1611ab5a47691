"""The channel on which a query reports the tools that have failed. functions/tools.sh is the other end.

The reports are lines on the script's stderr, between the tools' own error messages:

    SENTINEL call
    nft: Operation not permitted
    SENTINEL failed nft 1 SECTION
"""

import re

from corotui.cluster.gaps import FailureKind, ToolFailure
from corotui.cluster.redaction import redact
from corotui.cluster.text import bounded_text, one_line
from corotui.error_lines import error_summary
from corotui.patterns import regex
from corotui.ssh.shell import TIMEOUT_EXIT_CODE

OPEN_REPORTS = "exec 7>&2\nreports=yes broken= part=\n"
"""Shell code that opens the channel. The variable `mark` must have the sentinel."""

_BASIC_TOOLS = {
    "awk": "awk 1",
    "cat": "cat",
    "cut": "cut -c 1-",
    "grep": "grep .",
    "head": "head -n 1",
    "paste": "paste -s -",
    "sed": "sed -n p",
    "sort": "sort",
    "tac": "tac",
    "tail": "tail -n 1",
    "tr": "tr x y",
    "date": "date +/",
    "find": "find / -maxdepth 0",
    "ls": "ls -d /",
    "stat": "stat -c %n /",
}
"""The tools that scripts call without `limit`, each with a call that prints "/", if necessary from its input."""
_CALL = regex(
    r"(?:^|[|;&({!]|limit \S+|\b(?:if|then|else|while|do))[ \t]*(?:\w+=\S* )*(?=([a-z]+)(?:[ ;)|]|$))", re.MULTILINE
)
_REPORT = r"\n{} (?:call|failed (\S{{1,200}}) (\d{{1,3}}) (\S{{0,200}}))\n"
_KINDS = {0: FailureKind.SILENT, TIMEOUT_EXIT_CODE: FailureKind.TIMED_OUT, 127: FailureKind.MISSING}
_SIGKILL_EXIT_CODE = 137
_MAX_FAILURES = 200
_MAX_ERROR_LENGTH = 200


def basics_check(script: str) -> str:
    """Return the shell code that tests the basic tools that a script calls."""
    called = sorted(_BASIC_TOOLS.keys() & set(_CALL.findall(script)))
    if not called:
        return ""
    calls = " ".join(f"'{_BASIC_TOOLS[name]}'" for name in called)
    return f"check_basics {calls}\n"


def parse_failures(stderr: bytes, sentinel: str, *, is_secret: bool) -> dict[str, tuple[ToolFailure, ...]]:
    """Return the first failure of each tool, by section. The key is "" outside the sections. Never raises."""
    failures: dict[str, dict[str, ToolFailure]] = {}
    start = 0
    count = 0
    for report in re.finditer(_REPORT.format(re.escape(sentinel)).encode(), stderr):
        printed = stderr[start : report.start()]
        start = report.end()
        if report[1] is None:
            continue
        tool = one_line(report[1].rpartition(b"/")[2], limit=60)
        section = failures.setdefault(one_line(report[3], limit=60), {})
        section.setdefault(tool, tool_failure(tool, int(report[2]), "" if is_secret else bounded_text(printed)))
        count += 1
        if count == _MAX_FAILURES:
            break
    return {name: tuple(by_tool.values()) for name, by_tool in failures.items()}


def tool_failure(tool: str, exit_code: int, printed: str) -> ToolFailure:
    """Return how a tool that gave no answer has failed."""
    kind = _KINDS.get(exit_code, FailureKind.FAILED)
    error = error_line(printed, tool)
    if kind is FailureKind.MISSING and error and "not found" not in error:  # the loader misses a library
        kind = FailureKind.FAILED
    if exit_code == _SIGKILL_EXIT_CODE:  # what it has printed before is not the reason
        error = "it was killed by SIGKILL, possibly for lack of memory"
    return ToolFailure(tool, kind, exit_code, error if kind is FailureKind.FAILED else "")


def error_line(printed: str, tool: str) -> str:
    """Return what a tool has printed about its failure, in one line and without secrets."""
    if not printed.strip():
        return ""
    return one_line(redact(error_summary(printed)), limit=_MAX_ERROR_LENGTH).removeprefix(f"{tool}: ").rstrip(".")


def without_reports(stderr: bytes, sentinel: str) -> bytes:
    return re.sub(_REPORT.format(re.escape(sentinel)).encode(), b"", stderr)
