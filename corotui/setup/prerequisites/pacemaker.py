"""Finds what would go wrong when Pacemaker starts on the nodes, and when it starts again. Pure."""

from collections.abc import Collection, Iterator, Mapping

from corotui.cluster.basis import SEEN, inferred
from corotui.cluster.finding import OLD_RESOURCES, RELEASES_DIFFER, Finding, Remedy, Severity
from corotui.cluster.gaps import Topic
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.cluster.short_names import short_name
from corotui.stack.facts.model import NodeFacts
from corotui.stack.pacemaker.releases import raises_feature_set
from corotui.stack.pacemaker.values import version_numbers

_CIB_DIR = "/var/lib/pacemaker/cib"


def old_resources(facts: Mapping[str, NodeFacts]) -> Iterator[Finding]:
    """Yield a finding for each node of a new cluster whose stored CIB has resources.

    Removing corosync.conf or the packages leaves the CIB. The one with the highest version replaces those of all other
    nodes (Pacemaker Explained, "CIB Properties").
    """
    names = {short_name(name) for node, own in facts.items() for name in (node, own.hostname)}
    unread = [node for node, own in facts.items() if not own.has_read(Topic.CONF)]
    for node, own in facts.items():
        if not own.stored_resources:
            continue
        resources = format_list(own.stored_resources, most=MAX_NAMES)
        if unread:
            yield _of_unknown_cluster(node, resources, format_list(unread, most=MAX_NAMES))
            continue
        why = "The new cluster can take over that configuration, and start those resources."
        if strangers := [name for name in own.stored_nodes if short_name(name) not in names]:
            why += f" It would also try to fence {format_list(strangers, most=MAX_NAMES)}, if fencing is on."
        yield Finding(
            Severity.ERROR,
            OLD_RESOURCES,
            f"{node} still has the Pacemaker configuration of an earlier cluster, with {resources}.",
            node=node,
            why=why,
            remedies=(_set_aside(node, own),),
            basis=SEEN,
        )


def _of_unknown_cluster(node: str, resources: str, unread: str) -> Finding:
    """The nodes may be a working cluster, so the step must not remove anything."""
    manual = f"Correct what keeps corotui from reading corosync.conf on {unread}. Then check again."
    return Finding(
        Severity.ERROR,
        OLD_RESOURCES,
        f"{node} has a Pacemaker configuration with {resources}, and corosync.conf on {unread} was not read.",
        node=node,
        why="If that configuration belongs to an earlier cluster, the new cluster can start its resources.",
        remedies=(Remedy("make corosync.conf readable", node, manual=manual),),
        basis=inferred(f"Run `crm_mon -1` on {node}. If it shows this cluster, keep the configuration."),
    )


def _set_aside(node: str, facts: NodeFacts) -> Remedy:
    """Pacemaker falls back to its numbered copies if cib.xml is missing, so the whole directory is emptied."""
    title = f"set the old configuration aside on {node}"
    line = f'mv {_CIB_DIR}/* "$(mktemp -d {_CIB_DIR}.old.XXXX)"'
    if facts.pacemaker_running:
        manual = f"Stop Pacemaker on {node}, which stops its resources. Then run `{line}`."
        return Remedy(title, node, manual=manual)
    return Remedy(title, node, manual=f"If you do not need those resources, run `{line}` on {node}.")


def release_findings(
    facts: Mapping[str, NodeFacts], *, is_new: bool, joining: Collection[str] = ()
) -> Iterator[Finding]:
    """Yield a finding if the installed or offered releases have different feature sets.

    Such nodes form a cluster, because the oldest one becomes the DC. That hides the fault until it restarts. An
    existing cluster only gets a warning, because a rolling upgrade passes through this state. An older node in
    `joining` could not join that cluster at all.
    """
    releases = {node: release for node, own in facts.items() if (release := _release(own))}
    newest = max(releases.values(), default=())
    older = [node for node, release in releases.items() if raises_feature_set(release, newest)]
    if not older:
        return
    by_release: dict[str, list[str]] = {}
    for node, release in sorted(releases.items(), key=lambda item: item[1]):
        by_release.setdefault(".".join(map(str, release)), []).append(node)
    listed = [f"{release} on {format_list(nodes, most=MAX_NAMES)}" for release, nodes in by_release.items()]
    verb = "have" if all("pacemaker" in facts[node].packages for node in releases) else "would have"
    names = format_list(older, most=MAX_NAMES)
    manual = f"Upgrade {names} to the system and the packages of the other nodes."
    why = f"If Pacemaker restarts on {names}, a newer node becomes the DC. An older node can then not rejoin."
    rejected = [node for node in older if node in joining]
    if rejected:
        why = f"A DC with a newer release does not let {format_list(rejected, most=MAX_NAMES)} join."
    yield Finding(
        Severity.ERROR if is_new or rejected else Severity.WARNING,
        RELEASES_DIFFER,
        f"The nodes {verb} different releases of Pacemaker: {'; '.join(listed)}.",
        why=why,
        remedies=(Remedy("give all nodes the same release of Pacemaker", manual=manual),),
        basis=SEEN,
    )


def _release(facts: NodeFacts) -> tuple[int, ...]:
    """Return the release that a node has or would install, or () if that is unknown."""
    offered = [check.pacemaker_version for check in facts.package_checks or () if check.pacemaker_version]
    version = facts.packages.get("pacemaker") or next(iter(offered), "")
    numbers = version_numbers(version.rpartition(":")[2].replace("~", "-"))  # a package can have an epoch
    return numbers if numbers[0] else ()
