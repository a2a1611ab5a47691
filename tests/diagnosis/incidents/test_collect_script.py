"""collect.sh on this machine, with written log files and stand-ins for the node's tools."""

import subprocess
import time
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import pytest

from corotui.diagnosis.incidents.live import collect as live
from corotui.diagnosis.incidents.live.collect import NodeEvents, parse_output
from corotui.diagnosis.incidents.model import OptionalRecord, UnreadRecord
from corotui.logs.fence_history import missing_from
from corotui.logs.kinds import LogKind
from corotui.logs.model import GapKind
from corotui.logs.parser import KEY_PHRASES, PROGRAMS
from corotui.ssh.remote_script import new_sentinel, sentinel_line, with_functions
from tests.support.isolation import isolated_path

AGE = 86400
MAX_LINES = 1000
FENCING = "pacemaker-schedulerd[8]:  warning: Cluster node b will be fenced: db failed there"
UNIT = "systemd[1]: Starting Nightly backup..."
AGENT = "pgsqlms(db)[77]: ERROR: Instance is not listening"
JOURNALCTL = """\
#!/bin/sh
cd "${0%/*}"
case $* in
*short-unix*) [ ! -e old ] || exit 1 ;;
esac
case $* in
*--list-boots*) echo " 0 0123456789abcdef0123456789abcdef Wed 2025-01-01 00:00:00 UTC—$(date -u '+%a %F %T') UTC" ;;
-F*) printf '%s\\n' corosync 'pgsqlms(db)' 'a(b) + c' ;;
*--since*SYSLOG_IDENTIFIER=c\\ *) exit 1 ;;
*--since*'SYSLOG_IDENTIFIER=pgsqlms(db) _UID=0'*) [ "$TZ" = UTC ] && cat entries ;;
*'-n 1'*) echo a line ;;
esac
"""
STONITH_ADMIN = """\
#!/bin/sh
event() { printf '<fence_event action="reboot" target="b" status="%s" completed="%s"/>' "$1" "$(date -Iseconds)"; }
case $* in *--verbose*) event failed ;; esac
event success
"""
Lines = Iterable[tuple[float, str]]
"""The age in seconds and the text of each line."""


@dataclass
class Machine:
    root: Path

    def write(self, name: str, lines: Lines, form: str = "%b %e %H:%M:%S", hours_east: int = 9) -> None:
        now = time.time()
        with (self.root / name).open("w") as file:
            for age, text in lines:
                stamp = time.strftime(form, time.gmtime(now - age + hours_east * 3600)) if form else f"{now - age:.6f}"
                file.write(f"{stamp} a {text}\n")

    def output(self) -> tuple[bytes, str]:
        sentinel = new_sentinel()
        script = with_functions(live._SCRIPT).replace("daemon_pids pacemakerd", "echo 1")
        for path in ("/var/log", "/run/systemd/system", "/var/lib/pacemaker/cib"):
            script = script.replace(path, str(self.root))
        environment = {
            "PATH": isolated_path(self.root),
            "TZ": "JST-9",
            "phrases": "\n".join((*KEY_PHRASES, "ERROR: ")),
        }
        words = ["sh", "-s", "logs", str(AGE), str(MAX_LINES), *PROGRAMS]
        stdin = f"{sentinel_line(sentinel)}{script}".encode()
        return subprocess.run(words, input=stdin, env=environment, capture_output=True, check=True).stdout, sentinel

    def collect(self) -> NodeEvents:
        return parse_output("a", *self.output(), AGE)


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    """A node with a persistent journal."""
    root = tmp_path / "root"
    (root / "journal/id").mkdir(parents=True)
    (root / "journal/id/system.journal").touch()
    tools = {
        "journalctl": JOURNALCTL,
        "stonith_admin": STONITH_ADMIN,
        "id": "#!/bin/sh\necho 0\n",
    }
    for name, text in tools.items():
        (root / name).write_text(text)
        (root / name).chmod(0o755)
    return Machine(root)


def ages(found: NodeEvents, kind: LogKind) -> list[int]:
    """Return the ages of the events of a kind, in minutes."""
    return [round((time.time() - event.at) / 60) for event in found.events if event.kind is kind]


@pytest.mark.parametrize("form", ["%b %e %H:%M:%S", "%Y-%m-%dT%H:%M:%S.000000+09:00"])
@pytest.mark.parametrize(
    "noise",
    [
        "systemd[1]: Started Session c7 of user hdbadm.",
        "systemd: Stopping User Slice of hdbadm.",
        "systemd[4711]: Reached target Shutdown.",
        "systemd[1]: Started Collect metrics.",
        "postgres[5]: ERROR: duplicate key",
        "sudo[6]: nagios : PWD=/ ; USER=root ; COMMAND=/usr/sbin/crm_mon -1",
        AGENT,
    ],
)
def test_frequent_lines_in_a_file_do_not_displace_an_event(machine: Machine, noise: str, form: str) -> None:
    lines = [(9000, noise), (7210, UNIT), (7200, FENCING), *((age, noise) for age in range(6000, 0, -3))]
    machine.write("messages", lines, form)
    found = machine.collect()
    assert ages(found, LogKind.FENCE_DECIDED) == [120]
    assert any("Nightly" in event.line.text for event in found.events)
    assert GapKind.TRUNCATED not in {gap.kind for gap in found.logs.gaps}


def test_file_with_only_logins_shows_the_period_that_it_covers(machine: Machine) -> None:
    machine.write("messages", [(age, "systemd[1]: Started Session 7 of user a.") for age in range(3000, 59, -60)])
    (source,) = machine.collect().logs.sources
    assert (source.first, source.last) == pytest.approx((time.time() - 3000, time.time() - 60), abs=20)


def test_failed_journal_query_is_reported_and_the_files_are_read(machine: Machine) -> None:
    machine.write("messages", [(600, FENCING)])
    found = machine.collect()
    assert ages(found, LogKind.FENCE_DECIDED) == [10]
    assert GapKind.UNREADABLE in {gap.kind for gap in found.logs.gaps}


def test_journalctl_without_short_unix_gives_the_events_of_journal_and_files(machine: Machine) -> None:
    (machine.root / "old").touch()
    machine.write("entries", [(600, FENCING)], "%b %d %H:%M:%S.000000", hours_east=0)
    machine.write("messages", [(7200, FENCING), (600, FENCING)])
    found = machine.collect()
    assert ages(found, LogKind.FENCE_DECIDED) == [120, 10]
    assert found.logs.gaps == ()


def test_repeated_agent_errors_in_the_journal_are_kept_at_their_start_and_before_an_event(machine: Machine) -> None:
    errors = [(age, f"{AGENT} ({age})") for age in range(3000, 600, -1)]
    machine.write("entries", [*errors, (600, FENCING)], "")
    output, _ = machine.output()
    assert b"(3000)" in output
    assert b"(601)" in output
    assert output.count(b"ERROR: ") < 100


def test_fence_history_includes_failed_attempts(machine: Machine) -> None:
    assert [event.ok for event in missing_from([], machine.collect().history)] == [False, True]


def test_present_and_earlier_passwords_of_the_cib_are_removed_from_events(machine: Machine) -> None:
    for name, password in (("cib.xml", "Zq7xWv9k"), ("cib-3.raw", "Jx3vQz8w")):
        (machine.root / name).write_text(f'  <nvpair id="a" name="password" value="{password}"/>\n')
    machine.write("entries", [(600, f"{FENCING} Zq7xWv9k Jx3vQz8w")], "")
    found = machine.collect()
    assert ages(found, LogKind.FENCE_DECIDED) == [10]
    assert "Zq7" not in repr(found)
    assert "Jx3" not in repr(found)


def collect_with_hanging(machine: Machine, tool: str) -> NodeEvents:
    """Collect with a tool that hangs. The stand-in for timeout(1) ends it immediately, and counts the waits."""
    scripts = {
        tool: 'echo unlimited >>"${0%/*}/waits"',
        "timeout": f'shift 3\n[ "$1" = {tool} ] || exec "$@"\necho limited >>"${{0%/*}}/waits"\nexit 124',
    }
    for name, text in scripts.items():
        (machine.root / name).write_text(f"#!/bin/sh\n{text}\n")
        (machine.root / name).chmod(0o755)
    machine.write("entries", [], "")
    (machine.root / "journal/id/system.journal").unlink()
    machine.write("messages", [(600, FENCING)])
    found = machine.collect()
    assert "unlimited" not in (machine.root / "waits").read_text()
    assert ages(found, LogKind.FENCE_DECIDED) == [10]
    return found


@pytest.mark.parametrize(
    ("tool", "record"),
    [("find", OptionalRecord.FILES), ("last", OptionalRecord.LOGINS), ("stonith_admin", OptionalRecord.FENCE_HISTORY)],
)
def test_hanging_optional_tool_is_reported_and_costs_no_log(
    machine: Machine, tool: str, record: OptionalRecord
) -> None:
    found = collect_with_hanging(machine, tool)
    assert UnreadRecord("a", record, tool) in found.unread
    assert [gap.kind for gap in found.logs.gaps] == [GapKind.VOLATILE_JOURNAL]


def test_hanging_journalctl_is_awaited_once_and_the_files_are_read(machine: Machine) -> None:
    found = collect_with_hanging(machine, "journalctl")
    assert (machine.root / "waits").read_text().split() == ["limited"]
    assert [gap.kind for gap in found.logs.gaps] == [GapKind.UNREADABLE]


def test_output_that_ends_in_an_optional_section_has_complete_logs(machine: Machine) -> None:
    machine.write("entries", [(600, FENCING)], "")
    output, sentinel = machine.output()
    found = parse_output("a", output.partition(f"\n{sentinel} logins".encode())[0], sentinel, AGE)
    assert found.logs.gaps == ()
    assert [item.record for item in found.unread] == [OptionalRecord.FILES, OptionalRecord.LOGINS]
