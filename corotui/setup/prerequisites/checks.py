"""Run all checks of the prerequisites."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from corotui.cluster.finding import Finding, by_severity
from corotui.cluster.model import Install, InstallMethod
from corotui.conf.constants import BASE_PORT
from corotui.setup.prerequisites import build_node, corosync, node, package_checks
from corotui.setup.prerequisites.corosync import is_installed
from corotui.stack.facts.model import NodeFacts


def findings(
    facts: Mapping[str, NodeFacts], install: Install, ports: Sequence[int] = (BASE_PORT,)
) -> tuple[Finding, ...]:
    """Return a finding for each unmet prerequisite, most severe first. All remedy commands are idempotent.

    `ports` are the cluster's UDP ports.
    """
    found = [
        *node.findings(facts, ports),
        *corosync.findings(facts, install),
        *package_checks.findings(facts),
    ]
    if install.method is InstallMethod.SOURCE and not all(map(is_installed, facts.values())):
        found += build_node.findings(facts, install)
    return by_severity(found)
