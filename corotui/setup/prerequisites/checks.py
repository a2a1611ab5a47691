"""Run all checks of the prerequisites."""

from collections.abc import Collection, Mapping, Sequence

from corotui.cluster.finding import Finding, Severity, by_severity
from corotui.cluster.model import Install, InstallMethod
from corotui.conf.constants import BASE_PORT
from corotui.setup.prerequisites import build_node, corosync, identity, node, pacemaker, package_checks, startup
from corotui.setup.prerequisites.corosync import has_cluster_conf, is_installed
from corotui.stack.facts.model import NodeFacts


def findings(
    facts: Mapping[str, NodeFacts], install: Install, ports: Sequence[int] = (BASE_PORT,), new: Collection[str] = ()
) -> tuple[Finding, ...]:
    """Return a finding for each unmet prerequisite, most severe first. All remedy commands are idempotent.

    `ports` are the cluster's UDP ports. The nodes in `new` have not run this cluster yet.
    """
    found = [*identity.findings(facts), *node.findings(facts, ports), *corosync.findings(facts, install, new)]
    found += startup.findings(facts, new, install)
    # A package manager fails in many ways without space. Its error would be a second finding for the same cause.
    unwritable = {finding.node for finding in found if _blocks_downloads(finding)}
    found += [finding for finding in package_checks.findings(facts) if finding.node not in unwritable]
    # The file of an earlier cluster does not make a stopped node a member.
    unused = [name for name in new if not facts[name].corosync.running]
    is_new = not any(has_cluster_conf(own) for name, own in facts.items() if name not in unused)
    if install.pacemaker or any(own.pacemaker_follows or own.pacemaker_running for own in facts.values()):
        found += pacemaker.release_findings(facts, is_new=is_new and install.pacemaker, joining=() if is_new else new)
        if is_new:
            found += pacemaker.old_resources(facts)
    if install.method is InstallMethod.SOURCE and not all(map(is_installed, facts.values())):
        found += build_node.findings(facts, install)
    return by_severity(found)


def _blocks_downloads(finding: Finding) -> bool:
    is_about_disk = finding.code in ("disk-room", "disk-read-only")
    return is_about_disk and finding.severity is Severity.ERROR and not finding.place.startswith("/dev/")
