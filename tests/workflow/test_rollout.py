"""Rollouts in a workflow: progress, refusals, recovery, and following from another process."""

import asyncio
import hashlib
import re
import secrets
from argparse import Namespace
from collections.abc import Mapping
from dataclasses import replace
from ipaddress import ip_address

import pytest

from corotui.changes.quorum_device.execute import DeviceChange
from corotui.changes.quorum_device.request import DeviceRequest
from corotui.cli.gate import overrides_from
from corotui.cluster.events import Event, Note, ProgressState
from corotui.cluster.finding import CopyConf, Remedy, Risk, RollOut, Severity
from corotui.cluster.model import Install, InstallMethod
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.version import Version
from corotui.diagnosis.doctor.examine import Examination
from corotui.diagnosis.doctor.guidance import Diagnosis
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import approve
from corotui.engine.approve.overrides import Overrides
from corotui.engine.approve.refusal import Override
from corotui.engine.outcome import Outcome
from corotui.engine.record.journal import Journal, RunState, RunSubject
from corotui.engine.requests import KeyChoice, PlanOptions, ServiceRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import LockedError, NodeUnreachableError, PlanChangedError, RefusedError, UsageError, WorkError
from corotui.setup.source.build_plan import platform_of
from corotui.setup.source.oldest_release import release_for
from corotui.setup.source.package_store import Package, package_store_of
from corotui.setup.source.recipe import job_keys
from corotui.setup.source.releases import releases_to_build
from corotui.ssh.fanout import Shells
from corotui.stack.facts.model import Address, Corosync, Interface, NodeFacts
from corotui.workflow.setup.findings import conf_findings
from corotui.workflow.setup.next_action import NextActionKind, main_action, run_action
from corotui.workflow.state import Step, StepState, WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import gatherer, use
from tests.support.open_workflow import (
    applied,
    fixed,
    installed_packages,
    opened,
    planned_setup,
    recovered,
    restored,
    rolled_out,
)
from tests.support.rollout.approved import with_flags
from tests.support.rollout.crashing_workflow import killed
from tests.support.rollout.machines import Machine
from tests.support.secrets.forms import Secret, search
from tests.support.states import NAMES, facts, finding, step_states

pytestmark = pytest.mark.slow


def changed(first: bytes, version: int) -> bytes:
    """Return the first corosync.conf with a different token and config_version."""
    return first.replace(b"config_version: 1", b"config_version: %d\n    token: 5000" % version)


def on_machines(machines: dict[str, Machine], name: str = "corosync.conf") -> set[bytes]:
    """Return the distinct contents of a file across the machines."""
    return {(machine.etc / name).read_bytes() for machine in machines.values()}


@pytest.fixture
def first(ring: Workflow) -> bytes:
    """Return the corosync.conf that `workflow` has rolled out."""
    return ring.state.conf


async def test_main_actions_lead_from_first_step_to_healthy_cluster(
    workflow: Workflow, machines: dict[str, Machine]
) -> None:
    kinds: list[NextActionKind] = []
    while workflow.state.step is not Step.RING:
        action = main_action(workflow.state)
        assert not action.reason
        assert len(kinds) < 20
        kinds.append(action.kind)
        if action.kind is NextActionKind.APPLY:
            workflow.update(diagnosis=Diagnosis(at=1.0, symptoms=frozenset()))
            assert (await workflow.rollout.execute(approve(workflow.state.plan))).healthy
            assert workflow.state.diagnosis is None
            break
        await run_action(workflow, action)
    assert kinds == [
        NextActionKind.DISCOVER,
        NextActionKind.NEXT,
        NextActionKind.NEXT,
        NextActionKind.NEXT,
        NextActionKind.USE_LINKS,
        NextActionKind.SAVE_CONF,
        NextActionKind.APPLY,
    ]
    state = workflow.state
    # The fake machines report no disks and no clock, and cannot run the probe.
    untested = [status.step for status in state.steps if status.state is not StepState.DONE]
    assert untested == [Step.PREREQUISITES, Step.NETWORK]
    assert state.plan.is_empty
    assert not state.progress.running
    assert state.progress.cells["commit"]["node2"].state is ProgressState.DONE
    assert on_machines(machines) == {state.conf}


async def test_progress_table_updates_during_rollout(workflow: Workflow) -> None:
    seen: set[str] = set()

    def paint(state: WorkflowState) -> None:
        if state.progress is not None and state.progress.running:
            seen.update(step for step, row in state.progress.cells.items() if row)

    workflow.subscribe(paint)
    await rolled_out(workflow)
    assert seen == {"stage", "test", "commit", "start", "ring"}


async def test_running_setup_a_second_time_changes_nothing(workflow: Workflow) -> None:
    first = await planned_setup(workflow)
    assert first.proposed_conf is not None
    assert not first.is_empty
    outcome = await workflow.fixes.execute(with_flags(first))
    assert outcome.healthy
    second = await planned_setup(workflow)
    assert second.is_empty
    assert (await workflow.fixes.execute(with_flags(second))).status is RolloutStatus.NOTHING


async def test_unattended_rollout_does_not_replan_afterwards(workflow: Workflow, first: bytes) -> None:
    workflow.edit.save_conf(changed(first, 2))
    assert (await rolled_out(workflow)).healthy
    assert not workflow.state.plan.is_empty, "a plan made after the rollout would be empty"


@pytest.mark.parametrize(("fails_first", "done"), [(False, "add"), (True, "remove")])
async def test_recovery_removes_quorum_device_if_its_rollback_had_begun(
    fails_first: bool, done: str, workflow: Workflow, directory: Directory
) -> None:
    with Journal(directory, RunSubject.QUORUM_DEVICE) as journal:
        change = DeviceChange("add", "arbiter")
        run = journal.begin(change.title, change.to_json())
        if fails_first:
            journal.add_entries(run, "undo", ProgressState.RUNNING, ("",))
        journal.end(run, RunState.OPEN)
    request = workflow.recovery.device_request()
    assert (request == DeviceRequest()) is (done == "remove")
    assert done == "remove" or request.host.host == "arbiter"


async def test_configuration_rejected_by_daemon_is_shown_in_state(
    workflow: Workflow, machines: dict[str, Machine]
) -> None:
    (machines["node2"].root / "refuse").touch()
    with pytest.raises(RefusedError) as caught:
        await rolled_out(workflow)
    assert caught.value.node == "node2"
    state = workflow.state
    assert state.busy == ""
    assert "node2" in state.error
    assert step_states(state)[Step.ROLLOUT] is StepState.FAILED


@pytest.fixture
async def configured(workflow: Workflow) -> None:
    """Save the proposed corosync.conf in `workflow`."""
    await workflow.nodes.discover()
    workflow.edit.save_conf(workflow.edit.propose_conf())


@pytest.mark.usefixtures("configured")
async def test_failed_rollout_raises_and_shows_its_error(workflow: Workflow, machines: dict[str, Machine]) -> None:
    machines["node3"].fail_put = "corosync.conf"
    with pytest.raises(WorkError) as raised:
        await applied(workflow)
    assert "No space left" in workflow.state.error
    assert raised.value.node == "node3"
    assert workflow.state.outcome is None
    await workflow.rollout.plan()
    assert workflow.state.rollout_progress.error
    workflow.rollout.dismiss_result()
    assert workflow.state.rollout_progress is None


@pytest.mark.usefixtures("configured")
async def test_interrupted_rollout_offers_recovery(workflow: Workflow, machines: dict[str, Machine]) -> None:
    machines["node3"].lost_at = "sh -s commit"
    workflow.go_to(Step.ROLLOUT)
    with pytest.raises(NodeUnreachableError):
        await applied(workflow)
    assert workflow.state.interrupted
    machines["node3"].lost = False
    machines["node3"].lost_at = ""
    action = main_action(workflow.state)
    assert action.kind is NextActionKind.RECOVER
    await recovered(workflow)
    assert workflow.state.outcome.status is RolloutStatus.UNDONE
    assert not workflow.state.interrupted


async def test_restore_rolls_out_previous_generation(
    workflow: Workflow, first: bytes, machines: dict[str, Machine]
) -> None:
    workflow.edit.save_conf(changed(first, 2))
    await applied(workflow)
    await restored(workflow, None)
    back = first.replace(b"config_version: 1", b"config_version: 3")
    assert workflow.state.conf == back
    assert workflow.directory.read_conf() == back
    assert on_machines(machines) == {back}


async def test_state_tracks_whether_there_is_an_earlier_conf_to_restore(workflow: Workflow) -> None:
    assert workflow.state.no_earlier_conf
    await rolled_out(workflow)
    assert workflow.state.no_earlier_conf
    first = workflow.state.conf
    workflow.edit.save_conf(changed(first, 2))
    await workflow.evaluated()
    assert not workflow.state.no_earlier_conf
    workflow.edit.undo_conf()
    await workflow.evaluated()
    assert workflow.state.no_earlier_conf


async def test_planning_restore_does_not_change_directory(workflow: Workflow, first: bytes) -> None:
    second = changed(first, 2)
    workflow.edit.save_conf(second)
    await applied(workflow)
    request = workflow.rollout.generation(None)
    assert request.conf == first
    shown = workflow.state.plan
    plan = await workflow.rollout.plan_request(request)
    assert workflow.state.plan is shown
    assert (plan.version_raise.old, plan.version_raise.new) == (1, 3)
    assert "config_version" in plan.summary[0]
    assert "-    token: 5000" in plan.nodes[0].diff
    assert workflow.directory.read_conf() == second


async def test_lower_config_version_is_raised_in_directory(
    workflow: Workflow, first: bytes, machines: dict[str, Machine]
) -> None:
    workflow.edit.save_conf(first.replace(b"config_version: 1", b"config_version: 118"))
    await applied(workflow)
    workflow.edit.save_conf(changed(first, 50))
    await applied(workflow)
    raised = changed(first, 119)
    assert workflow.directory.read_conf() == raised
    assert on_machines(machines) == {raised}


async def test_raised_config_version_is_reverted_if_rollout_fails(
    workflow: Workflow, first: bytes, machines: dict[str, Machine]
) -> None:
    second = changed(first, 1)
    workflow.edit.save_conf(second)
    machines["node3"].fail_put = "corosync.conf"
    with pytest.raises(WorkError):
        await applied(workflow)
    assert "No space left" in workflow.state.error
    assert workflow.directory.read_conf() == second


async def test_name_resolving_to_loopback_blocks_rollout_and_restart(
    first: bytes, directory: Directory, machines: dict[str, Machine]
) -> None:
    """A cluster that is already running with such a name is left unchanged."""
    named = re.sub(rb"ring0_addr: 10\.77\.0\.(\d)", rb"ring0_addr: node\1", first).replace(b"version: 1", b"version: 2")
    home = Address(ip_address("127.0.0.1"), 8)

    def looped(name: str) -> NodeFacts:
        own = facts(name)
        interfaces = (*own.interfaces, Interface("lo", up=True, loopback=True, addresses=(home,)))
        return replace(own, interfaces=interfaces, resolves={name: (home.ip,)})

    later = opened(directory, machines, gather_facts=gatherer(looped))
    later.edit.save_conf(named)
    preview = await planned_setup(later)
    with pytest.raises(RefusedError, match=r"node1.*node3.*127\.0\.0\.1") as caught:
        await later.fixes.execute(with_flags(preview))
    assert "--allow-finding conf-address-loopback --allow-finding name-on-loopback" in caught.value.next_step
    assert not preview.rollout.warnings, "a refusal is not repeated as a warning"
    assert on_machines(machines) == {first}

    codes = ["name-on-loopback", "conf-address-loopback"]
    with pytest.raises(RefusedError, check=lambda error: error.codes == ("conf-address-loopback", "quorum")):
        approve(preview, overrides_from(Namespace(allow_finding=codes[:1])))
    approved = approve(preview, overrides_from(Namespace(allow_finding=codes, overrides=["quorum"])))
    assert (await later.fixes.execute(approved)).status is RolloutStatus.DONE
    assert (await rolled_out(later)).status is RolloutStatus.NOTHING
    restart = await later.rollout.plan_request(ServiceRequest("restart"))
    assert set(codes) <= {refusal.code for refusal in restart.refusals}


async def test_doctor_diagnoses_failure_before_rollback(directory: Directory, machines: dict[str, Machine]) -> None:
    seen: list[bytes] = []

    async def examine(shells: Shells, *, cluster: object, conf: bytes | None, early: object) -> Examination:
        seen.append((machines["node2"].etc / "corosync.conf").read_bytes())
        return Examination((finding("port-in-use", node="node2"),))

    workflow = opened(directory, machines, examine_briefly=examine)
    (machines["node2"].root / "no-start").touch()
    outcome = await rolled_out(workflow)
    assert outcome.status is RolloutStatus.UNDONE
    assert finding("port-in-use").what in outcome.what
    assert seen == [workflow.state.conf]
    assert not (machines["node2"].etc / "corosync.conf").exists()


async def test_rolling_back_interrupted_restore_reverts_conf_in_directory(
    workflow: Workflow, first: bytes, directory: Directory, machines: dict[str, Machine]
) -> None:
    second = changed(first, 2)
    workflow.edit.save_conf(second)
    await applied(workflow)
    await workflow.close()
    killed(directory, ("commit", "done", "node2"), "restore", "1")
    assert directory.read_conf() != second
    later = opened(directory, machines)
    await recovered(later, undo=True)
    assert "Restored the directory" in later.state.outcome.what
    assert directory.read_conf() == second
    assert later.state.plan.is_empty


async def test_workflow_shows_progress_of_rollout_run_by_another_process(
    workflow: Workflow, directory: Directory
) -> None:
    with Journal(directory) as journal:
        with directory.lock():
            run = journal.begin("Rollout to 3 nodes", {})
            journal.add_entries(run, "stage", ProgressState.RUNNING, ["node1"])
            moved = asyncio.Event()
            workflow.subscribe(lambda state: moved.set() if state.progress is not None else None)
            following = asyncio.create_task(workflow.ring.follow())
            await moved.wait()
            shown = workflow.state.progress
            assert (shown.in_this_process, shown.running, shown.title) == (False, True, "Rollout to 3 nodes")
            assert shown.cells["stage"]["node1"].state is ProgressState.RUNNING
            journal.add_entries(run, "stage", ProgressState.DONE, ["node1"])
            journal.end(run, RunState.DONE)
        await following
    ended = workflow.state.progress
    assert not ended.running
    assert ended.cells["stage"]["node1"].state is ProgressState.DONE


@pytest.fixture
def _offered_packages(machines: dict[str, Machine]) -> None:
    """Let each dry run of the package manager succeed."""
    for machine in machines.values():
        machine.install("apt-get", "exit 0")


@pytest.mark.usefixtures("_offered_packages")
async def test_source_install_runs_with_all_nodes_locked_and_its_result_is_verified(
    directory: Directory, machines: dict[str, Machine]
) -> None:
    locked: list[str] = []

    async def build(
        cluster: object, shells: object, facts_by_node: Mapping[str, NodeFacts], *_: object, **__: object
    ) -> None:
        locked.extend(name for name in facts_by_node if (machines[name].root / "run/corotui/lock").exists())

    gather = gatherer(lambda name: facts(name, corosync="3.1.7" if name == "node2" or locked else ""))
    workflow = opened(directory, machines, gather_facts=gather, install_from_source=build)
    workflow.edit.set_install(Install(InstallMethod.SOURCE))
    await workflow.nodes.discover()
    await installed_packages(workflow)
    assert locked == list(NAMES)
    assert step_states(workflow.state)[Step.SOFTWARE] is StepState.DONE


@pytest.mark.usefixtures("_offered_packages")
@pytest.mark.parametrize(("is_built", "activity"), [(False, "building"), (True, "installing")])
async def test_source_install_shows_building_only_without_an_earlier_build(
    directory: Directory, machines: dict[str, Machine], is_built: bool, activity: str
) -> None:
    shown: list[str] = []

    async def build(*_: object, **__: object) -> None:
        shown.append(workflow.state.busy.split()[0])

    install = Install(InstallMethod.SOURCE)
    if is_built:
        for key in job_keys(releases_to_build(install), platform_of(facts("node1")), "deb"):
            package = Package("corosync", "x", "1", key, "x.deb", hashlib.sha256(b"x").hexdigest(), 1, key)
            package_store_of(directory).save(key, [(package, b"x")])
    gather = gatherer(lambda name: facts(name, corosync="3.1.10" if shown else ""))
    workflow = opened(directory, machines, gather_facts=gather, install_from_source=build)
    workflow.edit.set_install(install)
    await workflow.nodes.discover()
    await installed_packages(workflow)
    assert shown == [activity]


@pytest.mark.usefixtures("_offered_packages")
async def test_requested_pacemaker_is_planned_for_installation_if_missing(workflow: Workflow) -> None:
    workflow.edit.set_install(Install(pacemaker=True))
    assert (await planned_setup(workflow)).installs == {"Pacemaker": NAMES}
    workflow.go_to(Step.SOFTWARE)
    assert step_states(workflow.state)[Step.SOFTWARE] is StepState.TODO
    assert main_action(workflow.state).label == "Install Pacemaker on 3 nodes"


@pytest.mark.usefixtures("_offered_packages")
async def test_stop_request_cancels_build(directory: Directory, machines: dict[str, Machine]) -> None:
    cleaned: list[bool] = []

    async def build(*_: object, **__: object) -> None:
        stopped.stop()
        try:
            await asyncio.Event().wait()
        finally:
            cleaned.append(True)

    stopped = opened(
        directory, machines, gather_facts=gatherer(lambda name: facts(name, corosync="")), install_from_source=build
    )
    stopped.edit.set_install(Install(InstallMethod.SOURCE))
    await stopped.nodes.discover()
    with pytest.raises(WorkError):
        await installed_packages(stopped)
    assert cleaned == [True]
    assert "stopped" in stopped.state.error
    assert stopped.state.busy == ""


async def test_no_fixes_run_if_corosync_cannot_be_installed(directory: Directory, machines: dict[str, Machine]) -> None:
    """Otherwise the refusal would claim that nothing was changed after a fix had already run."""

    def masked(name: str) -> NodeFacts:
        known = facts(name, corosync="" if name == "node3" else "3.1.7")
        service = replace(known.corosync.service, load="masked" if name == "node1" else "loaded")
        return replace(known, corosync=replace(known.corosync, service=service))

    workflow = opened(directory, machines, gather_facts=gatherer(masked))
    workflow.edit.set_install(Install(InstallMethod.PRESENT))
    preview = await planned_setup(workflow)
    assert next(command for _, command in preview.commands) == "systemctl unmask corosync.service"
    with pytest.raises(RefusedError, match="node3") as caught:
        await workflow.fixes.execute(with_flags(preview))
    assert 'set method = "package"' in caught.value.next_step
    assert not any("unmask" in command for command in machines["node1"].commands)


@pytest.mark.usefixtures("configured")
async def test_locked_directory_error_is_shown_in_state(workflow: Workflow, directory: Directory) -> None:
    with directory.lock(), pytest.raises(LockedError) as caught:
        await applied(workflow)
    assert workflow.state.error == str(caught.value)
    assert workflow.state.busy == ""


@pytest.mark.usefixtures("configured")
async def test_fix_runs_both_shell_command_remedies_and_rollout_remedies(
    workflow: Workflow, machines: dict[str, Machine]
) -> None:
    by_command = finding("host-firewall", "node2", commands=("echo fixed >> $ROOT/fixed",))
    by_rollout = replace(finding("conf-differs"), remedies=(Remedy("roll out", action=RollOut()),))
    await fixed(workflow, [by_rollout, by_command, by_rollout])
    assert (machines["node2"].root / "fixed").read_text() == "fixed\n"
    assert workflow.state.outcome.healthy


async def test_doctor_and_remedies_use_current_conf_from_directory(
    workflow: Workflow, directory: Directory, machines: dict[str, Machine]
) -> None:
    """Another corotui process has rolled out a new file since this workflow was opened."""
    examined: list[bytes | None] = []

    async def examine(*_: object, conf: bytes | None, **__: object) -> Examination:
        examined.append(conf)
        return Examination((), ())

    await workflow.nodes.discover()
    workflow.edit.save_conf(b"totem {\n}\n")
    directory.write_conf(newer := b"totem {\n    token: 5000\n}\n")
    copy = Remedy("copy the cluster directory's corosync.conf to node2", "node2", action=CopyConf(None))
    await fixed(workflow, [replace(finding("conf-differs", "node2"), remedies=(copy,))])
    assert (machines["node2"].etc / "corosync.conf").read_bytes() == newer
    use(examine=examine)
    await workflow.doctor.diagnose()
    assert examined == [newer]


async def test_failed_fix_lists_nodes_that_were_skipped(workflow: Workflow) -> None:
    restarts = [Remedy(f"restart {name}", name, ("false",), risk=Risk.NODE) for name in NAMES]
    with pytest.raises(WorkError) as raised:
        await fixed(workflow, [replace(finding("already-running"), node=None, remedies=tuple(restarts))])
    assert workflow.state.error.startswith("node1: ")
    assert [result.node for result in raised.value.results if result.skipped] == ["node2", "node3"]
    assert all(name in workflow.state.error for name in NAMES)


async def test_nodes_stay_locked_across_all_remedies(workflow: Workflow, machines: dict[str, Machine]) -> None:
    check_lock = "flock -n /run/corotui/lock true || echo held >> $ROOT/held"
    await fixed(
        workflow, [finding(f"fault-{number}", "node2", commands=(f"{check_lock}; : {number}",)) for number in range(3)]
    )
    assert (machines["node2"].root / "held").read_text() == "held\n" * 3
    assert not (machines["node1"].root / "run/corotui/lock").exists(), "no remedy targets this node"


async def test_encryption_key_in_corosync_conf_is_stored_only_in_private_files(
    workflow: Workflow, directory: Directory
) -> None:
    key = Secret("inline key", secrets.token_urlsafe(150).encode())
    await workflow.nodes.discover()
    conf = workflow.edit.propose_conf()
    workflow.edit.save_conf(conf.replace(b"totem {", b"totem {\n    key: " + key.value, 1))
    for token in (b"4000", b"5000"):
        await applied(workflow)
        workflow.edit.save_conf(workflow.state.conf.replace(b"totem {", b"totem {\n    token: " + token, 1))
    assert workflow.edit.undo_conf()
    assert workflow.state.outcome.healthy
    files = [path for path in directory.path.rglob("*") if path.is_file() and search(path.read_bytes(), [key], "")]
    assert {str(path.parent.relative_to(directory.path)) for path in files} == {
        ".",
        ".corotui/edits",
        ".corotui/generations",
    }
    assert {path.stat().st_mode & 0o077 for path in files} == {0}


def give_different_keys(machines: dict[str, Machine]) -> None:
    for name, machine in machines.items():
        (machine.etc / "authkey").write_bytes(name[-1:].encode() * 256)
        (machine.etc / "authkey").chmod(0o400)


async def test_yes_flag_does_not_authorize_replacing_authkeys(workflow: Workflow, machines: dict[str, Machine]) -> None:
    give_different_keys(machines)
    with pytest.raises(RefusedError) as caught:
        await rolled_out(workflow)
    assert "--key-from node1" in caught.value.next_step
    assert caught.value.exit_code == 4
    assert len(on_machines(machines, "authkey")) == 3


async def test_chosen_authkey_is_distributed_and_choice_applies_to_one_rollout_only(
    workflow: Workflow, machines: dict[str, Machine]
) -> None:
    give_different_keys(machines)
    workflow.edit.set_plan_options(PlanOptions(KeyChoice("node2")))
    outcome = await rolled_out(workflow)
    assert outcome.healthy
    assert on_machines(machines, "authkey") == {b"2" * 256}
    assert workflow.state.plan_options.key == KeyChoice(), "the choice applies to one rollout only"


async def test_plan_approval_becomes_invalid_if_an_authkey_changes(
    workflow: Workflow, machines: dict[str, Machine]
) -> None:
    give_different_keys(machines)
    preview = await planned_setup(workflow)
    (machines["node3"].etc / "authkey").unlink()
    (machines["node3"].etc / "authkey").write_bytes(b"2" * 256)
    (machines["node3"].etc / "authkey").chmod(0o400)  # most nodes now have node2's key
    with pytest.raises(PlanChangedError, check=lambda error: "the authkey" in error.parts):
        await workflow.fixes.execute(approve(preview, Overrides.of(preview.failed_checks)))
    assert on_machines(machines, "authkey") == {b"1" * 256, b"2" * 256}


def test_unknown_authkey_source_is_rejected(workflow: Workflow) -> None:
    with pytest.raises(UsageError, match="node9"):
        workflow.edit.set_plan_options(PlanOptions(KeyChoice("node9")))


PACKAGE = Install()
NODES = tuple(NodeSpec(name, number, (f"10.0.0.{number}",)) for number, name in enumerate("ab", 1))


def installed(**versions: str) -> dict[str, NodeFacts]:
    return {
        name: NodeFacts(node=name, taken_at=0.0, corosync=Corosync(version=text)) for name, text in versions.items()
    }


def source(version: str = "") -> Install:
    return Install(method=InstallMethod.SOURCE, version=version)


@pytest.mark.parametrize(
    ("versions", "install", "release"),
    [
        ({"a": "3.1.7", "b": "2.4.6"}, PACKAGE, Version(2, 4, 6)),
        ({"a": "3.1.10", "b": "3.1.7", "c": "what"}, PACKAGE, Version(3, 1, 7)),
        ({}, PACKAGE, DEFAULT_RELEASE),
        ({}, source("1.4.2"), Version(1, 4, 2)),
        ({"a": "3.1.7", "b": ""}, source("2.4.6"), Version(2, 4, 6)),
    ],
)
def test_target_release_is_the_oldest_installed_or_planned_version(
    versions: Mapping[str, str], install: Install, release: Version
) -> None:
    assert release_for(installed(**versions), install) == release


@pytest.mark.parametrize("order", ["ab", "ba"])
def test_findings_use_oldest_release_regardless_of_node_order(order: str) -> None:
    versions = {"a": "3.1.7", "b": "2.4.6"}
    known = installed(**{name: versions[name] for name in order})
    conf = generate_conf(ClusterSpec("db", NODES)).replace(
        b"transport: knet", b"transport: knet\n    ip_version: ipv4-6"
    )
    refused = [found.code for found in conf_findings(conf, known, PACKAGE) if found.severity is Severity.ERROR]
    assert refused == ["conf-transport", "conf-choice"], "corosync 2.4.6 has neither knet nor this ip_version"


async def test_failed_query_after_a_change_does_not_claim_that_nothing_was_changed(
    workflow: Workflow, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail() -> None:
        raise ExceptionGroup("", [NodeUnreachableError("No route.", node=name, stage="run") for name in NAMES[:2]])

    events: list[Event] = []
    workflow.subscribe(lambda _: None, events.append)
    monkeypatch.setattr(workflow.rollout.nodes, "refresh_facts", fail)
    await workflow.rollout.refresh_after(Outcome(RolloutStatus.DONE, ""))
    notes = [event.text for event in events if isinstance(event, Note) and "No route." in event.text]
    assert len(notes) == 2
    assert not any("Nothing was changed" in note for note in notes)


async def test_first_rollout_outlasts_the_terminal(workflow: Workflow, machines: dict[str, Machine]) -> None:
    plan = await planned_setup(workflow)
    workflow.hang_up()
    outcome = await workflow.fixes.execute(with_flags(plan), refresh=False)
    assert outcome.status is RolloutStatus.DONE


@pytest.mark.parametrize("is_setup", [True, False], ids=["apply", "console"])
async def test_take_over_stops_when_the_terminal_is_lost(
    directory: Directory, machines: dict[str, Machine], is_setup: bool
) -> None:
    def conf_of(cluster: str, prefix: str) -> bytes:
        nodes = (NodeSpec(f"{prefix}{number}", number, (f"10.77.0.{number}",)) for number in (1, 2, 3))
        return generate_conf(ClusterSpec(cluster, tuple(nodes)))

    other = conf_of("other", "web").replace(b"10.77.0.", b"10.9.9.")
    for machine in machines.values():
        (machine.etc / "corosync.conf").write_bytes(other)
        (machine.etc / "authkey").write_bytes(b"k" * 256)
        (await machine.run("systemctl start corosync")).expect()
    directory.write_conf(conf_of(directory.read_cluster().name, "node"))
    running = gatherer(lambda name: facts(name, running=1, conf=other.decode()))
    workflow = opened(directory, machines, gather_facts=running)
    await workflow.connect_all()
    changes = workflow.fixes if is_setup else workflow.rollout
    plan = await (workflow.fixes.plan_setup() if is_setup else workflow.rollout.plan())
    assert workflow.state.is_setting_up
    workflow.hang_up()
    outcome = await changes.execute(with_flags(plan, tuple(Override)), refresh=False)
    assert outcome.status is RolloutStatus.INTERRUPTED
    assert on_machines(machines) == {other}
