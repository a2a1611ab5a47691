"""Runs a service's check on a node.

The operator's machine often has neither a route to the service nor its client. The node that runs the service has
both, and its local logins need no password.
"""

import asyncio
import time

from corotui.cluster.check_text import is_url, public_url
from corotui.cluster.commands import quote
from corotui.cluster.events import Purpose
from corotui.cluster.phrasing import excerpt, last_part
from corotui.cluster.text import lines_of
from corotui.errors import CorotuiError
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.client_probe import public_command
from corotui.monitor.services.query import OpenShell
from corotui.ssh.remote_script import RemoteScript, read_script
from corotui.ssh.shell import CommandResult

TIME_LIMIT = 10  # seconds
_SPARE = 7  # further seconds in which the script ends the command
_PAUSE = 0.5  # seconds before the second attempt
_MAX_TEXT = 200  # characters
_CANNOT_RUN = ("126", "127")  # the shell's exit codes for a program that is not executable or is missing
_SCRIPT = RemoteScript(
    read_script("corotui.monitor.services", "check.sh"), limit=16 << 10, name="service-check", reuse_shell=True
)
_URL_COMMAND = read_script("corotui.monitor.services", "check_url.sh")


def describe_check(check: str) -> str:
    """Return a check for findings, JSON and reports, without the parts that may be secret."""
    return excerpt(public_url(check) if is_url(check) else public_command(check), _MAX_TEXT)


async def run_check(service: str, check: str, node: str, shell: OpenShell) -> ServiceCheckResult:
    """Run a check as root. One reset connection is not an outage, so a quick failure must occur twice."""
    began = time.monotonic()
    outcome, error = await _attempt(service, check, node, shell)
    if outcome is CheckOutcome.FAILED and time.monotonic() - began < TIME_LIMIT / 2:
        await asyncio.sleep(_PAUSE)
        outcome, error = await _attempt(service, check, node, shell)
    now = time.time()
    return ServiceCheckResult(service, outcome, node, error, describe_check(check), now, now - time.monotonic() + began)


async def _attempt(service: str, check: str, node: str, shell: OpenShell) -> tuple[CheckOutcome, str]:
    line = f"url={quote(check)}\n{_URL_COMMAND}" if is_url(check) else check
    try:
        result = await _SCRIPT.run(
            await shell(node),
            *(service, node, str(TIME_LIMIT)),
            data=line.encode(),
            timeout=TIME_LIMIT + _SPARE,
            purpose=Purpose.POLL,
        )
    except CorotuiError as error:  # the script ends a hung check itself, so even a timeout is the node's
        return CheckOutcome.NOT_RUN, excerpt(error.what, _MAX_TEXT)
    return _evaluate(result)


def _evaluate(result: CommandResult) -> tuple[CheckOutcome, str]:
    status = result.error_text.partition("\n")[0]
    output = _last_lines(result.text)
    match status.split():
        case ["exit", "0"]:
            return CheckOutcome.PASSED, ""
        case ["exit", code]:
            outcome = CheckOutcome.NOT_RUN if code in _CANNOT_RUN else CheckOutcome.FAILED
            return outcome, output or f"exit status {code}, without output"
        case ["timeout"]:  # the output would be about the interruption
            return CheckOutcome.FAILED, f"no answer within {TIME_LIMIT} s"
        case ["stuck", pid]:
            return CheckOutcome.FAILED, f"process {pid} of an earlier check still hangs, and cannot be killed"
    return CheckOutcome.NOT_RUN, excerpt(status, _MAX_TEXT) or "the node printed no result"


def _last_lines(output: str) -> str:
    """Return the last whole lines of the last paragraph that fit, as one line. Programs print their error last."""
    kept = ""
    for line in reversed(lines_of(last_part(output, 10 * _MAX_TEXT).rpartition("\n\n")[2])):
        longer = " ".join(f"{line} {kept}".split())
        if kept and len(longer) > _MAX_TEXT:
            break
        kept = longer
    return excerpt(kept, _MAX_TEXT)
