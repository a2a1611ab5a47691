"""Reviews a cluster from its CIB, without access to the nodes."""

import os
from collections.abc import Iterator
from dataclasses import replace

from corotui.cluster.conf_findings import as_finding
from corotui.cluster.events import EventSink
from corotui.cluster.finding import Finding
from corotui.cluster.phrasing import format_list
from corotui.cluster.short_names import comparable_name
from corotui.conf.check import check, older_release
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import conf_nodes, parse
from corotui.conf.lint.context import Environment
from corotui.conf.version import Version
from corotui.diagnosis.review.evaluate import CHECK_CODES, make_review
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.diagnosis.review.failures import list_failures
from corotui.diagnosis.review.model import Component, Review
from corotui.diagnosis.review.simulations import remote_node_failures, simulate_failures
from corotui.monitor.model import NodeView, Ring
from corotui.resets.model import NodeStack, Stack
from corotui.resets.sbd import Sbd, parse_sbd
from corotui.resets.transition import CorosyncSettings, corosync_settings
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.offline import OfflineCluster
from corotui.stack.pacemaker.surplus_nodes import surplus_members

_MAX_WORKERS = 4
_SBD_VOTE_CODES = ("sbd-two-node", "sbd-even-votes")


async def review_file(shell: Shell, cluster: OfflineCluster, report: EventSink) -> Review:
    """Return the review of the failure of each node. `shell` runs Pacemaker's tools."""
    evidence = _evidence(cluster)
    failures = [failure for failure in list_failures(evidence) if failure.component is Component.NODE]
    failures += remote_node_failures(evidence)
    workers = [shell] * min(os.cpu_count() or 1, _MAX_WORKERS)
    simulations = await simulate_failures(workers, evidence, failures, cluster.cib, report)
    review = make_review(evidence, simulations, _conf_findings(cluster, evidence.cloud))
    if not cluster.file.sbd:  # the other findings about SBD would rest on assumed timeouts
        kept = (item for item in review.findings if not item.code.startswith("sbd-") or item.code in _SBD_VOTE_CODES)
        review = replace(review, findings=tuple(kept))
    return replace(review, limits=(*cluster.limits, *_limits(cluster, evidence)))


def _evidence(cluster: OfflineCluster) -> ReviewEvidence:
    state = cluster.state
    cib = _with_fixed_plugs(cluster.cib.config)
    conf = cluster.file.conf
    surplus = surplus_members(state, [conf] if conf else [])
    listed = [node for node in state.members if node.name not in surplus]
    node_ids = {node.name: node.node_id or -position for position, node in enumerate(listed, 1)}
    settings = _settings(cluster, node_ids)
    members = tuple(node.name for node in listed if node.online and not node.unclean)
    entries = conf_nodes(parse(conf or b""))
    votes = dict.fromkeys(node_ids, 1)
    for name, node_id in node_ids.items():
        votes[name] = next((entry.votes for entry in entries if entry.label == name or entry.nodeid == node_id), 1)
    total = max(settings.node_votes, sum(votes.values()))
    quorum = 1 if settings.two_node else total // 2 + 1
    if settings.sync_timeout_ms is not None and total % 2 == 0:
        quorum -= 1  # the vote of the quorum device replaces that of one node
    views = tuple(
        NodeView(
            name,
            reachable=True,
            taken_at=state.taken_at,
            running=True,
            node_id=node_ids[name],
            quorate=state.quorate,
            members=members,
            votes=votes[name],
            quorum=quorum,
            expected_votes=total,
        )
        for name in members
    )
    count = max(len(node_ids), len(entries))
    ring = Ring(len(members) == count, state.quorate, count, members, views)
    stack = Stack({name: NodeStack(True, name, state, cib, _sbd(cluster)) for name in members})
    return ReviewEvidence(ring, settings, stack, live_cib=cib, is_from_file=True)


def _with_fixed_plugs(cib: Cib) -> Cib:
    """Without a host list, Pacemaker uses a device for any node. With a fixed port, it always resets the same one."""
    names = {comparable_name(name): name for name in cib.node_names.values()}
    devices = []
    for device in cib.devices:
        own = names.get(comparable_name(device.plug)) if device.hosts is None else None
        devices.append(replace(device, hosts=(own,)) if own else device)
    return replace(cib, devices=tuple(devices))


def _sbd(cluster: OfflineCluster) -> Sbd | None:
    """The package installs its settings file even if SBD is not used."""
    cib = cluster.cib.config
    has_disk = any(device.is_sbd for device in cib.devices)
    if cluster.file.sbd and (has_disk or cib.has_watchdog):
        sbd = replace(parse_sbd(cluster.file.sbd), is_active=True, is_enabled=True)
        return sbd if sbd.is_diskless != has_disk else None
    if cib.relies_on_watchdog and not has_disk and cluster.file.conf is not None:
        return Sbd()
    return None


def _release(conf: bytes) -> Version:
    return older_release(parse(conf)) or DEFAULT_RELEASE


def _conf_findings(cluster: OfflineCluster, cloud: str) -> list[Finding]:
    conf = cluster.file.conf
    diagnostics = check(parse(conf), release=_release(conf), environment=Environment(cloud=cloud)) if conf else ()
    return [finding for finding in map(as_finding, diagnostics) if finding.code in CHECK_CODES]


def _settings(cluster: OfflineCluster, node_ids: dict[str, int]) -> CorosyncSettings:
    """Return the settings of the corosync.conf beside the CIB, or else those that pcs and crmsh would write."""
    conf = cluster.file.conf
    if conf is None:
        entries = "".join(f"node {{\nnodeid: {n}\nring0_addr: 192.0.2.{n}\n}}\n" for n in range(1, len(node_ids) + 1))
        quorum = f"quorum {{\nprovider: corosync_votequorum\ntwo_node: {int(len(node_ids) == 2)}\n}}\n"
        conf = f"totem {{\nversion: 2\ncluster_name: assumed\n}}\n{quorum}nodelist {{\n{entries}}}\n".encode()
    return replace(corosync_settings(conf, _release(conf)), node_ids=node_ids)


def _limits(cluster: OfflineCluster, evidence: ReviewEvidence) -> Iterator[str]:
    settings = evidence.settings
    if cluster.file.conf is None:
        two_node = ", two_node" if settings.two_node else ""
        yield (
            f"A CIB does not show corosync's votes or timeouts. corotui assumed one vote per node{two_node}, no quorum "
            "device and the default token timeout. To use the real timeouts, also pass corosync.conf."
        )
    else:
        device = " corotui assumed that the quorum device votes." if settings.sync_timeout_ms is not None else ""
        yield f"The votes and timeouts come from corosync.conf.{device}"
    devices = evidence.cib.devices if evidence.cib else ()
    if fixed := [device.name for device in devices if device.plug and device.hosts is None]:
        yield f"{format_list(fixed, most=4)} can reset only one machine, but the CIB does not show which node that is."
    layers = "DLM" if cluster.file.sbd and evidence.stack.sbd else "SBD and DLM"
    yield f"Links, the settings of {layers}, and whether the fence devices respond were not checked."
