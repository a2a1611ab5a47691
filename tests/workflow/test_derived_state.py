"""What is judged from the state alone: findings, the status of steps, what Enter does, the table of a rollout."""

from __future__ import annotations

from dataclasses import replace

import pytest

from corotui.cluster.events import Connection
from corotui.cluster.finding import COROSYNC_MISSING, Severity
from corotui.cluster.model import Install, InstallMethod
from corotui.facts.model import Cloud, NodeFacts
from corotui.ring.model import Ring
from corotui.rollout.overrides import Override, Refusal
from corotui.workflow.findings import collect_findings
from corotui.workflow.fix_plan import installation_plan
from corotui.workflow.next_action import ActionKind, main_action
from corotui.workflow.setup_errors import fixable_errors
from corotui.workflow.state import Progress, ProgressKind, StateChanges, Step, StepState, WorkflowState
from corotui.workflow.step_status import step_statuses
from tests.support.conf_environment import CONF
from tests.support.conf_environment import facts as addressed
from tests.support.states import CLUSTER, at, facts, finding, link, plan, step_states, workflow_state


def conf_codes(known: dict[str, NodeFacts], **more: float) -> set[str]:
    return {one.code for one in collect_findings(known, Install(), CONF, **more)[Step.CONFIGURATION]}


def test_where_the_nodes_are_counts_for_the_file() -> None:
    known = {
        "a": addressed("a", "10.0.0.1", {"a": ("127.0.1.1",)}),
        "b": addressed("b", "10.0.0.9", {}),
    }
    codes = conf_codes(known, latency_ms=500.0)
    assert {"conf-address-loopback", "conf-address-elsewhere", "conf-token-latency"} <= codes
    assert "conf-multicast-cloud" not in codes
    known["a"] = replace(known["a"], cloud=Cloud("ec2"))
    assert "conf-multicast-cloud" in conf_codes(known)


def test_a_name_in_the_file_that_passes_for_a_node() -> None:
    known = {"a": addressed("a", "10.0.0.1", {}), "b": addressed("b", "10.0.0.9", {})}
    assert "names-alike" not in conf_codes(known)
    forged = b"nodelist {\n node {\n  name: \xd0\xb0\n  nodeid: 1\n  ring0_addr: 10.0.0.1\n }\n}\n"
    (finding,) = [
        one for one in collect_findings(known, Install(), forged)[Step.CONFIGURATION] if one.code == "names-alike"
    ]
    assert "a (with U+0061), \u0430 (with U+0430)" in finding.what


def test_a_directory_without_nodes_needs_some() -> None:
    assert step_states(replace(workflow_state(), nodes=()))[Step.NODES] is StepState.NEEDS_ATTENTION


def test_before_the_first_look_all_is_to_do() -> None:
    found = step_states(workflow_state(live=False, known=False))
    assert {found[step] for step in (Step.NODES, Step.SOFTWARE, Step.RING)} == {StepState.TODO}


def test_facts_of_an_earlier_session_are_stale() -> None:
    found = step_states(workflow_state(live=False))
    assert found[Step.NODES] is StepState.STALE
    assert found[Step.SOFTWARE] is StepState.STALE


def test_a_node_without_an_answer() -> None:
    base = workflow_state()
    nodes = (replace(base.nodes[0], connection=Connection.FAILED), *base.nodes[1:])
    status = step_statuses(replace(base, nodes=nodes))[0]
    assert status.state is StepState.FAILED
    assert "node1" in status.summary


def test_prerequisites_need_the_operator_while_there_are_errors() -> None:
    base = workflow_state()
    with_errors = replace(base, findings_by_step={Step.SOFTWARE: (finding(), finding("disk-room"))})
    assert step_states(base)[Step.SOFTWARE] is StepState.DONE
    assert step_statuses(with_errors)[1].state is StepState.NEEDS_ATTENTION
    assert step_statuses(with_errors)[1].summary == "2 errors to fix"


def test_a_node_that_is_only_being_added_is_one_of_the_nodes() -> None:
    ring = Ring(healthy=False, quorate=True, expected_count=3, members=("node1", "node2", "node3", "node4"), nodes=())
    assert ring.member_count == "4 of 4"
    assert replace(ring, members=("node1",)).member_count == "1 of 3"


def test_install() -> None:
    assert step_states(workflow_state(corosync=""))[Step.SOFTWARE] is StepState.TODO
    assert step_statuses(workflow_state())[1].summary == "corosync 3.1.7"


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, StepState.TODO),
        ({"chosen_links": (link().network,)}, StepState.DONE),
        ({"conf": b"x"}, StepState.DONE),
        ({"links": (link(usable=False),)}, StepState.NEEDS_ATTENTION),
        ({"links": ()}, StepState.TODO),
    ],
)
def test_network(changes: StateChanges, expected: StepState) -> None:
    assert step_states(replace(workflow_state(), **changes))[Step.NETWORK] is expected


RUNNING = Progress(ProgressKind.ROLLOUT, "Rollout", ("stage", "commit"), ("node1",), running=True)


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, StepState.TODO),
        ({"plan": plan()}, StepState.TODO),
        ({"plan": plan(failed_checks=(Refusal("x", "No."),))}, StepState.NEEDS_ATTENTION),
        ({"plan": plan(empty=True)}, StepState.DONE),
        ({"interrupted": "Rollout"}, StepState.NEEDS_ATTENTION),
        ({"progress": RUNNING}, StepState.BUSY),
        ({"progress": RUNNING.ended("no ring")}, StepState.FAILED),
        ({"progress": replace(RUNNING, kind=ProgressKind.FIX)}, StepState.TODO),
    ],
)
def test_rollout(changes: StateChanges, expected: StepState) -> None:
    assert step_states(at(Step.ROLLOUT, **changes))[Step.ROLLOUT] is expected


def test_a_plan_is_called_one() -> None:
    assert step_statuses(at(Step.ROLLOUT, plan=plan()))[4].summary == "planned"


@pytest.mark.parametrize(("healthy", "expected"), [(True, StepState.DONE), (False, StepState.NEEDS_ATTENTION)])
def test_ring(healthy: bool, expected: StepState) -> None:
    assert step_states(at(Step.RING, ring=Ring(healthy, healthy, 3, (), ())))[Step.RING] is expected


def test_what_the_nodes_run_already_counts_without_a_plan() -> None:
    conf = b"totem {\n}\n"
    nodes = tuple(
        replace(node, facts=facts(node.name, running=1, conf=conf.decode())) for node in workflow_state().nodes
    )
    same = replace(workflow_state(), conf=conf, nodes=nodes, plan=None)
    assert step_states(same)[Step.ROLLOUT] is StepState.DONE
    other = replace(same, conf=conf + b"\n")
    assert step_states(other)[Step.ROLLOUT] is StepState.TODO


def kind(state: WorkflowState) -> tuple[ActionKind, bool]:
    action = main_action(state)
    return action.kind, not action.reason


def test_nodes_are_looked_at_and_then_left() -> None:
    assert kind(workflow_state(live=False, known=False)) == (ActionKind.DISCOVER, True)
    assert main_action(workflow_state(live=False, known=False)).label == "Connect to 3 nodes"
    assert kind(workflow_state()) == (ActionKind.NEXT, True)


def test_without_nodes_there_is_nothing_to_do() -> None:
    assert kind(replace(workflow_state(), nodes=(), cluster=replace(CLUSTER, nodes=()))) == (ActionKind.DISCOVER, False)


def test_while_work_is_under_way_enter_waits() -> None:
    action = main_action(replace(workflow_state(), busy="connecting"))
    assert "connecting" in action.reason


def test_fixable_prerequisite_makes_fix_the_main_action() -> None:
    found = {Step.SOFTWARE: (finding(commands=("ufw allow 5405/udp",)),)}
    action = main_action(at(Step.SOFTWARE, findings_by_step=found))
    assert action.kind is ActionKind.FIX
    assert action.label == "Fix 1 error on 1 node"


def test_what_has_no_command_and_what_is_a_warning_are_not_fixed_by_enter() -> None:
    by_hand = finding(commands=())
    warning = replace(finding(), severity=Severity.WARNING)
    found = at(Step.SOFTWARE, findings_by_step={Step.SOFTWARE: (by_hand, warning)})
    assert fixable_errors(found) == ()
    assert kind(found) == (ActionKind.NEXT, True)


def test_install_is_asked_for_where_corosync_is_missing() -> None:
    bare = replace(
        workflow_state(corosync=""), step=Step.SOFTWARE, findings_by_step={Step.SOFTWARE: (finding(COROSYNC_MISSING),)}
    )
    action = main_action(bare)
    assert (action.kind, action.reason) == (ActionKind.INSTALL, "")
    assert action.label == "Install corosync on 3 nodes"
    assert installation_plan(bare, {}).commands == (("node2", "true"),)
    present = replace(bare, cluster=replace(CLUSTER, install=Install(InstallMethod.PRESENT)))
    assert kind(present) == (ActionKind.INSTALL, False)
    assert kind(at(Step.SOFTWARE)) == (ActionKind.NEXT, True)


def test_a_build_that_replaces_a_stopped_corosync_is_said() -> None:
    nodes = [
        replace(node, facts=facts(node.name, corosync=version, running=running))
        for node, version, running in zip(workflow_state().nodes, ("", "3.1.7", "3.1.7"), (0, 0, 1), strict=True)
    ]
    mixed = replace(at(Step.SOFTWARE), nodes=tuple(nodes))
    (sentence,) = installation_plan(mixed, {}).summary
    assert "node1" in sentence
    built = replace(mixed, cluster=replace(CLUSTER, install=Install(InstallMethod.SOURCE)))
    _, replacement = installation_plan(built, {}).summary
    assert ("node2" in replacement, "node3" in replacement) == (True, False)


def test_network_takes_the_recommended_links() -> None:
    assert main_action(at(Step.NETWORK)).label == "Use 10.77.0.0/24"
    assert kind(at(Step.NETWORK, links=(link(recommended=False),))) == (ActionKind.USE_LINKS, False)
    assert kind(at(Step.NETWORK, conf=b"x")) == (ActionKind.NEXT, True)


def test_configuration_saves_the_proposal_and_goes_on() -> None:
    assert kind(at(Step.CONFIGURATION)) == (ActionKind.SAVE_CONF, False)
    assert kind(at(Step.CONFIGURATION, proposed_conf=b"x")) == (ActionKind.SAVE_CONF, True)
    assert kind(at(Step.CONFIGURATION, conf=b"x")) == (ActionKind.NEXT, True)
    broken = {Step.CONFIGURATION: (finding("conf-line"),)}
    assert kind(at(Step.CONFIGURATION, conf=b"x", findings_by_step=broken)) == (ActionKind.NEXT, False)


def test_rollout_asks_with_the_plans_words() -> None:
    written = plan(summary=("corosync.conf is written on node1.",))
    action = main_action(at(Step.ROLLOUT, conf=b"x", plan=written))
    assert (action.kind, action.reason) == (ActionKind.APPLY, "")
    assert kind(at(Step.ROLLOUT, conf=b"x", plan=plan(empty=True))) == (ActionKind.NEXT, True)


def test_rollout_installs_corosync_first_where_it_is_missing() -> None:
    """As on a node that joins a ring: the plan says that it is installed."""
    bare = replace(workflow_state(corosync=""), step=Step.ROLLOUT, conf=b"x", plan=plan())
    action = main_action(bare)
    assert (action.kind, action.reason, action.label) == (ActionKind.INSTALL, "", "Install corosync on 3 nodes")


def test_overridable_refusal_does_not_disable_rollout() -> None:
    refusal = Refusal("pacemaker", "Pacemaker runs there.", "node1", override=Override.PACEMAKER)
    restarted = plan(summary=("It is restarted.",), failed_checks=(refusal,))
    action = main_action(at(Step.ROLLOUT, conf=b"x", plan=restarted))
    assert not action.reason


@pytest.mark.parametrize("changes", [{"plan": None}, {"plan": plan(failed_checks=(Refusal("x", "no"),))}])
def test_rollout_is_refused(changes: StateChanges) -> None:
    assert kind(replace(at(Step.ROLLOUT, conf=b"x"), **changes)) == (ActionKind.APPLY, False)


def test_what_was_cut_off_comes_first() -> None:
    assert kind(at(Step.ROLLOUT, conf=b"x", plan=plan(), interrupted="Rollout")) == (ActionKind.RECOVER, True)
