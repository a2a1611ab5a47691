"""An operation that timed out was waiting for something."""

import json
import time
from pathlib import Path
from typing import Any

import pytest

from corotui.diagnosis.incidents.analysis import analyse, analyse_index
from corotui.diagnosis.incidents.live.errors import with_last_errors
from corotui.errors import NodeUnreachableError
from corotui.past.index import EventIndex
from corotui.ssh.fanout import Shells
from tests.support.command_line import CommandLine
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of
from tests.support.incident_logs import START, log_set, only_incident

NO_NAME = "backend.example.test: Temporary failure in name resolution"
ROUTINE = "cannot open /srv/cache/17: Permission denied"


def timeout(at: float, node: str, resource: str = "proxy", result: str = "Timed Out after 20s") -> str:
    return f"""
    {at} {node} controld Result of monitor operation for {resource} on {node}: {result}
    {at + 0.2} {node} controld Result of stop operation for {resource} on {node}: ok
    {at + 0.4} {node} controld Result of start operation for {resource} on {node}: ok
    """


def journal(*texts: str) -> str:
    """Return the lines of `log_set` in the format of journalctl."""
    rows = sorted((row.split(maxsplit=3) for row in "\n".join(texts).split("\n") if row.strip()), key=_seconds)
    lines = []
    for seconds, node, program, text in rows:
        at = time.strftime("%Y-%m-%dT%H:%M:%S+0000", time.gmtime(START + float(seconds)))
        lines.append(f"{at} {node} {program.replace('controld', 'pacemaker-controld')}[7]: {text}\n")
    return "".join(lines)


def _seconds(row: list[str]) -> float:
    return float(row[0])


def explained(run: CommandLine, directory: Path, *texts: str) -> dict[str, Any]:
    path = directory / "journal.log"
    path.write_text(journal(*texts))
    [incident] = json.loads(run("why", "--from", str(path), "--json").out)["incidents"]
    return dict(incident)


def test_timeouts_that_overlap_on_several_nodes_are_one_incident() -> None:
    incident = only_incident(timeout(0, "a"), timeout(2, "b"), timeout(15, "c"), timeout(36, "a"))
    assert (incident.kind, incident.nodes) == ("resource-failed", ("a", "b", "c"))
    [advice] = incident.prevention
    assert (advice.kind, advice.node, advice.seconds) == ("raise-timeout", "a", 20)
    assert {event.target for event in advice.evidence} == {"a", "b", "c"}


def test_same_error_on_several_nodes_at_once_is_one_incident() -> None:
    assert only_incident(timeout(0, "a", result="error"), timeout(2, "b", result="error")).nodes == ("a", "b")


@pytest.mark.parametrize("second", [timeout(60, "b"), timeout(2, "b", "wiki"), timeout(2, "b", result="not running")])
def test_later_or_different_failure_is_another_incident(second: str) -> None:
    assert len(analyse(log_set(timeout(0, "a"), second)).incidents) == 2


@pytest.mark.parametrize(
    ("result", "seconds"),
    [
        ("Timed Out after 1m30s (Resource agent did not complete within 1m30s)", 90),
        ("Timed Out | call=9 key=proxy_monitor_3000 timeout=40000ms", 40),
        ("Timed Out", None),
    ],
)
def test_advice_has_the_timeout_that_the_result_states(result: str, seconds: float | None) -> None:
    assert only_incident(timeout(0, "a", result=result)).prevention[0].seconds == seconds


def test_new_error_of_another_program_during_the_wait_is_quoted(run: CommandLine, tmp_path: Path) -> None:
    others = f"""
    -400 b indexer {ROUTINE}
    -9 b indexer {ROUTINE.replace("17", "18")}
    -8 b sshd error: connect to 10.0.0.9: Connection refused
    -7 b shipper {NO_NAME}
    -6 c mailer No space left on device
    30 b mailer No route to host
    """
    incident = explained(run, tmp_path, timeout(0, "a"), timeout(2, "b"), others)
    assert [(error["node"], error["bystander"], error["evidence"][0]["detail"]) for error in incident["errors"]] == [
        ("b", "shipper", NO_NAME)
    ]
    assert [measure["kind"] for measure in incident["prevention"]] == ["raise-timeout"]


def test_error_on_all_waiting_nodes_comes_first(run: CommandLine, tmp_path: Path) -> None:
    others = f"-9 a indexer {ROUTINE}\n-7 a shipper {NO_NAME}\n-7 b shipper {NO_NAME}"
    incident = explained(run, tmp_path, timeout(0, "a"), timeout(2, "b"), others)
    assert [error["evidence"][0]["detail"] for error in incident["errors"]] == [NO_NAME, ROUTINE]


async def test_other_programs_are_read_on_each_waiting_node() -> None:
    def node(name: str, text: str) -> FakeShell:
        def reply(request: Request) -> Reply:
            if "last-errors" not in request.command:
                return Reply(b"", exit_code=1)
            lines = journal(text) if "service_log" in request.command else ""
            mark = mark_of(request.stdin)
            return Reply(f"\n{mark} begin lines\n{lines}\n{mark} end lines 0\n".encode())

        return FakeShell(reply, name)

    index = EventIndex(log_set(timeout(0, "a"), timeout(1, "b"), timeout(2, "c")))
    report = analyse_index(index, None)
    down = NodeUnreachableError("timed out", node="c", stage="connect")
    own = f"-400 a indexer {ROUTINE}\n-9 a indexer {ROUTINE}"
    shells = Shells({"a": node("a", own), "b": node("b", f"-7 b shipper {NO_NAME} password=hunter22"), "c": down})
    [incident] = (await with_last_errors(shells, index, report, report.incidents)).incidents
    assert [(error.node, error.bystander) for error in incident.errors] == [("b", "shipper")]
    assert "hunter22" not in repr(incident)
    assert [unknown.node for unknown in incident.unknowns if unknown.kind == "errors-unread"] == ["c"]
