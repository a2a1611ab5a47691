"""The quick test must never hide a failure that the search would have reported."""

from pathlib import Path

import pytest

from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.assess.incidents import incident_finding
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.live.quiet_period import PHRASES, is_quiet, may_show_failure
from corotui.errors import NodeUnreachableError
from corotui.logs.files.log_files import LogFiles
from corotui.logs.files.material import Material
from corotui.logs.kinds import LogKind
from corotui.ssh.fanout import Shells
from tests.support.fake_shell import FakeShell, Reply

RECORDINGS = Path(__file__).parents[2] / "fixtures" / "incidents"
END = "end of the journal"
BOOT = "0000000100.000000 a systemd-journald[9]: Journal started"
JOINED = "0000000200.000000 a corosync[5]:   [TOTEM ] A new membership (1.9) was formed. Members joined: 2 3"
PROBE = "0000000210.000000 a pacemaker-controld[7]:  notice: Result of probe operation for web on a: not running"
STARTED = "0000000211.000000 a pacemaker-controld[7]:  notice: Result of start operation for web on a: ok"
STOPPING = "0000000300.000000 a systemd[1]: Stopping corosync.service - Corosync Cluster Engine..."
FAILURES = (
    "0000000300.000000 a corosync[5]:   [TOTEM ] A new membership (1.d) was formed. Members left: 3",
    "0000000300.000000 a corosync[5]:   [TOTEM ] A processor failed, forming new configuration.",
    "0000000300.000000 a pacemaker-controld[7]:  notice: Result of monitor operation for web on a: not running",
    "0000000300.000000 a pacemaker-controld[7]:  notice: Result of probe operation for web on a: not running",
    "0000000300.000000 a systemd[1]: corosync.service: Main process exited, code=killed, status=9/KILL",
    "0000000300.000000 a systemd-journald[9]: Journal started",
)


async def answers(*lines: str, exit_code: int = 0) -> bool:
    output = "".join(f"{line}\n" for line in lines).encode()
    return await is_quiet(Shells({"a": FakeShell(lambda _: Reply(output, exit_code=exit_code), "a")}), 86400)


async def test_start_and_orderly_stop_are_quiet() -> None:
    assert await answers("older", END)
    assert await answers("new", BOOT, JOINED, PROBE, STARTED, STOPPING, END)


@pytest.mark.parametrize("line", FAILURES)
async def test_sign_of_a_failure_is_not_quiet(line: str) -> None:
    assert any(phrase in line for phrase in PHRASES)
    assert not await answers("new", BOOT, JOINED, PROBE, STARTED, line, END)


@pytest.mark.parametrize(
    "lines", [(), ("older",), (END,), ("older", JOINED), ("older", BOOT, END), ("new", JOINED, END)]
)
async def test_journal_that_may_be_incomplete_is_not_quiet(lines: tuple[str, ...]) -> None:
    assert not await answers(*lines)


async def test_failed_query_is_not_quiet() -> None:
    assert not await answers("older", END, exit_code=1)
    assert not await is_quiet(Shells({"a": NodeUnreachableError("timed out", node="a", stage="connect")}), 86400)


@pytest.mark.parametrize("folder", sorted(RECORDINGS.iterdir()), ids=lambda path: path.name)
def test_each_recorded_failure_has_a_sign_of_its_own(folder: Path) -> None:
    files = LogFiles()
    Material(files).add_files([str(folder)])
    logs = files.log_set(None)
    selected = [event for event in logs.events if any(phrase in event.line.text for phrase in PHRASES)]
    failures = [item for item in analyse(logs).incidents if incident_finding(item).severity is not Severity.INFO]
    assert failures
    for incident in failures:
        own = [event for event in selected if incident.start - 1 <= event.at <= incident.end + 1]
        has_boot = any(event.kind is LogKind.BOOT for event in own)
        by_node = [[event for event in own if event.node == node.node] for node in logs.nodes]
        assert has_boot or any(map(may_show_failure, by_node)), (incident.number, incident.kind)
