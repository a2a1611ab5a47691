"""The doctor's diagnoses and advice for Proxmox VE."""

import hashlib
from dataclasses import replace

import pytest

from corotui.cluster.finding import Finding, RollOut, Severity
from corotui.diagnosis.doctor.checks.shared.remedies import CORRECT_SHARED_CONF
from corotui.diagnosis.doctor.collect.context import build_context
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.examine import examine
from corotui.errors import AuthenticationError, NodeUnreachableError
from corotui.monitor.changes.outside import Baseline, Nodelist
from corotui.monitor.proxmox.pmxcfs import CHOOSE_DATABASE
from corotui.ssh.fanout import Shells
from tests.support.pmxcfs_outputs import FROZEN, NO_CLUSTER, SHARED, STOPPED, mounted
from tests.support.recorded_evidence import (
    CLUSTER,
    RecordedNode,
    conf_of,
    findings,
    findings_for,
    no_sleep,
    remove_from_ring,
)

Nodes = dict[str, RecordedNode]


def set_pmxcfs(nodes: Nodes, others: str, third: str) -> None:
    for name, node in nodes.items():
        node.facts["managers"] = "proxmox"
        node.ring["pmxcfs"] = (0, third if name == "node3" else others)
        node.facts["pmxcfs"] = f"{node.ring['pmxcfs'][1]}\nwrites 89\n{NO_GUESTS}"


def errors(found: tuple[Finding, ...]) -> list[tuple[str, str | None]]:
    return [(finding.code, finding.node) for finding in found if finding.severity is Severity.ERROR]


async def test_healthy_proxmox_cluster_has_no_findings(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(), mounted())
    assert await findings(nodes) == ()


@pytest.mark.parametrize(
    ("output", "code"), [(STOPPED, "pmxcfs-stopped"), (FROZEN, "pmxcfs-frozen")], ids=["stopped", "frozen"]
)
async def test_fix_for_pmxcfs_restarts_only_its_service(nodes: Nodes, output: str, code: str) -> None:
    set_pmxcfs(nodes, mounted(), output)
    found = await findings(nodes)
    assert errors(found) == [(code, "node3")]
    (remedy,) = found[0].remedies
    assert "restart pve-cluster" in remedy.commands[0]
    assert not remedy.starts_corosync


async def test_stopped_pmxcfs_is_the_cause_of_a_rejected_login(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(offline=["node3"]), STOPPED)
    nodes["node3"].error = AuthenticationError("login failed", node="node3", stage="authenticate")
    found = await findings(nodes)
    assert errors(found) == [("pmxcfs-stopped", "node3"), ("node-unreachable", "node3")]
    assert [remedy.is_automatic for finding in found for remedy in finding.remedies] == [False]


async def test_pmxcfs_is_not_started_automatically_on_a_node_with_an_outdated_file(nodes: Nodes) -> None:
    """pve-cluster.service would also start corosync."""
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    set_pmxcfs(nodes, mounted(offline=["node3"]), STOPPED)
    for name in ("node1", "node2"):
        nodes[name].conf("config_version: 1", "config_version: 2")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert not next(finding for finding in found if finding.code == "pmxcfs-stopped").remedies[0].is_automatic


async def test_local_files_that_are_newer_than_etc_pve_are_published(nodes: Nodes) -> None:
    newer = mounted(local=f"local {'b' * 64} 4")
    set_pmxcfs(nodes, newer, newer)
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    assert errors(found) == [("pmxcfs-conf-differs", None)]
    assert found[0].remedies[0].action == RollOut()


@pytest.mark.parametrize("third", [STOPPED, mounted(quorate=False)], ids=["pmxcfs stopped", "read-only"])
async def test_node_removed_by_delnode_is_never_started(nodes: Nodes, third: str) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    set_pmxcfs(nodes, mounted(nodes=["node1", "node2"]), third)
    found = await findings(nodes)
    assert [finding.code for finding in found if finding.node == "node3"] == ["proxmox-node-removed"]
    assert not any(remedy.starts_corosync for finding in found for remedy in finding.remedies)


async def test_node_with_another_name_in_proxmox_is_not_mistaken_for_removed(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(nodes=["node1", "node2", "hv3"], offline=["hv3"]), STOPPED)
    remove_from_ring(nodes)
    nodes["node3"].error = NodeUnreachableError("no route", node="node3", stage="connect")
    assert errors(await findings(nodes)) == [("node-unreachable", "node3")]


async def test_lone_survivor_is_told_how_to_force_quorum(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(quorate=False, offline=["node2", "node3"]), STOPPED)
    nodes["node1"].alone()
    for name in ("node2", "node3"):
        nodes[name].error = NodeUnreachableError("no route", node=name, stage="connect")
    advice = [remedy for finding in await findings(nodes) for remedy in finding.remedies]
    assert [remedy.node for remedy in advice if "pvecm expected 1" in remedy.manual] == ["node1"]


async def test_forcing_quorum_is_offered_although_the_unreachable_nodes_have_no_majority(nodes: Nodes) -> None:
    nodes["node1"].alone()
    nodes["node2"].stopped()
    set_pmxcfs(nodes, mounted(quorate=False, offline=["node2", "node3"]), STOPPED)
    nodes["node3"].error = NodeUnreachableError("no route", node="node3", stage="connect")
    advice = [remedy for finding in await findings(nodes) for remedy in finding.remedies]
    assert [remedy.node for remedy in advice if "pvecm expected 1" in remedy.manual] == ["node1"]


def edit_locally(nodes: Nodes, *, quorate: bool = True) -> None:
    """Raise config_version on node3 from 1 to 7. The other nodes have the file that is in /etc/pve."""
    digest = hashlib.sha256(conf_of(nodes["node1"])).hexdigest()
    outputs = (mounted(quorate=quorate, local=local) for local in (f"local {digest} 1", f"local {'b' * 64} 7"))
    set_pmxcfs(nodes, *(output.replace(SHARED, f"shared {digest} 1") for output in outputs))
    nodes["node3"].conf("config_version: 1", "config_version: 7")


def lock_out_node2(nodes: Nodes) -> None:
    remove_from_ring(nodes, "node2")
    pmxcfs = nodes["node2"].ring["pmxcfs"]
    nodes["node2"].stopped()
    nodes["node2"].ring["pmxcfs"] = (0, pmxcfs[1].replace('"quorate": 1', '"quorate": 0'))
    logged = "[CMAP  ] Received config version (7) is different than my config version (1)! Exiting"
    nodes["node2"].doctor["journal"] = (0, f"2026-11-22T08:45:40+0000 node2 corosync[7]:   {logged}")


@pytest.mark.parametrize("has_restarted", [False, True])
async def test_local_edit_is_one_finding_with_a_fix_through_etc_pve(nodes: Nodes, has_restarted: bool) -> None:
    edit_locally(nodes)
    if has_restarted:
        lock_out_node2(nodes)
    (finding,) = await findings(nodes)
    assert (finding.code, finding.node) == ("pmxcfs-conf-differs", "node3")
    assert ("node2" in {item.node for item in finding.evidence}) is has_restarted
    assert [remedy.action for remedy in finding.remedies] == [RollOut(), None]


async def test_local_edit_that_was_put_back_but_still_runs_is_the_cause(nodes: Nodes) -> None:
    edit_locally(nodes)
    nodes["node3"].conf("config_version: 7", "config_version: 1")
    nodes["node3"].ring["pmxcfs"] = nodes["node1"].ring["pmxcfs"]
    nodes["node3"].change("ring", "cmap", "totem.config_version (u64) = 1", "totem.config_version (u64) = 7")
    lock_out_node2(nodes)
    assert errors(await findings(nodes)) == [("pmxcfs-conf-differs", "node3")]


async def test_local_edit_has_no_rollout_if_the_directory_differs_from_etc_pve(nodes: Nodes) -> None:
    edit_locally(nodes)
    found = await findings(nodes, conf=conf_of(nodes["node1"]) + b"# pending\n")
    assert not found[0].chosen_remedies


def resolve_own_name(nodes: Nodes, address: str) -> None:
    lines = nodes["node3"].facts["names"].splitlines()
    if not address:
        lines = [line for line in lines if "10.77.3.3" not in line]
    nodes["node3"].facts["names"] = "\n".join(lines).replace("10.77.3.3", address)


@pytest.mark.parametrize("address", ["127.0.1.1", ""])
async def test_fix_for_pmxcfs_that_cannot_resolve_its_name_corrects_hosts_first(nodes: Nodes, address: str) -> None:
    set_pmxcfs(nodes, mounted(offline=["node3"]), STOPPED)
    resolve_own_name(nodes, address)
    logged = (
        "2026-12-27T13:10:38+00:00 node3 pmxcfs[9931]: [main] crit: Unable to resolve node name 'node3' to a "
        "non-loopback IP address - missing entry in '/etc/hosts' or DNS?"
    )
    nodes["node3"].doctor["stack-log"] = (0, logged)
    (finding,) = await findings(nodes)
    assert (finding.code, finding.node, finding.evidence[0].text) == ("pmxcfs-stopped", "node3", logged)
    (remedy,) = finding.remedies
    assert "address=10.77.3.3" in remedy.commands[-2]
    assert "restart pve-cluster" in remedy.commands[-1]


@pytest.mark.parametrize(
    ("address", "code"), [("127.0.1.1", "name-on-loopback"), ("", "name-unresolved"), ("10.77.3.2", "name-wrong")]
)
async def test_wrong_own_name_is_a_warning_while_pmxcfs_runs(nodes: Nodes, address: str, code: str) -> None:
    set_pmxcfs(nodes, mounted(), mounted())
    resolve_own_name(nodes, address)
    (finding,) = await findings(nodes)
    assert (finding.code, finding.node, finding.severity) == (code, "node3", Severity.WARNING)
    assert finding.chosen_remedies


async def test_unreachable_node_that_published_another_nodes_address_is_named(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted().replace("192.0.2.3", "10.77.3.2"), mounted())
    nodes["node3"].error = NodeUnreachableError("cannot resolve", node="node3", stage="resolve")
    assert errors(await findings(nodes)) == [("name-wrong", "node3"), ("node-unreachable", "node3")]


@pytest.mark.parametrize("is_reachable", [True, False])
async def test_locked_out_node_is_started_only_if_no_node_can_have_the_edit(nodes: Nodes, is_reachable: bool) -> None:
    set_pmxcfs(nodes, mounted(), mounted())
    lock_out_node2(nodes)
    if not is_reachable:
        nodes["node3"].error = NodeUnreachableError("no route", node="node3", stage="connect")
    (finding,) = (finding for finding in await findings(nodes) if finding.node == "node2")
    assert (finding.code, finding.remedies[0].starts_corosync) == ("daemon-stopped", is_reachable)


async def test_outdated_etc_pve_of_an_isolated_node_does_not_make_the_other_files_edits(nodes: Nodes) -> None:
    set_pmxcfs(nodes, STOPPED.replace(" 3\n", " 7\n"), mounted(quorate=False))
    remove_from_ring(nodes)
    nodes["node3"].alone()
    assert "pmxcfs-conf-differs" not in {finding.code for finding in await findings(nodes)}


@pytest.mark.parametrize("is_proxmox", [True, False])
async def test_stopping_a_side_is_no_advice_for_a_split_etc_pve(nodes: Nodes, is_proxmox: bool) -> None:
    if is_proxmox:
        set_pmxcfs(nodes, mounted(), mounted())
    split = []
    for view in (await examine(Shells(nodes), cluster=CLUSTER, conf=None, sleep=no_sleep)).case.context.ring.nodes:
        members = ("node3",) if view.name == "node3" else ("node1", "node2")
        split.append(NodeEvidence(view.name, replace(view, members=members, ring_id=members[0])))
    found = findings_for(build_context(CLUSTER, split, None))
    assert found[0].code == "split-brain"
    assert (found[0].remedies == (CHOOSE_DATABASE,)) is is_proxmox


GUESTS = 'guests {"version": 5,"ids": {"102": { "node": "node2", "type": "qemu", "version": 4 }}}'
NO_GUESTS = 'guests {"version": 1}'


def certificates(*names: str) -> str:
    return "certificates " + " ".join(f"nodes/{name}/pve-ssl.pem" for name in names)


def set_contents(nodes: Nodes, others: tuple[str, ...], third: tuple[str, ...]) -> None:
    for name, node in nodes.items():
        node.facts["pmxcfs"] = "\n".join((node.ring["pmxcfs"][1], *(third if name == "node3" else others)))


@pytest.mark.parametrize("is_voting", [False, True])
async def test_standalone_node_gets_no_fix_of_a_member(nodes: Nodes, is_voting: bool) -> None:
    if not is_voting:
        remove_from_ring(nodes)
        nodes["node3"].stopped()
        nodes["node3"].facts["authkey"] = ""
    set_pmxcfs(nodes, mounted(offline=["node3"]), f"proxmox\n{NO_CLUSTER}")
    found = await findings(nodes)
    assert errors(found) == [("pmxcfs-standalone", "node3")]
    assert not any(remedy.is_automatic for finding in found for remedy in finding.remedies)
    assert "`corotui member remove node3 --dead`" in found[0].remedies[0].manual


async def test_member_without_a_certificate_has_its_join_finished(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(), mounted())
    set_contents(nodes, (certificates("node1", "node2"),), (certificates("node1", "node2"),))
    found = await findings(nodes)
    assert errors(found) == [("proxmox-join-unfinished", "node3")]
    assert "pvecm updatecerts" in found[0].chosen_remedies[0].commands[0]


async def test_failed_login_on_a_joining_node_is_not_blamed_on_its_keys_or_pmxcfs(nodes: Nodes) -> None:
    remove_from_ring(nodes)
    set_pmxcfs(nodes, mounted(offline=["node3"]), STOPPED)
    set_contents(nodes, (certificates("node1", "node2"),), ())
    nodes["node3"].error = AuthenticationError("login failed", node="node3", stage="authenticate", next_step="Copy it.")
    found = await findings(nodes)
    assert [(finding.code, finding.node) for finding in found] == [("node-unreachable", "node3")]
    assert "5405" in found[0].remedies[0].manual


@pytest.mark.parametrize(("writes", "has_diverged"), [(88, False), (89, True), (120, True)])
async def test_node_with_more_writes_than_the_members_is_not_started(
    nodes: Nodes, writes: int, has_diverged: bool
) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    set_pmxcfs(nodes, mounted(offline=["node3"]), mounted(quorate=False))
    set_contents(nodes, ("writes 89", GUESTS), (f"writes {writes}", NO_GUESTS))
    found = await findings(nodes)
    diverged = [finding for finding in found if finding.code == "pmxcfs-diverged"]
    assert ["102" in finding.what for finding in diverged] == [True] * has_diverged
    assert any(remedy.starts_corosync for finding in found for remedy in finding.remedies) is not has_diverged


@pytest.mark.parametrize("unread", ["members", "node3"])
async def test_start_is_withheld_while_a_database_is_unread(nodes: Nodes, unread: str) -> None:
    remove_from_ring(nodes)
    nodes["node3"].stopped()
    set_pmxcfs(nodes, mounted(offline=["node3"]), mounted(quorate=False))
    contents = {"members": ("writes 89",), "node3": ("writes 80",), unread: ("sqlite-status 0",)}
    set_contents(nodes, contents["members"], contents["node3"])
    found = await findings(nodes)
    remedies = [remedy for finding in found for remedy in finding.remedies]
    assert "pmxcfs-unreadable" in [finding.code for finding in found]
    assert not any(remedy.is_automatic for remedy in remedies)
    assert any(remedy.withheld and remedy.withheld.starts_corosync for remedy in remedies)


async def test_unread_database_is_no_finding_in_a_whole_cluster(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(), mounted())
    set_contents(nodes, ("sqlite-status 127",), ("sqlite-status 127",))
    assert await findings(nodes) == ()


async def test_wrong_brace_is_the_only_finding_and_removes_no_node(nodes: Nodes) -> None:
    set_pmxcfs(nodes, mounted(), mounted())
    good = conf_of(nodes["node1"])
    for node in nodes.values():
        node.conf("10.77.3.1\n    }", "10.77.3.1")
    baseline = Baseline(Nodelist.of(good), Nodelist.of(good))
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=good, baseline=baseline, sleep=no_sleep)
    assert [(finding.code, finding.remedies) for finding in found.findings] == [
        ("conf-refused", (CORRECT_SHARED_CONF,))
    ]


async def test_reinstalled_member_with_its_old_certificate_has_its_join_finished(nodes: Nodes) -> None:
    everyone = certificates("node1", "node2", "node3")
    set_pmxcfs(nodes, mounted(), mounted())
    set_contents(nodes, (everyone,), (everyone, "outdated-host-key"))
    found = await findings(nodes)
    assert errors(found) == [("proxmox-join-unfinished", "node3")]
    assert found[0].chosen_remedies[0].node == "node3"
