"""The doctor's next step, on a recorded cluster whose primary is node2. Its agent is replaced by PAF."""

import html
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from xml.etree import ElementTree as ET

import pytest

from corotui.changes.fix.impact import changes_settings, scenario_of
from corotui.changes.fix.result import still_present
from corotui.cli.diagnosis import print_diagnosis
from corotui.cli.output import Output
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, PacemakerChange, Remedy, Severity, referring_to_doctor
from corotui.cluster.gaps import FailureKind, ToolFailure
from corotui.cluster.model import ServiceChecks
from corotui.cluster.page import html_page
from corotui.cluster.phrasing import format_datetime
from corotui.diagnosis.doctor import report
from corotui.diagnosis.doctor.advise.next_step import guide
from corotui.diagnosis.doctor.assess.grouping import group_by_cause
from corotui.diagnosis.doctor.checks.fencing_loops import fencing_loops
from corotui.diagnosis.doctor.examine import Agents
from corotui.diagnosis.incidents.model import IncidentKind
from corotui.monitor.events.kinds import EventFields, EventKind
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.forced_quorum import quorum_commands
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, NodeView, RingEvent
from corotui.monitor.pacemaker_checks.codes import UNCLEAN
from corotui.monitor.pacemaker_checks.findings import PacemakerChecks, with_pacemaker
from corotui.monitor.pacemaker_checks.nodes import STILL_RUNNING_RISK
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.past.statements import FenceOutcome
from corotui.ssh.remote_script import OutputSection
from corotui.stack.pacemaker.commands import pause_command, where_to_look
from corotui.stack.pacemaker.holds import DevicePause, RepairHold
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.replication import stored
from tests.support import overviews
from tests.support.cibs import edited, without
from tests.support.database_scene import Scene
from tests.support.pacemaker_replay import load
from tests.support.recorded_evidence import (
    CLUSTER,
    DANGEROUS_COMMANDS,
    remove_from_ring,
)
from tests.support.stored_data import OUTPUTS

FIXTURES = Path(__file__).parents[2] / "fixtures"
LISTENER = 'LISTEN 0 5 *:5432 *:* users:(("postgres",pid=7,fd=3))\n/proc/7/environ:OCF_RESOURCE_INSTANCE=pgsql'


@pytest.fixture
def scene(monkeypatch: pytest.MonkeyPatch) -> Scene:
    return Scene(monkeypatch)


async def test_crashed_former_primary_is_repaired_before_any_start(scene: Scene) -> None:
    scene.boot_without_daemons("node1", "crashed-primary")
    step = await scene.guidance()
    assert (step.finding.code, step.remedy.node, step.is_automatic) == ("data-diverged", "node1", False)
    assert step.remedy.manual_commands
    assert not any(remedy.starts_daemon for remedy in scene.fixes)


async def test_copy_has_no_commands_if_the_wal_directory_is_a_mount_point(scene: Scene) -> None:
    scene.boot_without_daemons("node1", "crashed-primary")
    scene.nodes["node1"].layout += "\nmount: /var/lib/pgsql/data/pg_wal"
    step = await scene.guidance()
    assert (step.finding.code, step.remedy.shown_commands) == ("data-diverged", ())
    assert "/var/lib/pgsql/data/pg_wal" in step.remedy.manual


async def test_hold_is_not_released_while_the_primary_cannot_be_read(scene: Scene) -> None:
    scene.stop_instance("node1")
    scene.hold()
    scene.nodes["node1"].stored = OUTPUTS["stopped-primary"]
    scene.nodes["node2"].stored = ""
    assert (await scene.guidance()).finding.code == "data-uncompared"
    assert not scenario_of(scene.fixes).removes_constraints


@pytest.mark.parametrize("data", ["crashed-primary", "stopped-primary"])
async def test_former_primary_stays_held_when_its_successor_is_lost(scene: Scene, data: str) -> None:
    for name in ("node1", "node2"):
        scene.stop_instance(name)
    scene.hold()
    scene.nodes["node1"].stored = OUTPUTS[data]
    scene.take_offline("node2")
    remove_from_ring(scene.nodes, "node2")
    scene.lose("node2")
    step = await scene.guidance()
    assert (step.finding.code, step.finding.node, step.remedy.manual_commands) == ("data-outdated", "node1", ())
    assert not scenario_of(scene.fixes).removes_constraints
    assert step.finding.remedies[-1].manual_commands, "the operator can still give up the newer data"


@pytest.mark.parametrize(("score", "held"), [("1001", ["node1"]), ("1000", [])])
async def test_only_a_lost_primary_is_kept_from_returning(scene: Scene, score: str, held: list[str]) -> None:
    """The new primary still has the score of a standby."""
    scene.boot_without_daemons("node1", "copied")
    scene.lose("node1")
    corosync = scene.nodes["node2"].facts["service"].strip().partition("\n\n")[0]
    scene.nodes["node2"].facts["service"] = f"{corosync}\n\nLoadState=loaded\nUnitFileState=enabled\n"
    scene.recording["cib"] = scene.recording["cib"].replace(
        'master-pgsql" value="100"', f'master-pgsql" value="{score}"'
    )
    await scene.guidance()
    assert [finding.node for finding in scene.found.findings if finding.code == "return-unsafe"] == held


@pytest.mark.parametrize("data", ["copied", "crashed-standby"])
async def test_node_whose_data_can_follow_is_started(scene: Scene, data: str) -> None:
    scene.boot_without_daemons("node1", data)
    step = await scene.guidance()
    assert (step.remedy.node, step.remedy.starts_corosync) == ("node1", True)


async def test_rebuild_command_is_the_first_fix_and_has_a_plan(scene: Scene) -> None:
    scene.cluster = replace(CLUSTER, services=(ServiceChecks("pgsql", rebuild="reinit 'now'"),))
    scene.boot_without_daemons("node1", "crashed-primary")
    step = await scene.guidance()
    assert (step.is_automatic, step.remedy.rebuilds, changes_settings(step.remedy)) == (True, "pgsql", True)


async def test_full_disk_comes_before_the_repair(scene: Scene) -> None:
    scene.boot_without_daemons("node1", "crashed-primary")
    scene.nodes["node1"].stored += "\nfree: 0 /srv/data"
    assert (await scene.guidance()).finding.code == "data-disk-full"


@pytest.mark.parametrize(("data", "releases"), [("crashed-primary", False), ("copied", True)])
async def test_hold_is_listed_and_released_only_after_the_repair(scene: Scene, data: str, releases: bool) -> None:
    scene.stop_instance("node1")
    scene.hold()
    scene.nodes["node1"].stored = OUTPUTS[data]
    step = await scene.guidance()
    assert "repair-hold" in [finding.code for finding in scene.found.findings]
    assert (step.remedy.pacemaker_change is PacemakerChange.REMOVE_CONSTRAINT) == releases
    assert bool(scenario_of(scene.fixes).removes_constraints) == releases


@pytest.mark.parametrize("rebuild", ["", "reinit"])
async def test_held_node_without_data_is_rebuilt_and_not_released(scene: Scene, rebuild: str) -> None:
    scene.cluster = replace(CLUSTER, services=(ServiceChecks("pgsql", rebuild=rebuild),))
    scene.stop_instance("node1")
    scene.hold()
    scene.nodes["node1"].stored = ""
    step = await scene.guidance()
    assert (step.finding.code, step.is_automatic) == ("data-missing", bool(rebuild))
    assert not scenario_of(scene.fixes).removes_constraints


def test_release_of_a_hold_is_simulated_with_its_cleanup() -> None:
    change = PacemakerChange.REMOVE_CONSTRAINT
    release = Remedy("end", pacemaker_change=change, pacemaker_subject="hold", pacemaker_nodes=("n2",), cleans_up="db")
    assert scenario_of([release]) == Scenario(removes_constraints=("hold",), cleans_up=("db",), cleanup_node="n2")


def test_hold_has_worked_if_the_finding_now_offers_the_repair() -> None:
    hold = Remedy("hold", pacemaker_change=PacemakerChange.HOLD)
    before = Finding(Severity.ERROR, "data-diverged", "x", node="node2", remedies=(hold,), basis=SEEN)
    assert still_present([before], [replace(before, remedies=(Remedy("copy"),))]) == []
    assert still_present([before], [before]) == [before]


async def test_suspended_replication_is_listed(scene: Scene) -> None:
    scene.nodes["node2"].stored = OUTPUTS["promoted"]
    await scene.guidance()
    assert "replication-suspended" in [finding.code for finding in scene.found.findings]


def lose_majority(scene: Scene) -> None:
    scene.nodes["node1"].alone()
    scene.status = edited(scene.status, "summary/current_dc", with_quorum="false")
    for name in ("node2", "node3"):
        scene.take_offline(name, unclean="true")
        scene.lose(name)


async def test_dead_majority_has_one_fix_with_the_history_of_the_replication(scene: Scene) -> None:
    lose_majority(scene)
    fields = EventFields(resource="pgsql", replication="disconnected", lag_bytes=22_000)
    scene.history = (RingEvent(time.time(), EventKind.REPLICATION_BROKEN, node="node1", fields=fields),)
    step = await scene.guidance()
    assert (step.is_automatic, bool(step.outage)) == (False, True)
    assert scene.fixes == [step.alternative]
    assert scenario_of(scene.fixes) == Scenario(fenced=("node2", "node3"), quorum=True)
    assert [line.split()[0] for line in step.alternative.commands] == ["stonith_admin"] * 2 + ["corosync-quorumtool"]
    assert "22 kB" in step.alternative.consequence


@pytest.mark.parametrize(
    ("events", "is_known"),
    [
        ("node-left:node1 node-unreachable:node2 corosync-started:node1", True),
        ("node-left:node1 node-joined:node1 node-unreachable:node2", False),
        ("node-lost:node2 node-left:node1 corosync-started:node1", False),
        ("node-unreachable:node1 node-lost:node2 node-reachable:node1", False),
    ],
)
async def test_dead_node_fix_says_since_when_the_standby_was_away(scene: Scene, events: str, is_known: bool) -> None:
    lose_majority(scene)
    at = time.time() - 70
    pairs = (event.split(":") for event in events.split())
    scene.history = tuple(RingEvent(at, EventKind(kind), node=node) for kind, node in pairs)
    step = await scene.guidance()
    assert (format_datetime(at) in step.alternative.consequence) is is_known


async def test_start_is_not_offered_while_the_data_cannot_be_read(scene: Scene) -> None:
    scene.boot_without_daemons("node1", "crashed-primary")
    scene.nodes["node1"].stored = "Segmentation fault"
    step = await scene.guidance()
    assert "data-unread" in [finding.code for finding in scene.found.findings]
    assert (step.is_automatic, scene.fixes) == (False, [])


@pytest.mark.parametrize("is_verbose", [False, True])
async def test_commands_of_a_guarded_start_need_the_verbose_flag(scene: Scene, is_verbose: bool, capsys) -> None:
    scene.boot_without_daemons("node1", "stopped-standby")
    step = await scene.guidance()
    out = Output(json=False)
    out.verbose = is_verbose
    print_diagnosis(scene.found.findings, 0.0, out, guidance=step)
    assert (step.remedy.shown_commands[0] in capsys.readouterr().out) is is_verbose


async def test_node_that_answers_a_ping_is_not_offered_as_dead(scene: Scene) -> None:
    lose_majority(scene)
    scene.nodes["node1"].pinged = "10.77.3.2"
    step = await scene.guidance()
    assert (step.alternative, scene.fixes) == (None, [])
    assert "10.77.3.2" in step.remedy.manual


@pytest.mark.parametrize("is_verbose", [False, True])
async def test_commands_of_the_dead_node_fix_need_the_verbose_flag(scene: Scene, is_verbose: bool, capsys) -> None:
    lose_majority(scene)
    step = await scene.guidance()
    out = Output(json=False)
    out.verbose = is_verbose
    print_diagnosis([step.finding], 1.0, out)
    printed = " ".join(capsys.readouterr().out.split())
    assert ("stonith_admin" in printed) == is_verbose
    assert STILL_RUNNING_RISK in printed


async def test_page_of_a_report_has_the_risks_of_each_fix(scene: Scene) -> None:
    lose_majority(scene)
    step = await scene.guidance()
    assert STILL_RUNNING_RISK in html.unescape(html_page("", report._remedy(step.alternative)))


def with_device(scene: Scene, host: str, settings: str = "") -> None:
    device = (
        '<primitive id="bmc" class="stonith" type="fence_ipmilan"><instance_attributes id="bmc-a">'
        f'<nvpair id="bmc-h" name="pcmk_host_list" value="{host}"/></instance_attributes>{settings}</primitive>'
    )
    scene.recording["cib"] = scene.recording["cib"].replace("</resources>", f"{device}</resources>")


@pytest.mark.parametrize(("hosts", "is_paused"), [("node2", True), ("node2 node3", True), ("node1 node2", False)])
async def test_dead_node_fix_pauses_only_the_devices_of_dead_nodes(scene: Scene, hosts: str, is_paused: bool) -> None:
    lose_majority(scene)
    with_device(scene, hosts)
    step = await scene.guidance()
    assert (step.alternative.commands[0] == pause_command("bmc")) == is_paused


async def test_diagnosis_without_fence_agents_refers_to_the_doctor_instead_of_another_step(scene: Scene) -> None:
    lose_majority(scene)
    with_device(scene, "node2")
    step = await scene.guidance(Agents.NONE)
    assert step.alternative is None
    assert "`corotui doctor`" in step.remedy.manual


@pytest.mark.parametrize("is_back", [False, True])
async def test_paused_device_is_listed_and_resumed_when_its_node_is_back(scene: Scene, is_back: bool) -> None:
    with_device(scene, "node1", ET.tostring(DevicePause("bmc").to_xml()[0], encoding="unicode"))
    if not is_back:
        scene.boot_without_daemons("node1", "copied")
    await scene.guidance()
    (paused,) = [finding for finding in scene.found.findings if finding.code == "fence-device-paused"]
    assert bool(paused.remedies) == is_back


async def test_node_that_responds_is_started_instead_of_declaring_another_dead(scene: Scene) -> None:
    lose_majority(scene)
    scene.nodes["node3"].error = None
    scene.nodes["node3"].stopped()
    step = await scene.guidance()
    assert (step.remedy.node, step.remedy.starts_corosync) == ("node3", True)
    assert not scenario_of(scene.fixes).fenced


async def test_pending_fencing_is_awaited(scene: Scene) -> None:
    remove_from_ring(scene.nodes, "node2")
    scene.take_offline("node2", unclean="true")
    scene.lose("node2")
    scene.recording["details"] = {
        name: {"fence_devices node2": (0, " power\n1 fence device found")} for name in scene.nodes
    }
    step = await scene.guidance()
    assert (step.finding, bool(step.awaited), scene.fixes) == (None, True, [])


@pytest.mark.parametrize(
    ("ages", "reason", "is_loop"),
    [
        ((90, 30), "pgsql:0 failed there", True),
        ((30,), "pgsql:0 failed there", False),
        ((5000, 30), "pgsql:0 failed there", False),
        ((90, 30), "peer is no longer part of the cluster", False),
    ],
)
async def test_repeated_fencing_for_a_resource_is_a_loop(scene: Scene, ages, reason: str, is_loop: bool) -> None:
    scene.boot_without_daemons("node1", "copied")
    await scene.guidance()
    fencings = [
        SimpleNamespace(target="node1", outcome=FenceOutcome.SUCCEEDED, at=9000 - age, reason=reason) for age in ages
    ]
    incident = SimpleNamespace(kind=IncidentKind.FENCED, nodes=("node1",), fencings=fencings, promotions=())
    loops = list(fencing_loops(scene.found.case.context, [incident], 9000))
    holds = scenario_of([remedy for loop in loops for remedy in loop.chosen_remedies]).adds_holds
    assert holds == ((RepairHold("pgsql-clone", "node1"),) if is_loop else ())
    assert all(loop.remedies[0].node != "node1" for loop in loops)
    power_cut = SimpleNamespace(kind=IncidentKind.UNEXPECTED_REBOOT, nodes=("node1",), start=8990, fencings=())
    assert not list(fencing_loops(scene.found.case.context, [incident, power_cut], 9000))


@pytest.mark.parametrize(
    ("view", "options"),
    [
        ({"quorum": 1, "flags": ("2Node", "WaitForAll")}, ["-s"]),
        ({"quorum": 2}, ["-e"]),
        ({"quorum": 2, "flags": ("WaitForAll",)}, ["-e", "-s"]),
        ({"quorum": 2, "device": DeviceView()}, ["-v"]),
    ],
)
def test_quorum_is_restored_in_the_way_that_the_configuration_needs(view: dict, options: list[str]) -> None:
    lines = quorum_commands(NodeView("node1", True, 0.0, votes=1, total_votes=1, **view))
    assert [line.split()[1] for line in lines] == options


@pytest.mark.parametrize("change", PacemakerChange)
def test_every_change_of_pacemaker_is_a_start_or_is_simulated(change: PacemakerChange) -> None:
    remedy = Remedy("fix", "node1", pacemaker_change=change, pacemaker_subject="db", pacemaker_nodes=("node2",))
    assert remedy.starts_daemon or (changes_settings(remedy) and scenario_of([remedy]) != Scenario())


def test_fix_for_one_node_succeeds_while_the_same_finding_waits_on_another() -> None:
    ready = Finding(
        Severity.WARNING, "repair-hold", "db is kept off node2.", node="node2", remedies=(Remedy("end"),), basis=SEEN
    )
    waiting = replace(ready, what="db is kept off node3.", node="node3", remedies=())
    fixed = [finding for finding in group_by_cause([waiting, ready]) if finding.remedies]
    assert still_present(fixed, [waiting]) == []


def test_repair_of_one_standby_succeeds_while_another_is_unfit() -> None:
    first = Finding(Severity.WARNING, "resource-standby-unfit", "x", node="node1", place="db", basis=SEEN)
    assert still_present([first], [first, replace(first, node="node3")]) == [first]


async def test_misplaced_address_is_corrected_while_a_standby_catches_up(scene: Scene) -> None:
    scene.recording = load("pgsql", ("STREAMING|SYNC", "CATCHUP|ASYNC"))
    scene.status = scene.recording["status"]["node1"]["status"][1]
    assert (await scene.guidance()).awaited != ""

    scene.status = edited(scene.status, "resources/resource[@id='address']/node", name="node1", id="1")
    for node in scene.nodes.values():
        node.doctor["listeners"] = (0, LISTENER)
    assert (await scene.guidance()).finding.code == "resource-misplaced"
    assert "service-not-listening" not in {finding.code for finding in scene.found.findings}


@pytest.mark.parametrize(("age", "is_awaited"), [(5, True), (120, False)])
async def test_first_promotion_is_awaited_after_a_start(scene: Scene, age: int, is_awaited: bool) -> None:
    scene.status = scene.status.replace('role="Promoted"', 'role="Unpromoted"')
    scene.recording["cib"] = scene.recording["cib"].replace("master-pgsql", "other")
    await scene.guidance()
    nodes = []
    for node in scene.found.case.context.nodes:
        if state := node.pacemaker:
            started = dict.fromkeys(scene.nodes, state.taken_at - age)
            resources = tuple(replace(item, changes=started) for item in state.resources)
            node = replace(node, pacemaker=replace(state, resources=resources))
        nodes.append(node)
    context = replace(scene.found.case.context, nodes=tuple(nodes))
    step = guide(context, scene.found.findings, cluster_verdict(context.ring))
    assert bool(step.awaited) == is_awaited


@pytest.mark.parametrize(
    ("view", "line"),
    [
        ({"quorum": 3, "total_votes": 2}, "pvecm expected 2"),
        ({"quorum": 2, "total_votes": 1, "device": DeviceView()}, "corosync-quorumtool -v 2"),
    ],
)
def test_forced_quorum_on_proxmox_is_one_that_corosync_accepts(view: dict, line: str) -> None:
    assert list(quorum_commands(NodeView("node1", True, 0.0, votes=1, **view), is_proxmox=True)) == [line]


def test_status_refers_to_the_doctor_instead_of_printing_a_confirmation() -> None:
    state = parse_status((FIXTURES / "pacemaker/fencing-fails-3.0.xml").read_text(), 0.0)
    (unclean,) = [
        item for item in PacemakerChecks(state).findings(merge_views([], ExpectedRing(()))) if item.code == UNCLEAN
    ]
    assert DANGEROUS_COMMANDS.search(str(unclean))
    assert not DANGEROUS_COMMANDS.search(str(referring_to_doctor(unclean)))


async def test_doctor_says_why_it_cannot_continue_without_dead_nodes_while_pacemaker_is_unread(scene: Scene) -> None:
    lose_majority(scene)
    scene.status = "crm_mon: not found"
    step = await scene.guidance()
    assert step.alternative is None
    assert [remedy.title for remedy in step.finding.remedies] == [
        "power on node2 and node3",
        "continue without the missing nodes",
    ]


async def test_repaired_last_node_is_released_from_its_hold_before_any_general_advice(scene: Scene) -> None:
    for name in scene.nodes:
        scene.stop_instance(name)
    for name in ("node2", "node3"):
        scene.take_offline(name)
        scene.lose(name)
    scene.hold()
    scene.nodes["node1"].stored = OUTPUTS["stopped-standby"]
    assert (await scene.guidance()).finding.code == "repair-hold"


async def test_rejected_standby_leads_back_to_the_absent_nodes(scene: Scene) -> None:
    scene.stop_instance("node2")
    scene.take_offline("node2")
    scene.lose("node2")
    scene.recording["cib"] = scene.recording["cib"].replace("master-pgsql", "other")
    step = await scene.guidance()
    assert (step.finding.code, step.title) == ("resource-not-promoted", "bring node2 back")


async def test_database_whose_address_is_stopped_is_not_said_to_lack_its_primary(scene: Scene) -> None:
    address = ".//resource[@resource_agent='ocf:heartbeat:IPaddr2']"
    scene.status = without(edited(scene.status, address, role="Stopped", active="false"), f"{address}/node")
    assert (await scene.guidance()).outage.startswith("pgsql is down.")


def test_error_is_looked_for_on_the_node_whose_failure_only_the_cib_has() -> None:
    state = overviews.database().ring.pacemaker
    assert "` on node9," in where_to_look(state, overviews.DB, ["node9"])


def test_error_of_a_fence_device_is_also_looked_for_under_the_name_of_its_agent() -> None:
    device = replace(overviews.POWER, agent="stonith:fence_ipmilan")
    assert "-e fence_ipmilan" in where_to_look(overviews.database().ring.pacemaker, device)


async def test_service_on_a_silent_node_is_not_called_running_before_pacemaker_has_noticed(scene: Scene) -> None:
    await scene.guidance()
    ring = with_pacemaker(
        scene.found.case.context.ring, next(node.pacemaker for node in scene.found.nodes if node.pacemaker)
    )
    (primary,) = [node for service in ring.services for node in service.main.promoted]
    silent = tuple(replace(view, reachable=view.name != primary) for view in ring.nodes)
    assert "as started" in cluster_verdict(ring).effect
    assert "as started" not in cluster_verdict(replace(ring, nodes=silent)).effect


async def test_primary_without_a_standby_is_not_just_called_running(scene: Scene) -> None:
    for name in ("node1", "node3"):
        scene.stop_instance(name)
    await scene.guidance()
    state = next(node.pacemaker for node in scene.found.nodes if node.pacemaker)
    ring = with_pacemaker(scene.found.case.context.ring, state)
    assert "no standby" in cluster_verdict(ring).effect


async def test_member_whose_links_and_ssh_have_just_failed_is_awaited(scene: Scene) -> None:
    scene.lose("node2")
    assert (await scene.guidance()).finding.code == "node-unreachable"
    for name in ("node1", "node3"):
        scene.nodes[name].disconnect("2")
    step = await scene.guidance()
    assert (step.finding, step.awaited) == (None, "the new membership")


async def test_lost_node_is_not_powered_on_first_while_pacemaker_cannot_be_read(scene: Scene) -> None:
    scene.lose("node2")
    remove_from_ring(scene.nodes, "node2")
    for name in ("node1", "node3"):
        scene.nodes[name].facts["service"] += "\n\nLoadState=loaded\nUnitFileState=enabled\n"
    scene.status = ""
    step = await scene.guidance()
    assert step.finding.code == "pacemaker-unknown"


async def test_power_is_not_the_first_advice_while_no_ping_was_sent(scene: Scene, monkeypatch) -> None:
    async def advice() -> tuple[Remedy, ...]:
        await scene.guidance()
        return next(finding.remedies for finding in scene.found.findings if finding.code == "node-unreachable")

    remove_from_ring(scene.nodes, "node3")
    scene.take_offline("node3", unclean="true")
    scene.lose("node3")
    power, *others = await advice()
    monkeypatch.setattr("tests.support.pings.SILENT", "")
    assert (await advice()).index(power) == len(others) > 0


async def test_failed_tool_is_not_taken_for_damaged_data(scene: Scene, monkeypatch) -> None:
    failed = OutputSection("", 1, failures=(ToolFailure("systemctl", FailureKind.FAILED),))
    read = stored._read
    monkeypatch.setattr(stored, "_read", lambda data, node, sections: read(data, node, {**sections, "jobs": failed}))
    scene.boot_without_daemons("node1", "stopped-standby")
    step = await scene.guidance()
    assert (step.finding.code, "systemctl" in step.title, scene.fixes) == ("data-unread", True, [])
