"""A node that joins a running cluster passes the same steps as the first nodes."""

from dataclasses import replace

import pytest

from corotui.setup.network.probing.observe import settings
from corotui.stack.facts.model import Firewall, PackageCheck, PackageUse, PortUse
from corotui.workflow.setup.next_action import NextActionKind
from corotui.workflow.setup.probe_paths import paths_to_probe
from corotui.workflow.setup.setup_errors import fixable_errors, setup_notes, setup_refusals
from corotui.workflow.setup.step_status import needs_probe, open_step_before, step_status
from corotui.workflow.state import MemberEdit, Step, StepState
from tests.support.setup_states import KNET, UDPU, conf_of, corosync, enter, evaluated, machines, probed
from tests.support.simulated_probe import SimulatedFault, into, out_of
from tests.support.states import NAMES

LISTENING = (PortUse("udp", "*", 5405, "corosync"),)


def growing(conf=KNET, members=None, **node3):
    """Return the state in which node1 and node2 run the cluster, and corosync.conf also lists node3."""
    state = machines(conf, **node3)
    running = {"corosync": corosync(conf_of("db", 1, 2)), "ports": LISTENING, **(members or {})}
    nodes = [replace(node, facts=replace(node.facts, **running)) for node in state.nodes[:2]]
    return evaluated(replace(state, nodes=(*nodes, state.nodes[2])))


def firewall(*rules):
    chain = "\n".join(("chain input {", "type filter hook input priority 0; policy drop;", *rules, "}"))
    return {"firewalls": (Firewall("nftables", True, f"table inet filter {{\n{chain}\n}}"),)}


def blockers(state, step=Step.NETWORK):
    return {(finding.code, finding.node) for finding in step_status(state, step).blockers}


@pytest.mark.parametrize(
    ("node3", "is_new"),
    [
        ({}, True),
        ({"corosync": corosync(conf_of("other", 3, 4), running=0)}, True),
        ({"corosync": corosync(KNET, running=0)}, True),  # removed earlier, so the members do not list it
        ({"corosync": corosync(KNET)}, False),
    ],
)
def test_node_is_new_unless_it_runs_the_cluster(node3, is_new):
    assert growing(**node3).new_nodes == (("node3",) if is_new else ())


def test_stopped_member_is_not_new():
    assert growing(members={"corosync": corosync(KNET)}, corosync=corosync(KNET, running=0)).new_nodes == ()


def test_proposed_copy_of_a_member_is_new_although_it_runs():
    state = growing(corosync=corosync(conf_of("db", 1, 2)), hostname="node2")
    state = evaluated(replace(state, member_edit=MemberEdit("Addition", b"", KNET, (b"", None), added=("node3",))))
    assert state.new_nodes == ("node3",)
    assert blockers(state, Step.NODES) == {("name-of-other-node", "node3"), ("cloned-node", "node3")}


def test_running_clone_with_a_name_of_its_own_is_refused():
    state = growing(corosync=corosync(conf_of("db", 1, 2)))
    assert [refusal.code for refusal in setup_refusals(state)] == ["cloned-node"]


def test_member_that_has_lost_its_address_is_no_clone():
    moved = KNET.replace(b"10.77.0.3", b"10.77.0.99")
    assert not blockers(growing(moved, members={"corosync": corosync(moved)}, corosync=corosync(moved)), Step.NODES)


def test_rollout_waits_for_the_probe_of_a_new_node():
    state = growing()
    assert needs_probe(state)
    assert open_step_before(state, Step.ROLLOUT).step is Step.NETWORK
    assert enter(state, Step.ROLLOUT) is NextActionKind.GO_BACK


@pytest.mark.parametrize("conf", [KNET, UDPU])
def test_members_send_to_the_real_port_and_get_no_packet_on_theirs(conf):
    paths = paths_to_probe(growing(conf))
    peers = {name: [line.split()[3:5] for line in settings(name, paths, "n", None) if "peer" in line] for name in NAMES}
    assert ["10.77.0.3", "5405"] in peers["node1"]
    assert peers["node3"] == [["10.77.0.1", "5406"], ["10.77.0.2", "5406"]]


def test_no_packet_goes_to_an_address_that_the_new_node_lacks():
    paths = paths_to_probe(growing(KNET.replace(b"10.77.0.3", b"10.77.0.99")))
    assert not any("10.77.0.99" in line for line in settings("node1", paths, "n", None))


def test_passed_probe_lets_the_rollout_begin_and_the_plan_lists_the_untested_direction():
    state = probed(growing())
    assert enter(state, Step.ROLLOUT) is NextActionKind.APPLY
    assert step_status(state, Step.NETWORK).state is StepState.TODO
    assert setup_refusals(state) == ()
    (note,) = setup_notes(state)
    assert "from node3 to UDP 5405 on the members" in note


@pytest.mark.parametrize("fault", [into(3), out_of(3), [*into(3), *out_of(3)], into(1, 2, 3)])
def test_blocked_new_node_stops_at_the_network_step(fault):
    state = probed(growing(), fault)
    assert blockers(state) == {("udp-blocked", "node3")}
    assert open_step_before(state, Step.ROLLOUT).step is Step.NETWORK
    assert [refusal.code for refusal in setup_refusals(state)] == ["udp-blocked"]


def test_members_that_allow_only_the_real_port_do_not_block():
    assert not blockers(probed(growing(UDPU), into(1, 2)))


def test_members_that_trust_only_each_other_on_other_ports_do_not_block():
    rules = firewall("ip saddr { 10.77.0.1, 10.77.0.2 } accept", "udp dport 5405 accept")
    state = probed(growing(UDPU, rules), [SimulatedFault(frozenset({3}), drops=1.0)])
    assert not blockers(state)


def test_members_firewall_without_the_new_address_blocks_and_has_a_fix():
    rules = firewall("ip saddr { 10.77.0.1, 10.77.0.2 } udp dport 5405 accept", "udp dport 5406 accept")
    state = probed(growing(UDPU, rules))
    assert blockers(state) == {("host-firewall", "node1"), ("host-firewall", "node2")}
    assert len(fixable_errors(state)) == 2


def test_plan_lists_untested_prerequisites_and_ignored_errors():
    state = replace(probed(growing(clock=None), into(3)), ignored_codes=frozenset({"udp-blocked"}))
    ignored, untested, _ = setup_notes(state)
    assert ignored.startswith("Ignored in the Network step: node3 receives no packets")
    assert untested == "These prerequisites were not tested: clock."


def offering(**versions):
    return (PackageCheck(PackageUse.CLUSTER, "corosync", True, **versions),)


@pytest.mark.parametrize(("installed", "is_refused"), [("1.4.2", True), ("3.1.7", False)])
def test_package_of_another_major_version_is_refused_before_the_installation(installed, is_refused):
    bare = replace(corosync(KNET, running=0), version="", conf=None, conf_file=None)
    members = {"corosync": replace(corosync(conf_of("db", 1, 2)), version=installed)}
    state = growing(members=members, corosync=bare, package_checks=offering(corosync_version="3.1.9-2+deb13u1"))
    assert ("corosync-package-differs" in [refusal.code for refusal in setup_refusals(state)]) is is_refused
    assert (enter(state, Step.SOFTWARE) is NextActionKind.INSTALL) is not is_refused


@pytest.mark.parametrize(("offered", "is_refused"), [("2.1.5-1", True), ("3.0.0-2", False)])
def test_older_pacemaker_than_the_members_is_refused(offered, is_refused):
    members = {"pacemaker_running": True, "packages": {"pacemaker": "3.0.0-2"}}
    state = growing(members=members, package_checks=offering(pacemaker_version=offered))
    assert ("pacemaker-releases-differ" in [refusal.code for refusal in setup_refusals(state)]) is is_refused
