"""The plan and the steps of a reboot on Proxmox VE, with simulated guests and HA."""

from collections.abc import Callable
from dataclasses import replace
from itertools import count
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.changes.config.proxmox.guests import parse_running_guests
from corotui.changes.config.proxmox.ha_rules import read_rules
from corotui.changes.reboot import departure, proxmox_drain
from corotui.changes.reboot.cycle import NodeReboot
from corotui.changes.reboot.model import RebootPlan, RebootRequest
from corotui.changes.reboot.plan_text import plan_sentences
from corotui.changes.reboot.proxmox_plan import CEPH, GUESTS, HA, GuestPlan, plan_guests
from corotui.changes.reboot.record import NodeProgress, RebootRecord, read_reboot
from corotui.changes.reboot.recovery import plan_reboot_recovery
from corotui.changes.reboot.result import RebootEnd, describe_end, describe_leftovers
from corotui.changes.reboot.run import RebootRun
from corotui.engine.approve.approval import all_overrides, approve
from corotui.engine.approve.recovery_plan import RecoveryPlan
from corotui.engine.cycle import gates
from corotui.engine.cycle import run as cycle_run
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.returning import ReturningNode
from corotui.engine.cycle.run import CycleContext, NodeAccess, SurpriseError
from corotui.engine.cycle.system import BootState
from corotui.engine.kind import Interrupted
from corotui.engine.nodes import service
from corotui.engine.predict.situation import Situation
from corotui.engine.record.steps import JournaledRun
from corotui.errors import WorkError
from corotui.monitor.expected import ExpectedRing
from corotui.ssh.fanout import StopRequest
from corotui.ssh.remote_script import OutputSection
from tests.support import stacks
from tests.support.fake_shell import Request
from tests.support.rollout.fake_proxmox_ha import FakeGuest, FakeProxmox
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, NAMES, inputs_of
from tests.support.rollout.reboot_runs import guard_with

QM_LIST = """\
vm 103 - unable to parse value of 'cores'
      VMID NAME                 STATUS     MEM(MB)    BOOTDISK(GB) PID       
       100 VM 100               running    2048              32.00 4711      
       101 running              stopped    512                0.00 0         
       102 a-name-that-is-longer-than-its-column paused     16384           1024.50 4712      
"""  # noqa: W291 - the tool pads its last column
PCT_LIST = (
    "VMID       Status     Lock         Name\n200        running    backup       web\n201        stopped   running\n"
)
COMPLETE = ["enable node1", "command node1", "reboot node1", "disable node1"]


def test_guest_lists_count_everything_that_is_not_stopped() -> None:
    sections = {"qm": OutputSection(QM_LIST, 0), "pct": OutputSection(PCT_LIST, 0)}
    assert parse_running_guests(sections, "node1") == ("vm:100", "vm:102", "ct:200")


@pytest.mark.parametrize(
    "output",
    [OutputSection("", 124), OutputSection("", 255), OutputSection("", 0, limit=10), OutputSection("100 db up", 0)],
)
def test_incomplete_guest_list_is_an_error(output: OutputSection) -> None:
    with pytest.raises(WorkError):
        parse_running_guests({"qm": output, "pct": OutputSection("", 0)}, "node1")


def cluster(**settings: Any) -> FakeProxmox:
    """Return a cluster whose master, node1, has two running guests and a stopped one."""
    guests = {
        "ct:200": FakeGuest("node1"),
        "vm:101": FakeGuest("node1"),
        "vm:102": FakeGuest("node2"),
        "vm:103": FakeGuest("node1", "stopped"),
    }
    return FakeProxmox(guests | settings.pop("guests", {}), **settings)


async def plan(proxmox: FakeProxmox, *names: str) -> GuestPlan:
    return await plan_guests([NodeCycle(name, is_proxmox=True) for name in names or NAMES], NAMES, proxmox.shells)


async def test_plan_begins_with_empty_node_and_ends_with_master() -> None:
    planned = await plan(cluster())
    assert not planned.refusals
    guests = [(cycle.ha_name, cycle.guests) for cycle in planned.cycles]
    assert guests == [("node3", ()), ("node2", ("vm:102",)), ("node1", ("ct:200", "vm:101"))]
    text = "\n".join(plan_sentences(RebootRequest(), planned.cycles, ()))
    assert "migrate vm:101 and restart ct:200" in text
    assert "stop corosync" not in text


@pytest.mark.parametrize(
    ("settings", "expected"),
    [
        ({"unmanaged": {"vm:900": "node1"}}, {(GUESTS, "node1")}),
        ({"unmanaged": {"vm:103": "node1"}}, {(GUESTS, "node1")}),  # HA has it as stopped
        ({"unmanaged": {"vm:900": "node2"}}, set()),
        ({"broken_tools": {"pct"}}, {(GUESTS, "node1")}),
        ({"guests": {"vm:102": FakeGuest("node2", "error")}}, {(HA, None)}),
        ({"guests": {"vm:102": FakeGuest("node2", "fence")}}, {(HA, None)}),
        ({"guests": {"vm:102": FakeGuest("node2", "recovery")}}, {(HA, None)}),
        ({"guests": {"vm:102": FakeGuest("node2", "hibernate")}}, {(HA, None)}),
        ({"guests": {"vm:102": FakeGuest("node2", "")}}, {(HA, None)}),
        ({"guests": {"vm:102": FakeGuest("")}}, {(HA, None)}),
        ({"guests": {"vm:102": FakeGuest("node2", "request_stop")}}, set()),
        ({"broken_tools": {"rules"}}, {(HA, "node1")}),
        ({"is_disarmed": True}, {(HA, None)}),
        ({"master_age": 100}, {(HA, None)}),
        ({"has_maintenance_command": False}, {(HA, name) for name in NAMES}),
        ({"stopped_lrms": {"node3"}}, {(HA, "node3")}),
        ({"requested": {"node2", "node3"}, "guests": {"vm:102": FakeGuest("node1")}}, {(HA, "node1")}),
    ],
)
async def test_refusals_for_one_node(settings: dict[str, Any], expected: set[tuple[str, str | None]]) -> None:
    planned = await plan(cluster(**settings), "node1")
    assert {(refusal.code, refusal.node) for refusal in planned.refusals} == expected


def section(header: str, *options: str) -> str:
    return header + "".join(f"\n\t{option}" for option in options) + "\n\n"


def on_nodes(guests: str, nodes: str, *options: str, name: str = "place") -> str:
    return section(f"node-affinity: {name}", f"nodes {nodes}", f"resources {guests}", *options)


def apart(guests: str) -> str:
    return section("resource-affinity: spread", "affinity negative", f"resources {guests}")


def together(guests: str, name: str = "pair") -> str:
    return section(f"resource-affinity: {name}", "affinity positive", f"resources {guests}")


IN_GROUP = section("vm: 101", "group old", "state started")
ON_NODE3 = {"vm:104": FakeGuest("node3")}


@pytest.mark.parametrize(
    ("settings", "stuck", "reason"),
    [
        ({"rules": on_nodes("vm:101", "node1", "strict 1")}, "vm:101", "the rule place"),
        ({"rules": on_nodes("vm:101", "node2,node3", "affinity negative", "strict")}, "vm:101", "the rule place"),
        ({"rules": on_nodes("vm:101", "node1,node3", "strict 1"), "requested": {"node3"}}, "vm:101", "the rule place"),
        ({"rules": apart("vm:101,vm:102,vm:104"), "guests": ON_NODE3}, "vm:101", "the rule spread"),
        # HA does not fall back to a node with a lower priority if the preferred one is taken.
        (
            {"rules": on_nodes("vm:101", "node1,node2") + apart("vm:101,vm:102")},
            "vm:101",
            "the rule place and the rule spread",
        ),
        (
            {
                "rules": on_nodes("vm:103", "node1", "strict 1")
                + together("vm:101,vm:103")
                + together("ct:200,vm:101", "b")
            },
            "ct:200 and vm:101",
            "the rule place",
        ),
        (
            {"rules": together("ct:200,vm:101") + apart("vm:101,vm:102,vm:104"), "guests": ON_NODE3},
            "ct:200 and vm:101",
            "the rule spread",
        ),
        (
            {"groups": section("group: old", "nodes node1:2", "restricted 1"), "resources": IN_GROUP},
            "vm:101",
            "the group old",
        ),
    ],
)
async def test_plan_is_refused_if_the_rules_leave_a_guest_no_node(settings, stuck: str, reason: str) -> None:
    (refusal,) = (await plan(cluster(**settings), "node1")).refusals
    assert refusal.what == f"HA cannot move {stuck} to another node, because of {reason}."
    assert (refusal.code, refusal.node) == (HA, "node1")


@pytest.mark.parametrize(
    "settings",
    [
        {"rules": on_nodes("vm:101", "node1")},
        {"rules": on_nodes("vm:101", "node1", "strict 0")},
        {"rules": on_nodes("vm:101", "node1", "strict 1", "disable")},
        {"rules": on_nodes("vm:101", "node1:2,node3:1", "strict 1")},
        {"rules": on_nodes("vm:103", "node1", "strict 1")},  # stopped
        {"rules": apart("vm:101,vm:102")},
        {"rules": apart("vm:101,vm:102,vm:104"), "guests": {"vm:104": FakeGuest("node3", "stopped")}},
        {"groups": section("group: old", "nodes node1", "restricted 0"), "resources": IN_GROUP},
        # HA drops these rules.
        {"rules": apart("vm:101,vm:102,vm:103,vm:104"), "guests": ON_NODE3},
        {"rules": on_nodes("vm:101", "node1", "strict 1") + on_nodes("vm:101", "node2", name="other")},
        {"rules": on_nodes("vm:101", "node1:2,node2:1", "strict 1") + apart("vm:101,vm:102")},
        {"rules": on_nodes("vm:101,vm:102", "node1", "strict 1") + apart("vm:101,vm:102")},
        {"rules": together("ct:200,vm:101") + apart("ct:200,vm:101")},
    ],
)
async def test_rules_that_leave_a_node_change_nothing_in_the_plan(settings) -> None:
    assert await plan(cluster(**settings), "node1") == await plan(cluster(), "node1")


@pytest.mark.parametrize(
    ("settings", "staying_away"),
    [
        ({"resources": section("ct: 201", "failback 0")}, ("ct:201",)),
        (
            {
                "groups": section("group: old", "nodes node2", "nofailback 1"),
                "resources": section("ct: 201", "group old"),
            },
            ("ct:201",),
        ),
        ({"rules": together("ct:201,vm:102")}, ("ct:201", "vm:102")),
        ({"rules": together("ct:201,vm:102") + on_nodes("vm:102", "node2")}, ()),
    ],
)
async def test_guest_that_does_not_return_is_announced_for_the_later_nodes(settings, staying_away) -> None:
    planned = await plan(cluster(guests={"ct:201": FakeGuest("node2")}, **settings))
    _, second, last = planned.cycles
    assert (second.node, second.staying_away) == ("node2", staying_away)
    assert set(last.guests) == {"ct:200", "vm:101", *staying_away}
    assert any("may not move ct:201" in line for line in plan_sentences(RebootRequest(), planned.cycles, ())) is bool(
        staying_away
    )


@pytest.mark.slow
async def test_missing_file_has_no_rules_and_an_unreadable_one_is_an_error(tmp_path) -> None:
    machine = Machine("node1", tmp_path)
    folder = machine.root / "etc/pve/ha"
    folder.mkdir(parents=True)
    (folder / "rules.cfg").write_text(on_nodes("vm:101", "node1", "strict 1"))
    assert (await read_rules(machine, NAMES)).preferred("vm:101", NAMES) == {"node1"}
    (folder / "groups.cfg").mkdir()
    with pytest.raises(WorkError, match=r"groups\.cfg"):
        await read_rules(machine, NAMES)


async def test_rule_of_an_unknown_type_is_a_warning() -> None:
    planned = await plan(cluster(rules=section("time-affinity: nights", "resources vm:101")), "node2")
    assert ["the rule nights" in warning for warning in planned.warnings] == [True]


async def test_node_with_both_proxmox_and_pacemaker_is_refused() -> None:
    cycles = [NodeCycle("node1", is_proxmox=True, runs_pacemaker=True), NodeCycle("node2", is_proxmox=True)]
    (refusal,) = (await plan_guests(cycles, NAMES, cluster().shells)).refusals
    assert (refusal.code, refusal.node, refusal.override) == ("proxmox", "node1", None)


class KilledError(Exception):
    """Ends a run without any reaction of corotui."""


class Reboot:
    """The reboot of node1. Each run begins with the record that the previous one has saved."""

    def __init__(self, proxmox: FakeProxmox, planned: GuestPlan) -> None:
        assert not planned.refusals
        self.proxmox = proxmox
        self.record = RebootRecord(
            RebootRequest(command="patch", check_timeout=0.3, boot_timeout=1), "job", "pve", "", 0, planned.cycles
        )

    def _save(self, run_id: int, saved: dict[str, object]) -> None:
        record = read_reboot(saved)
        assert record is not None
        self.record = record

    def node(self) -> NodeReboot:
        shells = self.proxmox.shells
        approved = RebootPlan(self.record.request, expected_ring=Mock(ExpectedRing, nodes=NAMES))
        steps = JournaledRun(shells, Mock(update_plan=self._save))
        access = NodeAccess(shells, AsyncMock(), AsyncMock())
        run = RebootRun(
            approved, self.record, CycleContext(steps, access, Mock(ensure=AsyncMock()), StopRequest(), guard_with())
        )
        return NodeReboot(run, self.record.cycles[0])


async def reboot_of(proxmox: FakeProxmox) -> Reboot:
    return Reboot(proxmox, await plan(proxmox, "node1"))


def after_change(proxmox: FakeProxmox, change: str, action: Callable[[], object]) -> None:
    def on_request(request: Request) -> None:
        if change in proxmox.changes:
            action()

    proxmox.on_request = on_request


@pytest.fixture(autouse=True)
def healthy_corosync(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cycle_run, "_SHORTEST_PAUSE", 0)
    monkeypatch.setattr(cycle_run, "_PAUSE_SHARE", 0)
    monkeypatch.setattr(RebootRun, "find_problems", AsyncMock(return_value=[]))
    monkeypatch.setattr(departure, "require_quorum_without", AsyncMock())
    monkeypatch.setattr(service, "change_corosync", AsyncMock())
    monkeypatch.setattr(ReturningNode, "_find_absence", AsyncMock(return_value=""))


@pytest.fixture
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(proxmox_drain, "REACTION_LIMIT", 0.5)
    monkeypatch.setattr(gates, "IDLE_LIMIT", 0.1)


def assert_at_home(proxmox: FakeProxmox) -> None:
    assert not proxmox.interrupted
    assert not proxmox.requested
    assert all(proxmox.guests[name].is_running for name in ("ct:200", "vm:101"))
    assert {"ct:200", "vm:101"} <= set(proxmox.running_on("node1"))


async def test_reboot_waits_for_slow_migrations_in_both_directions() -> None:
    proxmox = cluster(guests={"vm:101": FakeGuest("node1", rounds=30)})
    reboot = await reboot_of(proxmox)
    await reboot.node().run()
    assert proxmox.changes == COMPLETE
    assert_at_home(proxmox)


async def test_cluster_without_ha_guests_gets_no_maintenance_mode() -> None:
    proxmox = FakeProxmox(has_maintenance_command=False, master_age=900, stopped_lrms=set(NAMES))
    await (await reboot_of(proxmox)).node().run()
    assert proxmox.changes == ["command node1", "reboot node1"]


async def test_node_stays_in_the_operators_maintenance_mode() -> None:
    proxmox = cluster(requested={"node1"})
    await (await reboot_of(proxmox)).node().run()
    assert (proxmox.changes, proxmox.interrupted) == (["command node1", "reboot node1"], [])


@pytest.mark.parametrize("fault", [{"fails_to_migrate": True}, {"is_pinned": True}, {"state_on_arrival": "error"}])
@pytest.mark.usefixtures("impatient")
async def test_guest_that_does_not_move_ends_maintenance(fault: dict[str, Any]) -> None:
    proxmox = cluster(guests={"vm:101": FakeGuest("node1", **fault)})
    reboot = await reboot_of(proxmox)
    with pytest.raises(SurpriseError):
        await reboot.node().run()
    assert proxmox.changes == ["enable node1", "disable node1"]
    assert reboot.record.current is None


@pytest.mark.parametrize(
    "change",
    [
        lambda proxmox: proxmox.unmanaged.update({"vm:900": "node1"}),
        lambda proxmox: proxmox.guests.update({"ct:900": FakeGuest("node1")}),
        lambda proxmox: proxmox.requested.add("node1"),
        lambda proxmox: proxmox.broken_tools.add("qm"),
        lambda proxmox: setattr(proxmox, "rules", on_nodes("vm:101", "node1", "strict 1")),
    ],
)
async def test_change_since_the_plan_stops_before_the_drain(change: Callable[[FakeProxmox], object]) -> None:
    proxmox = cluster()
    reboot = await reboot_of(proxmox)
    change(proxmox)
    with pytest.raises(WorkError):
        await reboot.node().run()
    assert not proxmox.changes


@pytest.mark.parametrize("done", [1, 2])
@pytest.mark.parametrize("has_quorum", [True, False])
async def test_new_guest_or_missing_vote_prevents_command_and_reboot(
    done: int, has_quorum: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    proxmox = cluster()
    reboot = await reboot_of(proxmox)

    def disturb() -> None:
        if has_quorum:
            proxmox.unmanaged["vm:900"] = "node1"
        else:
            monkeypatch.setattr(departure, "require_quorum_without", AsyncMock(side_effect=SurpriseError("no quorum")))

    after_change(proxmox, COMPLETE[done - 1], disturb)
    with pytest.raises(SurpriseError):
        await reboot.node().run()
    assert proxmox.changes == [*COMPLETE[:done], "disable node1"]


async def test_node_whose_command_failed_stays_in_maintenance() -> None:
    proxmox = cluster(command_exit_code=1)
    reboot = await reboot_of(proxmox)
    for _ in range(2):
        with pytest.raises(WorkError):
            await reboot.node().run()
        assert proxmox.changes == COMPLETE[:2]
        proxmox.unmanaged["vm:900"] = "node1"
    ((_, advice),) = describe_leftovers(reboot.record)
    assert "ha-manager crm-command node-maintenance disable node1" in advice
    assert "unstandby" not in advice
    assert advice.index("the command has ended") < advice.index("ha-manager")
    await reboot.node().undo()
    assert_at_home(proxmox)


@pytest.mark.usefixtures("impatient")
async def test_maintenance_does_not_end_until_the_lrm_is_back() -> None:
    proxmox = cluster()
    reboot = await reboot_of(proxmox)
    after_change(proxmox, "reboot node1", lambda: proxmox.stopped_lrms.add("node1"))
    with pytest.raises(WorkError):
        await reboot.node().run()
    assert proxmox.changes == COMPLETE[:3]


async def test_guest_that_fails_on_its_return_stops_the_run() -> None:
    proxmox = cluster()
    reboot = await reboot_of(proxmox)
    after_change(proxmox, "reboot node1", lambda: setattr(proxmox.guests["ct:200"], "state_on_arrival", "error"))
    with pytest.raises(WorkError):
        await reboot.node().run()
    assert proxmox.changes == COMPLETE


def kill_at(proxmox: FakeProxmox, number: int) -> None:
    requests = count()

    def on_request(request: Request) -> None:
        if next(requests) == number:
            raise KilledError

    proxmox.on_request = on_request


@pytest.mark.parametrize("undoes", [False, True])
@pytest.mark.slow
async def test_recovery_after_a_kill_at_any_request(undoes: bool) -> None:
    for number in count():
        proxmox = cluster()
        reboot = await reboot_of(proxmox)
        kill_at(proxmox, number)
        try:
            await reboot.node().run()
        except KilledError:
            pass
        else:
            break
        if not reboot.record.remaining:
            continue
        if not undoes:
            await reboot.node().run()
            assert [change for change in proxmox.changes if "able" not in change] == COMPLETE[1:3], number
        elif reboot.record.current is not None:
            await reboot.node().undo()
        assert_at_home(proxmox)
    assert number > 30


async def test_recovery_does_not_restart_a_container_that_arrived_before_the_maintenance_began() -> None:
    proxmox = cluster()
    reboot = await reboot_of(proxmox)
    reboot.record = reboot.record.with_progress(NodeProgress("node1", is_drained=True))
    proxmox.guests["ct:300"] = FakeGuest("node1")
    with pytest.raises(WorkError):
        await reboot.node().run()
    assert (proxmox.changes, reboot.record.current) == ([], None)


async def recovery_of(
    progress: NodeProgress, *, moved: tuple[str, ...] = (), stopped: tuple[str, ...] = (), undo: bool = False
) -> RecoveryPlan:
    """Plan the recovery of a reboot of node1 and node2, after the guests in `moved` have left node1."""
    proxmox = cluster()
    cycles = (await plan(proxmox, "node1", "node2")).cycles[::-1]
    record = RebootRecord(RebootRequest(), "job", "pve", "", 0, cycles, nodes=(progress,))
    for name in moved:
        proxmox.guests[name].node = "node3"
    snapshots = stacks.cluster(stopped=stopped)
    ring = stacks.ring_of(snapshots)
    situation = Situation(inputs_of(CONF, snapshots, ring=ring), ring)
    reboot = Interrupted(1, "Reboot", record)
    return await plan_reboot_recovery(reboot, situation, proxmox.shells, ExpectedRing(NAMES), undo=undo)


@pytest.mark.parametrize(
    ("progress", "settings", "started", "restarted"),
    [
        ({}, {}, (), ("node1", "node2")),
        ({}, {"undo": True}, (), ()),
        ({"is_stopped": True}, {}, (), ("node1", "node2")),
        ({"is_stopped": True, "rebooted_from": "1"}, {}, (), ("node1", "node2")),
        ({"is_stopped": True, "rebooted_from": "0"}, {}, (), ("node2",)),
        ({"is_stopped": True, "rebooted_from": "0"}, {"stopped": ("node1",)}, ("node1",), ("node2",)),
        ({"rebooted_from": "0", "after": BootState("1")}, {}, (), ("node2",)),
    ],
)
async def test_recovery_announces_a_join_only_for_a_node_that_has_left(
    progress: dict[str, Any], settings: dict[str, Any], started: tuple[str, ...], restarted: tuple[str, ...]
) -> None:
    impact = (await recovery_of(NodeProgress("node1", is_drained=True, **progress), **settings)).impact
    assert (impact.started, impact.restarted) == (started, restarted)


async def test_recovery_stays_approved_if_the_rebooting_node_joins_meanwhile() -> None:
    progress = NodeProgress("node1", is_drained=True, is_stopped=True, rebooted_from="0")
    assert (await recovery_of(progress, stopped=("node1",))).fingerprint == (await recovery_of(progress)).fingerprint


@pytest.mark.parametrize("moved", [(), ("vm:101",), ("vm:101", "ct:200")])
async def test_recovery_lists_only_the_guests_that_have_not_left(moved: tuple[str, ...]) -> None:
    recovery = await recovery_of(NodeProgress("node1", is_drained=True), moved=moved)
    text = " ".join(recovery.summary)
    assert tuple(name for name in ("vm:101", "ct:200") if name not in text) == moved
    assert recovery.rest.cycles[0].guests == ("ct:200", "vm:101")  # the run still waits for all of them


BUSY = "Error EBUSY: unsafe to stop"


@pytest.mark.parametrize(
    ("ceph", "flags"), [({}, []), ({"mon": "", "osd": ""}, []), ({"mon": "", "osd": BUSY}, [f"--allow-finding {CEPH}"])]
)
async def test_plan_needs_a_flag_unless_ceph_agrees(ceph: dict[str, str], flags: list[str]) -> None:
    planned = await plan(cluster(ceph=ceph), "node1")
    assert [refusal.flag for refusal in planned.refusals] == flags
    assert planned.cycles[0].runs_ceph == bool(ceph)


@pytest.mark.parametrize("ceph", [{}, {"osd": ""}])
async def test_result_does_not_claim_that_ceph_has_recovered(ceph: dict[str, str]) -> None:
    reboot = await reboot_of(cluster(ceph=ceph))
    await reboot.node().run()
    assert ("`ceph status`" in describe_end(RebootEnd(reboot.record)).what) is bool(ceph)


async def test_drain_waits_until_ceph_has_recovered() -> None:
    proxmox = cluster(ceph={"osd": ""})
    reboot = await reboot_of(proxmox)
    reboot.record = replace(reboot.record, request=replace(reboot.record.request, check_timeout=60))
    answers = [BUSY] * 3

    def on_request(request: Request) -> None:
        assert not (answers and proxmox.changes)
        if request.command.startswith("sh -s ceph"):
            proxmox.ceph["osd"] = answers.pop() if answers else ""

    proxmox.on_request = on_request
    await reboot.node().run()
    assert proxmox.changes == COMPLETE


@pytest.mark.parametrize("make", [cluster, FakeProxmox], ids=["ha", "no-ha"])
@pytest.mark.usefixtures("impatient")
async def test_ceph_fault_during_the_command_prevents_the_reboot(make: Callable[..., FakeProxmox]) -> None:
    proxmox = make(ceph={"osd": ""})
    reboot = await reboot_of(proxmox)
    after_change(proxmox, "command node1", lambda: proxmox.ceph.update(osd=BUSY))
    with pytest.raises(SurpriseError):
        await reboot.node().run()
    assert "reboot node1" not in proxmox.changes
    assert not proxmox.requested


async def test_ceph_override_covers_only_the_checks_that_failed_in_the_plan() -> None:
    proxmox = cluster(ceph={"osd": "", "mds": BUSY})
    planned = await plan(proxmox, "node1")
    reboot = Reboot(proxmox, replace(planned, refusals=()))
    proxmox.ceph["osd"] = BUSY
    with pytest.raises(WorkError):
        await reboot.node().run()
    assert not proxmox.changes

    proxmox.ceph["osd"] = ""
    await reboot.node().run()
    assert proxmox.changes == COMPLETE
    approved = RebootPlan(reboot.record.request, planned.cycles, failed_checks=planned.refusals)
    assert CEPH in all_overrides(approved).findings
    assert approve(approved, all_overrides(approved)).harms == ()
