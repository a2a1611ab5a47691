"""The setup tries the fix of a firewall that only probably drops the probe's packets, and calls that a test."""

from dataclasses import replace

import pytest

from corotui.conf.document import parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.setup.network.probe_report import report_probe
from corotui.setup.network.probing.observations import SendError
from corotui.stack.facts.model import Firewall
from corotui.workflow.setup.findings import evaluate_state
from corotui.workflow.setup.next_action import NextActionKind, main_action
from corotui.workflow.setup.probe_paths import paths_to_probe
from corotui.workflow.setup.setup_errors import describe_fix, fixable_errors, setup_refusals
from corotui.workflow.setup.step_status import step_status
from corotui.workflow.state import Step
from tests.support.simulated_probe import into, simulate
from tests.support.states import NAMES, checked, plan, workflow_state

CONF = generate_conf(ClusterSpec("db", tuple(NodeSpec(f"node{n}", n, (f"10.77.0.{n}",)) for n in (1, 2, 3))))


def state_with(rule, faults=None):
    """Return the Network step of three nodes that have this rule, after a probe with these faults."""
    chain = f"chain input {{\ntype filter hook input priority 0; policy accept;\n{rule}\n}}"
    firewalls = (Firewall("nftables", True, f"table inet filter {{\n{chain}\n}}"),)
    base = workflow_state()
    nodes = tuple(replace(node, facts=replace(checked(node.facts), firewalls=firewalls)) for node in base.nodes)
    state = replace(base, nodes=nodes, conf=CONF, plan=plan(), step=Step.NETWORK)
    state = replace(state, **evaluate_state(state, ()))
    if faults is None:
        return state
    seen = replace(simulate(3, faults), paths=paths_to_probe(state))
    state = replace(state, probe=report_probe(seen, parse(CONF), NAMES, state.facts))
    return replace(state, **evaluate_state(state, ()))


def test_unknown_rule_is_not_changed_without_lost_packets():
    state = state_with("ip saddr @banned drop")
    assert fixable_errors(state) == ()
    assert main_action(state).kind is not NextActionKind.FIX


@pytest.mark.parametrize(("rule", "is_certain"), [("udp dport 5405 drop", True), ("ip saddr @banned drop", False)])
def test_fix_of_an_uncertain_cause_is_a_test_and_does_not_block_the_setup(rule, is_certain):
    state = state_with(rule, into(1, 2, 3))
    found = fixable_errors(state)[0]
    assert (found.code, found.certain) == ("host-firewall", is_certain)
    assert setup_refusals(state) == ()
    assert main_action(state).kind is NextActionKind.FIX
    assert main_action(state).label.startswith("Fix") is is_certain
    assert ("Fix:" in describe_fix(found)) is is_certain


def test_icmp_error_without_a_rule_does_not_prove_a_firewall():
    faults = [replace(fault, error=SendError.REFUSED) for fault in into(2)]
    [found] = step_status(state_with("", faults), Step.NETWORK).blockers
    assert (found.code, found.certain) == ("host-firewall", False)
