"""Situations in which saved input or an earlier change fits a finding, but its certain sentence would be false."""

from pathlib import Path

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.assess.explanations import with_changes
from corotui.diagnosis.doctor.examine import examine
from corotui.diagnosis.doctor.saved.text_parts import check_parts
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind
from corotui.logs.kinds import LogKind
from corotui.logs.model import LogEvent, LogLine
from corotui.logs.pasted.parts import split_parts
from corotui.ssh.fanout import Shells
from tests.support.command_line import CommandLine, run
from tests.support.pacemaker_replay import load, replay
from tests.support.recorded_evidence import CLUSTER, conf_of, no_sleep, recorded_nodes

__all__ = ["run"]


def side(own: str, other: str, at: str, *, quorum: str = "with", ip: str = "Started") -> str:
    return f"""Cluster Summary:
  * Current DC: {own} (version 2.1.5-a3f44794f94) - partition {quorum} quorum
  * Last updated: Wed Mar 11 {at} 2026
  * 2 nodes configured
  * 1 resource instance configured

Node List:
  * Online: [ {own} ]
  * OFFLINE: [ {other} ]

Full List of Resources:
  * ip\t(ocf:heartbeat:IPaddr2):\t {ip} {own}
"""


def findings(*texts: str) -> dict[str, Finding]:
    parts = [part for number, text in enumerate(texts) for part in split_parts(str(number), text.encode())[0]]
    return {finding.code: finding for finding in check_parts(parts).pacemaker}


@pytest.mark.parametrize(("later", "is_certain"), [("10:00:05", True), ("10:00:50", False)])
def test_statuses_of_a_rolling_restart_do_not_prove_a_split(later: str, is_certain: bool) -> None:
    split = findings(side("ash", "birch", "10:00:00"), side("birch", "ash", later))["split-brain"]
    assert split.certain == is_certain
    assert bool(split.basis.test) != is_certain


@pytest.mark.parametrize(("ip", "is_twice"), [("Started", True), ("FAILED", False)])
def test_resource_with_a_failed_probe_does_not_run_on_both_sides(ip: str, is_twice: bool) -> None:
    found = findings(side("ash", "birch", "10:00:00"), side("birch", "ash", "10:00:05", quorum="WITHOUT", ip=ip))
    assert ("resource-twice" in found) == is_twice


@pytest.mark.parametrize("has_started", [False, True])
@pytest.mark.parametrize("subject", ["daemon", "resource"])
async def test_change_before_a_good_start_is_not_part_of_a_finding(subject: str, has_started: bool) -> None:
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, load("opt-in"))
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    if subject == "daemon":
        name = "corosync"
        kind = LoggedChangeKind.PACKAGE
        finding = Finding(Severity.ERROR, "daemon-stopped", "corosync is stopped.", "node2", basis=SEEN)
    else:
        name = found.nodes[0].pacemaker.service_resources[0].name
        kind = LoggedChangeKind.CONFIGURATION
        finding = Finding(Severity.ERROR, "resource-not-promoted", "It has no primary.", place=name, basis=SEEN)
    at = found.nodes[0].now - 1200
    starts = {(name, "node2"): at + 5} if has_started else {}
    event = LogEvent(LogKind.PACKAGE_CHANGED, LogLine(at, "node2", "", ""))
    change = LoggedChange(kind, "node2", at, "upgrade", name, next_starts=starts, evidence=(event,))
    (explained,) = with_changes(found.case.context, [finding], [change])
    assert explained.what == finding.what
    assert bool(explained.why) != has_started


@pytest.mark.parametrize("detail", ["set master-pgsqld=990", "set standby=on"])
async def test_change_of_a_node_in_the_cib_does_not_explain_its_wrong_name(detail: str) -> None:
    nodes = recorded_nodes()
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    finding = Finding(Severity.WARNING, "name-wrong", "node2 has another address.", "node1", place="node2", basis=SEEN)
    at = found.nodes[0].now - 60
    event = LogEvent(LogKind.CIB_CHANGED, LogLine(at, "node3", "", ""))
    change = LoggedChange(LoggedChangeKind.CONFIGURATION, "node3", at, detail, "node2", evidence=(event,))
    (explained,) = with_changes(found.case.context, [finding], [change])
    assert explained.why == finding.why


def test_failed_probe_comes_before_the_message_that_it_has_caused(tmp_path: Path, run: CommandLine) -> None:
    log = tmp_path / "messages"
    log.write_text(
        "Jan 04 10:00:01 node1 pacemaker-schedulerd[1]:  warning: Unexpected result (not configured: ip is mandatory) "
        "was recorded for probe of vip on node1 at Jan  4 10:00:00 2027\n"
        "Jan 04 10:00:01 node1 pacemaker-schedulerd[1]:  error: ocf resource vip might be active on 3 nodes "
        "(attempting recovery)\n"
    )
    first, second = run.json("doctor", "--from", log)["findings"]
    assert first["code"] == "incident"
    assert "ip is mandatory" in first["why"]
    assert (second["code"], second["certain"]) == ("active-twice", False)
