"""Values that are derived from the workflow state: findings, step statuses and the action of the Enter key."""

from dataclasses import replace

import pytest

from corotui.cluster.events import Connection
from corotui.cluster.finding import COROSYNC_MISSING, Severity
from corotui.cluster.model import Install, InstallMethod
from corotui.engine.approve.refusal import Override, Refusal
from corotui.monitor.model import Ring
from corotui.stack.facts.model import Cloud, NodeFacts
from corotui.workflow.changes.fix_plan import installation_plan
from corotui.workflow.setup.findings import collect_findings
from corotui.workflow.setup.next_action import NextActionKind, main_action
from corotui.workflow.setup.setup_errors import fixable_errors
from corotui.workflow.setup.step_status import step_status, step_statuses
from corotui.workflow.state import Progress, ProgressKind, StateChanges, Step, StepState, WorkflowState
from tests.support.conf_environment import CONF
from tests.support.conf_environment import facts as addressed
from tests.support.states import CLUSTER, at, facts, finding, link, plan, step_states, workflow_state


def conf_codes(known: dict[str, NodeFacts], **more: float) -> set[str]:
    return {item.code for item in collect_findings(known, Install(), CONF, **more)[Step.CONFIGURATION]}


def test_configuration_findings_use_node_facts() -> None:
    known = {
        "a": addressed("a", "10.0.0.1", {"a": ("127.0.1.1",)}),
        "b": addressed("b", "10.0.0.9", {}),
    }
    codes = conf_codes(known, latency_ms=500.0)
    assert {"conf-address-loopback", "conf-address-elsewhere", "conf-token-latency"} <= codes
    assert "conf-multicast-cloud" not in codes
    known["a"] = replace(known["a"], cloud=Cloud("ec2"))
    assert "conf-multicast-cloud" in conf_codes(known)


def test_lookalike_node_name_in_configuration_is_reported() -> None:
    known = {"a": addressed("a", "10.0.0.1", {}), "b": addressed("b", "10.0.0.9", {})}
    assert "names-alike" not in conf_codes(known)
    forged = b"nodelist {\n node {\n  name: \xd0\xb0\n  nodeid: 1\n  ring0_addr: 10.0.0.1\n }\n}\n"
    (finding,) = [
        item for item in collect_findings(known, Install(), forged)[Step.CONFIGURATION] if item.code == "names-alike"
    ]
    assert "U+0061" in finding.what
    assert "U+0430" in finding.what


def test_nodes_step_needs_attention_without_nodes() -> None:
    assert step_states(replace(workflow_state(), nodes=()))[Step.NODES] is StepState.NEEDS_ATTENTION


def test_steps_are_marked_todo_before_nodes_are_queried() -> None:
    found = step_states(workflow_state(live=False, known=False))
    assert {found[step] for step in (Step.NODES, Step.SOFTWARE, Step.RING)} == {StepState.TODO}


def test_facts_from_earlier_session_make_steps_stale() -> None:
    found = step_states(workflow_state(live=False))
    assert found[Step.NODES] is StepState.STALE
    assert found[Step.SOFTWARE] is StepState.STALE


def test_nodes_step_is_marked_failed_if_a_node_is_unreachable() -> None:
    base = workflow_state()
    nodes = (replace(base.nodes[0], connection=Connection.FAILED), *base.nodes[1:])
    status = step_statuses(replace(base, nodes=nodes))[0]
    assert status.state is StepState.FAILED
    assert "node1" in status.summary


def test_software_step_needs_attention_while_errors_exist() -> None:
    base = workflow_state()
    with_errors = replace(base, findings_by_step={Step.SOFTWARE: (finding(), finding("disk-room"))})
    assert step_states(base)[Step.SOFTWARE] is StepState.DONE
    assert step_status(with_errors, Step.SOFTWARE).state is StepState.NEEDS_ATTENTION
    assert step_status(with_errors, Step.SOFTWARE).summary == "2 errors to fix"


def test_member_count_includes_node_being_added() -> None:
    ring = Ring(healthy=False, quorate=True, expected_count=3, members=("node1", "node2", "node3", "node4"), nodes=())
    assert ring.member_count == "4 of 4"
    assert replace(ring, members=("node1",)).member_count == "1 of 3"


def test_software_step_is_todo_without_corosync_and_shows_version_otherwise() -> None:
    assert step_states(workflow_state(corosync=""))[Step.SOFTWARE] is StepState.TODO
    assert step_status(workflow_state(), Step.SOFTWARE).summary == "corosync 3.1.7"


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, StepState.TODO),
        ({"chosen_links": (link().network,)}, StepState.TODO),
        ({"conf": b"x"}, StepState.TODO),
        ({"links": (link(usable=False),)}, StepState.NEEDS_ATTENTION),
        ({"links": ()}, StepState.TODO),
    ],
)
def test_network_step_state_depends_on_links(changes: StateChanges, expected: StepState) -> None:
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
def test_rollout_step_state_depends_on_plan_and_progress(changes: StateChanges, expected: StepState) -> None:
    assert step_states(at(Step.ROLLOUT, **changes))[Step.ROLLOUT] is expected


def test_rollout_step_summary_shows_pending_plan() -> None:
    assert step_status(at(Step.ROLLOUT, plan=plan()), Step.ROLLOUT).summary == "planned"


@pytest.mark.parametrize(("healthy", "expected"), [(True, StepState.DONE), (False, StepState.NEEDS_ATTENTION)])
def test_ring_step_state_depends_on_cluster_health(healthy: bool, expected: StepState) -> None:
    assert step_states(at(Step.RING, ring=Ring(healthy, healthy, 3, (), ())))[Step.RING] is expected


def test_rollout_step_is_done_if_nodes_already_use_the_file() -> None:
    conf = b"totem {\n}\n"
    nodes = tuple(
        replace(node, facts=facts(node.name, running=1, conf=conf.decode())) for node in workflow_state().nodes
    )
    same = replace(workflow_state(), conf=conf, nodes=nodes, plan=None)
    assert step_states(same)[Step.ROLLOUT] is StepState.DONE
    other = replace(same, conf=conf + b"\n")
    assert step_states(other)[Step.ROLLOUT] is StepState.TODO


def kind(state: WorkflowState) -> tuple[NextActionKind, bool]:
    action = main_action(state)
    return action.kind, not action.reason


def test_main_action_of_nodes_step_changes_from_connect_to_next_once_nodes_are_connected() -> None:
    assert kind(workflow_state(live=False, known=False)) == (NextActionKind.DISCOVER, True)
    assert main_action(workflow_state(live=False, known=False)).label == "Connect to 3 nodes"
    assert kind(workflow_state()) == (NextActionKind.NEXT, True)


def test_connect_action_is_disabled_without_nodes() -> None:
    assert kind(replace(workflow_state(), nodes=(), cluster=replace(CLUSTER, nodes=()))) == (
        NextActionKind.DISCOVER,
        False,
    )


def test_main_action_is_disabled_while_busy() -> None:
    action = main_action(replace(workflow_state(), busy="connecting"))
    assert "connecting" in action.reason


def test_fixable_prerequisite_makes_fix_the_main_action() -> None:
    found = {Step.SOFTWARE: (finding(commands=("ufw allow 5405/udp",)),)}
    action = main_action(at(Step.SOFTWARE, findings_by_step=found))
    assert action.kind is NextActionKind.FIX
    assert action.label == "Fix 1 error on 1 node"


def test_fix_action_skips_manual_remedies_and_warnings() -> None:
    manual = finding(commands=())
    warning = replace(finding(), severity=Severity.WARNING)
    found = at(Step.SOFTWARE, findings_by_step={Step.SOFTWARE: (manual, warning)})
    assert fixable_errors(found) == ()
    assert kind(found) == (NextActionKind.CHECK_AGAIN, True)


def test_missing_corosync_makes_install_the_main_action() -> None:
    bare = replace(
        workflow_state(corosync=""), step=Step.SOFTWARE, findings_by_step={Step.SOFTWARE: (finding(COROSYNC_MISSING),)}
    )
    action = main_action(bare)
    assert (action.kind, action.reason) == (NextActionKind.INSTALL, "")
    assert action.label == "Install corosync on 3 nodes"
    assert installation_plan(bare, {}).commands == (("node2", "true"),)
    present = replace(bare, cluster=replace(CLUSTER, install=Install(InstallMethod.PRESENT)))
    assert kind(present) == (NextActionKind.INSTALL, False)
    assert kind(at(Step.SOFTWARE)) == (NextActionKind.NEXT, True)


def test_source_install_plan_lists_nodes_where_installed_corosync_will_be_replaced() -> None:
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


def test_main_action_of_network_step_selects_recommended_links() -> None:
    assert main_action(at(Step.NETWORK)).label == "Use 1 link"
    assert kind(at(Step.NETWORK, links=(link(recommended=False),))) == (NextActionKind.USE_LINKS, False)
    assert kind(at(Step.NETWORK, conf=b"x")) == (NextActionKind.NEXT, True)


def test_main_action_of_configuration_step_changes_from_save_to_next_once_conf_is_saved() -> None:
    assert kind(at(Step.CONFIGURATION)) == (NextActionKind.GO_BACK, True)
    assert kind(at(Step.CONFIGURATION, proposed_conf=b"x")) == (NextActionKind.SAVE_CONF, True)
    assert kind(at(Step.CONFIGURATION, conf=b"x")) == (NextActionKind.NEXT, True)
    broken = {Step.CONFIGURATION: (finding("conf-line"),)}
    assert kind(at(Step.CONFIGURATION, conf=b"x", findings_by_step=broken)) == (NextActionKind.NEXT, False)


def test_main_action_of_rollout_step_is_apply_unless_plan_is_empty() -> None:
    written = plan(summary=("corosync.conf is written on node1.",))
    action = main_action(at(Step.ROLLOUT, conf=b"x", plan=written))
    assert (action.kind, action.reason) == (NextActionKind.APPLY, "")
    assert kind(at(Step.ROLLOUT, conf=b"x", plan=plan(empty=True))) == (NextActionKind.NEXT, True)


def test_main_action_of_rollout_step_installs_missing_corosync_first() -> None:
    """This applies to a node that is being added to a cluster."""
    bare = replace(workflow_state(corosync=""), step=Step.ROLLOUT, conf=b"x", plan=plan())
    member = replace(bare.nodes[0], facts=facts("node1", running=1))
    action = main_action(replace(bare, nodes=(member, *bare.nodes[1:])))
    assert (action.kind, action.reason, action.label) == (NextActionKind.INSTALL, "", "Install corosync on 2 nodes")


def test_overridable_refusal_does_not_disable_rollout() -> None:
    refusal = Refusal("pacemaker", "Pacemaker runs there.", "node1", override=Override.PACEMAKER)
    restarted = plan(summary=("It is restarted.",), failed_checks=(refusal,))
    action = main_action(at(Step.ROLLOUT, conf=b"x", plan=restarted))
    assert not action.reason


@pytest.mark.parametrize("changes", [{"plan": None}, {"plan": plan(failed_checks=(Refusal("x", "no"),))}])
def test_main_action_of_rollout_step_is_disabled_without_acceptable_plan(changes: StateChanges) -> None:
    assert kind(replace(at(Step.ROLLOUT, conf=b"x"), **changes)) == (NextActionKind.APPLY, False)


def test_interrupted_rollout_makes_recover_the_main_action() -> None:
    assert kind(at(Step.ROLLOUT, conf=b"x", plan=plan(), interrupted="Rollout")) == (NextActionKind.RECOVER, True)
