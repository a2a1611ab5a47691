"""Findings about changes that a node or the cluster directory has missed."""

import time
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from corotui.changes.config.baseline import read_baseline
from corotui.changes.config.members import MemberRegistry
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Severity, by_severity
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_age, format_datetime
from corotui.cluster.text import parse_int
from corotui.conf.document import nodes_in_map
from corotui.directory.directory import Directory
from corotui.engine.record.journal import KEY_HOLDERS, Journal, RunState
from corotui.monitor.changes.outside import Nodelist, find_outside_changes
from corotui.monitor.model import Ring


def missed_change_findings(directory: Directory) -> tuple[Finding, ...]:
    """Return a finding for each node that was left out of a rollout."""
    now = time.time()
    names = [node.name for node in directory.read_cluster().nodes]
    return tuple(
        Finding(
            Severity.WARNING,
            "not-up-to-date",
            f"{missed.node} was skipped in the rollout of generation {missed.generation} of corosync.conf.",
            node=missed.node,
            why="The node's corosync.conf is probably outdated. Run `corotui apply` when the node is reachable.",
            evidence=(Evidence(f"skipped {format_age(now - missed.since)} ago", None, "state.db"),),
            basis=SEEN,
        )
        for missed in MemberRegistry(directory).pending_changes()
        if missed.node in names
    )


def old_key_findings(directory: Directory, keys: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each removed node that still has an authkey with one of these sha256 sums."""
    seen = {node.name for node in directory.read_cluster().nodes}
    with Journal(directory) as journal:
        runs = list(journal.runs_with(KEY_HOLDERS))
    for run in runs:
        if run.is_unfinished or run.state is RunState.UNDONE:
            continue
        for name, key in run.plan[KEY_HOLDERS].items():
            if name in seen or key not in keys:
                continue
            seen.add(name)
            yield Finding(
                Severity.WARNING,
                "removed-node-has-key",
                f"{name} was removed, but corotui has not deleted the cluster's authkey there.",
                why=f"If {name} starts corosync, it can disturb the cluster. Run `corotui key rotate`, which "
                "restarts all nodes. `corotui man members` lists the other secrets.",
                evidence=(Evidence(f"removed on {format_datetime(run.began)}", None, "state.db"),),
                basis=SEEN,
            )


def with_outside_changes(ring: Ring, directory: Directory, nodes: Sequence[Node], conf: bytes | None) -> Ring:
    """Return the cluster state with a finding for the nodes that another tool has added or removed, if there are any.

    The finding replaces those that it explains. state.db is read only if the running nodelist differs from `conf`.
    """
    member = next((view for view in ring.nodes if view.name in ring.members and view.settings), None)
    if member is None:
        return ring
    running = Nodelist(
        tuple(nodes_in_map(member.settings)), parse_int(member.settings.get("totem.config_version")) or 0
    )
    local = Nodelist.of(conf)
    if all(map(local.has, running.entries)) and all(map(running.has, local.entries)):
        return ring
    changes = find_outside_changes(running, read_baseline(directory))
    if not changes:
        return ring
    retired = changes.retired(nodes)
    others = (finding for finding in ring.findings if not changes.explains(finding, retired))
    return replace(ring, findings=by_severity([changes.finding(), *others]))
