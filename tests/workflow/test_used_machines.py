"""The set-up tests what its later steps assume about a machine that was used before."""

from dataclasses import replace

import pytest

from corotui.cluster.gaps import FailureKind, QueryGap, ToolFailure, Topic
from corotui.cluster.model import Install
from corotui.stack.facts.model import PackageCheck, PackageUse, Service
from corotui.stack.facts.startup import parse_startup
from corotui.workflow.setup.setup_errors import setup_notes, setup_refusals
from corotui.workflow.setup.step_status import open_step_before, step_status
from corotui.workflow.state import Step, StepState
from tests.support.setup_states import KNET, conf_of, corosync, evaluated, machines
from tests.support.states import facts

DROP_IN = "/etc/systemd/system/corosync.service.d/old.conf"
DEFAULTS = "variable /etc/default/corosync"


def used(drop_ins="", startup="", **node3):
    return machines(startup=parse_startup(drop_ins, startup), **node3)


def on_all(state, **changes):
    nodes = tuple(replace(node, facts=replace(node.facts, **changes)) for node in state.nodes)
    return evaluated(replace(state, nodes=nodes))


@pytest.mark.parametrize(
    ("state", "step", "code"),
    [
        (used(f"{DROP_IN}: Restart IPAddressDeny=any"), Step.PREREQUISITES, "corosync-service-altered"),
        (used(f"{DROP_IN}: Requires=srv.mount a.service After"), Step.PREREQUISITES, "corosync-service-altered"),
        (used(f"{DROP_IN}: EnvironmentFile"), Step.PREREQUISITES, "corosync-service-altered"),
        (used("", f'{DEFAULTS} COROSYNC_OPTIONS="-c /opt/old.conf"'), Step.PREREQUISITES, "corosync-options"),
        (used("", f"{DEFAULTS} COROSYNC_OPTIONS='-p'"), Step.PREREQUISITES, "corosync-options"),
        (used("", f"{DEFAULTS} COROSYNC_TOTEM_AUTHKEY_FILE=/old/key"), Step.PREREQUISITES, "corosync-options"),
        (used("", "arguments -f -c/opt/old.conf $COROSYNC_OPTIONS"), Step.PREREQUISITES, "corosync-options"),
        (used("", "maxsessions 1"), Step.PREREQUISITES, "ssh-sessions"),
        (used("", "locked /etc/corosync/corosync.conf"), Step.PREREQUISITES, "file-unusable"),
        (used("", "wrong-type /var/lib/corosync"), Step.PREREQUISITES, "file-unusable"),
        (used("", "shadowed /usr/local/sbin/corosync /usr/sbin/corosync"), Step.SOFTWARE, "corosync-shadowed"),
        (used("", "pacemaker-remote"), Step.PREREQUISITES, "pacemaker-remote"),
        (used("", "library libknet.so.1 /usr/local/lib/libknet.so.1"), Step.SOFTWARE, "library-shadowed"),
        (
            used(package_checks=(PackageCheck(PackageUse.CLUSTER, "Pacemaker", True, removed=("old",)),)),
            Step.PREREQUISITES,
            "package-removed",
        ),
        (used("", "missing /opt/sbin/corosync"), Step.SOFTWARE, "corosync-shadowed"),
        (
            used(corosync=replace(facts("node3").corosync, service=Service("not-found"))),
            Step.SOFTWARE,
            "corosync-service-missing",
        ),
    ],
)
def test_leftover_stops_the_setup_at_its_step(state, step, code):
    stop = open_step_before(state, Step.ROLLOUT)
    assert (stop.step, [(finding.code, finding.node) for finding in stop.blockers]) == (step, [(code, "node3")])
    assert [refusal.code for refusal in setup_refusals(state)] == [code]


@pytest.mark.parametrize(
    "state",
    [
        used(f"{DROP_IN}: Restart RestartSec After LimitMEMLOCK=infinity"),
        used("/etc/systemd/system/corosync.service: Requires=network-online.target EnvironmentFile ExecStart Type"),
        used("", f'{DEFAULTS} COROSYNC_OPTIONS="-t"\n{DEFAULTS} COROSYNC_OPTIONS=""\narguments -f $COROSYNC_OPTIONS'),
        used("", f"{DEFAULTS} COROSYNC_OPTIONS=-c /etc/corosync/corosync.conf\npacemaker-masked\nmaxsessions 10"),
        used("", "library libknet.so.1 /usr/lib64/libknet.so.1\nlibrary libknet.so.1 /opt/lib/libknet.so.1"),
        used(f"{DROP_IN}: IPAddressDeny=any", corosync=corosync(KNET, running=0)),  # the doctor checks a member
    ],
)
def test_harmless_leftover_keeps_the_ticks(state):
    assert {step_status(state, step).state for step in (Step.PREREQUISITES, Step.SOFTWARE)} == {StepState.DONE}


def test_setting_of_all_nodes_passes_without_a_tick_and_is_in_the_plan():
    state = on_all(machines(), startup=parse_startup(f"{DROP_IN}: ExecStartPre", ""))
    status = step_status(state, Step.PREREQUISITES)
    assert (status.state, status.is_passable) == (StepState.NEEDS_ATTENTION, True)
    assert any(DROP_IN in note for note in setup_notes(state))


def with_pacemaker(state):
    return evaluated(replace(state, cluster=replace(state.cluster, install=Install(pacemaker=True))))


def test_masked_pacemaker_has_a_fix():
    (error,) = step_status(with_pacemaker(used("", "pacemaker-masked")), Step.PREREQUISITES).blockers
    assert (error.code, len(error.chosen_remedies)) == ("pacemaker-masked", 1)


def test_old_resources_are_found_beside_the_old_corosync_conf():
    state = with_pacemaker(used(corosync=corosync(conf_of("old", 3, 4), running=0), stored_resources=("db",)))
    assert "pacemaker-old-resources" in [refusal.code for refusal in setup_refusals(state)]


def test_libraries_are_checked_for_a_packaged_corosync_in_any_system_directory():
    packaged = replace(facts("node3").corosync, path="/usr/bin/corosync")
    state = used("", "library libknet.so.1 /usr/local/lib/libknet.so.1", corosync=packaged)
    assert [refusal.code for refusal in setup_refusals(state)] == ["library-shadowed"]


def test_software_has_no_tick_if_the_program_of_the_service_was_not_read():
    gap = QueryGap("node3", Topic.PROGRAMS, ToolFailure("systemctl", FailureKind.FAILED))
    status = step_status(used(gaps=(gap,)), Step.SOFTWARE)
    assert (status.state, status.is_passable) == (StepState.TODO, True)


@pytest.mark.parametrize(("boot_id", "copied", "is_same"), [("a", True, True), ("b", True, False), ("a", False, False)])
def test_machine_that_is_listed_twice_stops_at_the_nodes_step(boot_id, copied, is_same):
    state = on_all(machines(), boot_id="a")
    twin = replace(state.facts["node2" if copied else "node3"], node="node3", boot_id=boot_id, hostname="node3")
    state = evaluated(replace(state, nodes=(*state.nodes[:2], replace(state.nodes[2], facts=twin))))
    found = [(finding.code, finding.node) for finding in step_status(state, Step.NODES).blockers]
    assert found == ([("machine-twice", "node3")] if is_same else [])
