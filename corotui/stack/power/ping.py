"""Pings addresses from a node, and tells silence from a ping that was never sent."""

from collections.abc import Sequence
from enum import Enum, auto

from corotui.cluster.reading import Unread
from corotui.cluster.text import lines_of, one_line
from corotui.patterns import regex
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import TIMEOUT_EXIT_CODE, Shell

_NOT_INSTALLED = 127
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
    """Return the result for each address. Raises the errors of `Shell.run`."""
    done = await _SCRIPT.run(shell, *addresses)
    results: dict[str, PingResult | Unread] = dict.fromkeys(addresses, Unread("the query was cut off"))
    for line in lines_of(done.text):
        match = _RESULT.fullmatch(line)
        if match is not None and match[1] in results:
            results[match[1]] = read_ping(int(match[2]), match[3] or "")
    return results


def read_ping(exit_code: int | None, output: str) -> PingResult | Unread:
    """Return what one run of ping shows, in the C locale.

    The exit code is not enough. iputils exits with 1 if only one of two packets is answered (ping(8)), and BusyBox
    after any error.
    """
    counts = _STATISTICS.search(output)
    if counts is not None and int(counts[2]) > 0:
        return PingResult.ANSWERED
    if counts is not None and int(counts[1]) > 0 and exit_code == 1:
        return PingResult.SILENT
    if exit_code == _NOT_INSTALLED and not output.strip():  # otherwise the loader misses a library
        return Unread("ping is not installed")
    if exit_code == TIMEOUT_EXIT_CODE:
        return Unread("ping timed out")
    if _NO_ROUTE.search(output):
        return PingResult.NO_ROUTE
    return Unread(one_line(output.strip(), limit=120) or f"ping exited with {exit_code} and printed nothing")
