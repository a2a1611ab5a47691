"""A setup step passes only when it is verified, for the Enter key and for `apply` alike."""

import hashlib
from dataclasses import replace
from ipaddress import ip_address

import pytest

from corotui.cluster.events import Connection
from corotui.cluster.model import Install, InstallMethod, Ssh
from corotui.directory.directory import Directory
from corotui.engine.approve.approval import approve
from corotui.engine.approve.refusal import Override
from corotui.engine.requests import ConfRequest
from corotui.errors import RefusedError
from corotui.monitor.changes.outside import Baseline, Nodelist, find_outside_changes
from corotui.setup.network.probing.observations import EndState
from corotui.setup.prerequisites.table import PREREQUISITES
from corotui.stack.facts.model import Address, Corosync, Disk, Firewall, Interface, PortUse, Service
from corotui.views.layout import RenderContext, plain_text
from corotui.views.prerequisites import check_result, render_checks
from corotui.workflow.setup.next_action import NextActionKind
from corotui.workflow.setup.probe_paths import paths_to_probe
from corotui.workflow.setup.setup_errors import fixable_errors, setup_notes, setup_refusals
from corotui.workflow.setup.step_status import needs_probe, open_step_before, step_status
from corotui.workflow.state import Step, StepState
from tests.support.open_workflow import opened
from tests.support.setup_states import KNET, UDPU, conf_of, corosync, enter, evaluated, machines, probed
from tests.support.simulated_probe import into, simulate
from tests.support.states import NAMES, NODES, NOW, plan

OTHER = conf_of("one", 3, 4).replace(b"config_version: 1", b"config_version: 7")
CHAIN = "chain input {\ntype filter hook input priority 0; policy drop;\nct state established accept\n}"
STATEFUL = Firewall("nftables", True, f"table inet filter {{\n{CHAIN}\n}}")


def test_sound_machines_reach_the_rollout_only_after_the_probe():
    state = machines()
    assert needs_probe(state)
    assert open_step_before(state, Step.ROLLOUT).step is Step.NETWORK
    state = probed(state)
    assert step_status(state, Step.NETWORK).state is StepState.DONE
    assert enter(state, Step.ROLLOUT) is NextActionKind.APPLY
    assert setup_refusals(state) == setup_notes(state) == ()


@pytest.mark.parametrize(
    ("state", "step", "code"),
    [
        (machines(root=False), Step.NODES, "not-root"),
        (machines(disks=(Disk("/var/log", 0, 1 << 30),)), Step.PREREQUISITES, "disk-room"),
        (machines(ports=(PortUse("udp", "*", 5405, "nc"),)), Step.PREREQUISITES, "port-in-use"),
        (probed(machines(), into(2)), Step.NETWORK, "udp-blocked"),
    ],
)
def test_error_without_a_fix_stops_enter_and_refuses_apply(state, step, code):
    status = open_step_before(state, Step.ROLLOUT)
    assert (status.step, [finding.code for finding in status.blockers]) == (step, [code])
    assert enter(state, step) is NextActionKind.CHECK_AGAIN
    assert enter(state, Step.ROLLOUT) is NextActionKind.GO_BACK
    assert [refusal.code for refusal in setup_refusals(state)] == [code]


def test_enter_offers_sudo_if_the_login_is_not_root():
    state = machines(root=False)
    nodes = tuple(replace(node, ssh=Ssh(user="ec2-user")) for node in state.cluster.nodes)
    assert enter(replace(state, cluster=replace(state.cluster, nodes=nodes)), Step.NODES) is NextActionKind.USE_SUDO


@pytest.mark.parametrize("conf", [None, KNET])
@pytest.mark.parametrize("other", [OTHER, conf_of("db", 3, 4)])
def test_member_of_another_cluster_stops_the_first_step(conf, other):
    status = open_step_before(machines(conf, corosync=corosync(other)), Step.PREREQUISITES)
    assert [(finding.code, finding.node) for finding in status.blockers] == [("running-cluster", "node3")]


def test_stopped_member_of_another_cluster_is_a_warning():
    state = machines(corosync=corosync(OTHER, running=0))
    assert [finding.code for finding in state.findings_of(Step.PREREQUISITES)] == ["other-cluster-conf"]
    assert enter(state, Step.PREREQUISITES) is NextActionKind.NEXT


@pytest.mark.parametrize(("present", "rolled_out"), [(OTHER, OTHER), (conf_of("db", 2, 3, 4), KNET)])
def test_renamed_cluster_or_replaced_node_is_not_another_cluster(present, rolled_out):
    state = evaluated(machines(corosync=corosync(present)), [hashlib.sha256(rolled_out).hexdigest()])
    assert not state.is_setting_up
    assert state.findings_of(Step.NODES) == ()


def test_nodelist_of_another_cluster_is_not_offered_for_import():
    assert not find_outside_changes(Nodelist.of(OTHER), Baseline(Nodelist.of(KNET)))
    assert find_outside_changes(Nodelist.of(OTHER.replace(b": one", b": db")), Baseline(Nodelist.of(KNET)))


def test_stateful_firewall_blocks_udpu_but_not_knet():
    assert enter(machines(firewalls=(STATEFUL,)), Step.NETWORK) is NextActionKind.NEXT
    state = machines(UDPU, firewalls=(STATEFUL,))
    assert enter(state, Step.NETWORK) is NextActionKind.FIX
    assert [finding.code for finding in fixable_errors(state)] == ["host-firewall"]
    assert open_step_before(state, Step.ROLLOUT).step is Step.NETWORK


def test_probe_holds_for_the_generated_file_but_not_for_another_transport():
    state = probed(machines(None))
    assert evaluated(replace(state, conf=KNET)).probe is not None
    assert needs_probe(evaluated(replace(state, conf=UDPU)))


def test_default_configuration_on_loopback_does_not_move_the_probe_to_another_port():
    (path,) = paths_to_probe(machines(ports=(PortUse("udp", "127.0.0.1", 5405, "corosync"),)))
    assert path.is_exact


def test_probe_that_cannot_run_gives_no_tick_and_does_not_block():
    state = probed(machines(), states={2: EndState.FAILED})
    status = step_status(state, Step.NETWORK)
    assert (status.state, status.is_passable) == (StepState.NEEDS_ATTENTION, True)
    assert setup_notes(state)


def test_ignored_error_passes_without_a_tick():
    state = probed(machines(), into(2))
    assert [refusal.override for refusal in setup_refusals(state)] == [Override.FINDING]
    state = replace(state, ignored_codes=frozenset({"udp-blocked"}))
    assert step_status(state, Step.NETWORK).state is StepState.NEEDS_ATTENTION
    assert enter(state, Step.ROLLOUT) is NextActionKind.APPLY


def test_change_of_a_running_cluster_needs_no_probe():
    state = machines()
    nodes = tuple(replace(node, facts=replace(node.facts, corosync=corosync(KNET))) for node in state.nodes)
    state = evaluated(replace(state, nodes=nodes))
    assert not needs_probe(state)
    assert enter(state, Step.ROLLOUT) is NextActionKind.APPLY


def glyphs(state, index=2):
    return {check.title: check_result(check, state.nodes[index], state).glyph for check in PREREQUISITES}


def test_table_has_a_tick_only_for_what_was_checked():
    assert set(glyphs(machines()).values()) == {"ok"}
    found = glyphs(machines(root=False, clock=None))
    assert (found["root access"], found["clock"]) == ("error", "untested")
    assert step_status(machines(clock=None), Step.PREREQUISITES).state is StepState.TODO
    state = replace(machines(), checking=frozenset({"node3"}))
    assert (set(glyphs(state, 0).values()), set(glyphs(state).values())) == ({"ok"}, {"busy"})
    lost = replace(state.nodes[2], connection=Connection.LOST)
    assert set(glyphs(replace(state, nodes=(lost,)), 0).values()) == {"untested"}


def test_table_of_many_nodes_shows_the_failing_node():
    state = machines(disks=(Disk("/var/log", 0, 1 << 30),))
    sound = [replace(state.nodes[0], name=f"more{number}") for number in range(29)]
    rows = render_checks(replace(state, nodes=(*sound, *state.nodes)), RenderContext(61, NOW))
    assert len(rows) == len(PREREQUISITES) + 1
    assert plain_text(rows).split()[0] == "node3"


@pytest.mark.parametrize(("version", "replaced"), [("3.1.2", ()), ("3.1.10", NAMES)])
def test_stopped_cluster_is_not_downgraded_to_the_release_in_cluster_toml(version, replaced):
    state = machines(corosync=corosync(KNET, running=0))
    cluster = replace(state.cluster, install=Install(InstallMethod.SOURCE, version))
    assert replace(state, cluster=cluster).nodes_to_install == replaced


@pytest.mark.parametrize("conf", [None, KNET])
@pytest.mark.parametrize(
    ("node3", "is_confused"),
    [
        ({"hostname": "node1.example.org"}, True),
        ({"hostname": "vm", "resolves": {"node2": (ip_address("10.77.0.3"),)}}, True),
        ({"resolves": {"node2": (ip_address("10.77.0.3"),)}}, False),
        ({"hostname": "vm"}, False),
    ],
)
def test_name_that_points_to_another_machine_blocks(conf, node3, is_confused):
    blockers = step_status(machines(conf, **node3), Step.NODES).blockers
    assert ("name-of-other-node" in {finding.code for finding in blockers}) is is_confused


def test_node_that_was_added_after_saving_the_file_reopens_the_first_step():
    assert open_step_before(machines(conf_of("db", 1, 2)), Step.ROLLOUT).step is Step.NODES


def test_masked_service_is_an_error_before_corosync_is_installed():
    state = machines(corosync=Corosync(service=Service(load="masked")))
    assert [finding.code for finding in fixable_errors(state)] == ["corosync-masked"]


async def test_first_rollout_is_refused_if_a_link_has_failed_since_its_test(tmp_path):
    faults = []

    async def probe(shells, paths, *_, **__):
        return replace(simulate(3, faults), paths=paths)

    workflow = opened(Directory.create(tmp_path / "db", "db", NODES), probe=probe)
    await workflow.nodes.discover()
    await workflow.nodes.probe_if_needed()
    faults += into(2)
    with pytest.raises(RefusedError) as refusal:
        await workflow.rollout.execute(approve(replace(plan(), request=ConfRequest())))
    assert refusal.value.codes == ("udp-blocked",)
    await workflow.close()


def with_chain(*rules):
    chain = "\n".join(("chain input {", "type filter hook input priority 0; policy drop;", *rules, "}"))
    return machines(firewalls=(Firewall("nftables", True, f"table inet filter {{\n{chain}\n}}"),))


def test_rule_that_may_drop_packets_is_the_cause_if_the_probe_loses_them():
    state = probed(with_chain("udp sport 53 accept"), into(3))
    (cause,) = step_status(state, Step.NETWORK).blockers
    assert (cause.code, cause.node, cause.certain) == ("host-firewall", "node3", False)
    assert [item.code for item in state.findings if item.cause == cause.key] == ["udp-blocked"]
    assert enter(state, Step.NETWORK) is NextActionKind.FIX
    assert fixable_errors(state) == (cause,)


def test_probe_that_passes_refutes_a_rule_that_may_drop_packets():
    state = with_chain("udp sport 5405 accept")
    assert "host-firewall" in [finding.code for finding in state.findings_of(Step.NETWORK)]
    assert "host-firewall" not in [finding.code for finding in probed(state).findings]


def test_firewall_is_judged_and_opened_only_for_the_selected_links():
    state = with_chain("ip saddr 10.78.0.0/24 accept")
    nodes = []
    for number, node in enumerate(state.nodes, 1):
        vpn = Interface("eth9", mtu=1500, up=True, addresses=(Address(ip_address(f"10.78.0.{number}"), 24),))
        nodes.append(replace(node, facts=replace(node.facts, interfaces=(*node.facts.interfaces, vpn))))
    (cause,) = step_status(evaluated(replace(state, nodes=tuple(nodes))), Step.NETWORK).blockers
    commands = " ".join(cause.remedies[0].commands)
    assert ("10.77.0.0/24" in commands, "10.78." in commands) == (True, False)
