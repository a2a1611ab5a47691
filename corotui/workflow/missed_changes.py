"""Findings about nodes that were left out of a rollout."""

from __future__ import annotations

import time

from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.phrasing import format_age
from corotui.directory import Directory
from corotui.rollout.members import MemberRegistry


def missed_change_findings(directory: Directory) -> tuple[Finding, ...]:
    """Return a finding for each node that was left out of a rollout."""
    now = time.time()
    names = [node.name for node in directory.read_cluster().nodes]
    return tuple(
        Finding(
            Severity.WARNING,
            "not-up-to-date",
            f"{missed.node} was skipped in a rollout and does not have generation {missed.generation} of "
            "corosync.conf.",
            node=missed.node,
            why="The node's corosync.conf does not match the cluster. Run `corotui apply` when the node is reachable.",
            evidence=(Evidence(f"skipped {format_age(now - missed.since)} ago", None, "state.db"),),
        )
        for missed in MemberRegistry(directory).pending_changes()
        if missed.node in names
    )
