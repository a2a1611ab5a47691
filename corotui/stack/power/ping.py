"""Pings addresses from a node, and tells silence from a ping that was never sent."""

from collections.abc import Sequence
from enum import Enum, auto

from corotui.cluster.gap_log import note_gaps
from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.cluster.reading import Unread
from corotui.cluster.text import lines_of
from corotui.patterns import regex
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.ssh.tool_reports import tool_failure

_CUT_OFF = ToolFailure("ping", FailureKind.CUT_OFF)
# Prints "ADDRESS EXIT_CODE OUTPUT". One write for each address keeps the parallel lines apart.
_SCRIPT = RemoteScript(
    r"""
shift
set -f
export LC_ALL=C
for address; do
    (
        output=$(limit 8 ping -q -n -c 2 -w 3 -- "$address" 2>&1)
        set -- "$address" "$?" $output
        printf '%s\n' "$*"
    ) &
done
wait
""",
    timeout=15.0,
    name="ping",
)
_RESULT = regex(r"(\S+) ([0-9]{1,3})(?: (.*))?")
_STATISTICS = regex(r"\b([0-9]{1,9}) packets transmitted, ([0-9]{1,9}) (?:packets )?received")
_NO_ROUTE = regex(r"\b(?:connect|sendto): (?:Network (?:is )?unreachable|No route to host)")


class PingResult(Enum):
    ANSWERED = auto()
    SILENT = auto()
    """Packets were sent, and none was answered."""
    NO_ROUTE = auto()
    """ping works, but the kernel has no route, so nothing was sent."""


async def ping_from(shell: Shell, addresses: Sequence[str]) -> dict[str, PingResult | Unread]:
    """Return the result for each address, and note a failed ping as a gap. Raises the errors of `Shell.run`."""
    done = await _SCRIPT.run(shell, *addresses)
    runs: dict[str, PingResult | ToolFailure] = dict.fromkeys(addresses, _CUT_OFF)
    for line in lines_of(done.text):
        match = _RESULT.fullmatch(line)
        if match is not None and match[1] in runs:
            runs[match[1]] = read_ping(int(match[2]), match[3] or "")
    results: dict[str, PingResult | Unread] = {}
    gaps = []
    for address, run in runs.items():
        if isinstance(run, ToolFailure):
            results[address] = Unread(run.full_clause)
            gaps.append(QueryGap(shell.node, Topic.PATHS, run))
        else:
            results[address] = run
    note_gaps(shell.node, _SCRIPT.name, gaps)
    return results


def read_ping(exit_code: int | None, output: str) -> PingResult | ToolFailure:
    """Return what one run of ping shows, in the C locale.

    The exit code is not enough. iputils exits with 1 if only one of two packets is answered (ping(8)), and BusyBox
    after any error.
    """
    counts = _STATISTICS.search(output)
    if counts is not None and int(counts[2]) > 0:
        return PingResult.ANSWERED
    if counts is not None and int(counts[1]) > 0 and exit_code == 1:
        return PingResult.SILENT
    if exit_code is None:
        return _CUT_OFF
    if _NO_ROUTE.search(output):
        return PingResult.NO_ROUTE
    return tool_failure("ping", exit_code, output)
