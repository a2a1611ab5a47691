"""Finds the versions of Pacemaker and corosync that could keep a rebooted node from rejoining.

The rules come from Pacemaker's source and from its manual, Pacemaker_Administration/upgrading.rst:

- The DC rejects a node whose feature set has another major or a lower minor number (`feature_set_compatible` in
  daemons/controld/controld_utils.c). The node's Pacemaker then exits and stays down.
- The DC writes its feature set into the CIB (`do_dc_takeover` in daemons/controld/controld_election.c), and a node
  discards a CIB with a higher one (`pcmk__check_feature_set` in lib/common/cib.c). There, the third number counts too.
- The member with the lowest feature set wins an election (`election_count_vote` in lib/cluster/election.c).

A node can therefore rejoin as long as a member remains whose feature set is not higher than its own.

corosync 3 cannot join corosync 2, and a default build of 3.2 supports only knet with encryption.
`corotui.monitor.ready` and `corotui.conf.version` have these rules.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from enum import StrEnum

from corotui.changes.reboot.model import RebootPlan
from corotui.changes.reboot.version_query import Numbers, StackVersions, read_stack_versions
from corotui.classes import dataclass
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.conf.version import Version, version_or_none
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.situation import Situation
from corotui.monitor.ready import Need, find_need
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.pacemaker.releases import raises_feature_set
from corotui.stack.pacemaker.values import version_numbers

CANNOT_REJOIN = "cannot-rejoin"
_PACEMAKER_2 = (3, 1, 0)
_PACEMAKER_3 = (3, 20, 0)
"""The first feature sets of these releases. A rolling upgrade to 3 must start from 2.0.0 or later (upgrading.rst)."""
_UNLESS_UPGRADED = ", unless your command upgrades it"
_STOP_ALL = "Run `corotui stop`, upgrade all nodes, and run `corotui start`."
_COROSYNC_TEXTS = {
    Need.COROSYNC_3: ("because the cluster runs another major version", _STOP_ALL),
    Need.KNET: ("because the cluster does not use knet", "Run `corotui ready` first."),
    Need.ENCRYPTION: ("because the cluster is not encrypted", "Run `corotui ready` first."),
}


class VersionRiskKind(StrEnum):
    """Why a node might not rejoin."""

    PACEMAKER_REJECTED = "pacemaker-rejected"
    """The installed Pacemaker cannot join the DC that the cluster has while the node is down."""
    PACEMAKER_LEFT_BEHIND = "pacemaker-left-behind"
    """The node still has an older feature set than others after the plan."""
    PACEMAKER_PENDING = "pacemaker-pending"
    """The reboot activates an installed Pacemaker with a higher feature set."""
    PACEMAKER_OFFERED = "pacemaker-offered"
    PACEMAKER_TOO_NEW = "pacemaker-too-new"
    """An offered Pacemaker has no rolling upgrade from the running one."""
    COROSYNC_INSTALLED = "corosync-installed"
    COROSYNC_OFFERED = "corosync-offered"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class VersionRisk:
    """A reason why some nodes might not rejoin."""

    kind: VersionRiskKind
    nodes: tuple[str, ...]
    what: str
    next_step: str = ""
    others: tuple[str, ...] = ()
    """The nodes that would be the DC, or that would keep the older Pacemaker."""
    is_certain: bool = False


@dataclass(frozen=True, slots=True)
class VersionedNode:
    """What decides whether a node can rejoin."""

    versions: StackVersions
    runs_pacemaker: bool
    installed_corosync: Version | None
    settings: Mapping[str, str]
    """The running configuration of corosync, by cmap key."""


async def with_version_checks(plan: RebootPlan, situation: Situation, shells: Shells) -> RebootPlan:
    """Return the plan with its warnings and refusals about versions. Raises NodeUnreachableError."""
    if not plan.cycles:
        return plan
    has_command = bool(plan.request.command)
    settings = {view.name: view.settings for view in situation.current.nodes}

    async def read(name: str) -> VersionedNode:
        facts = situation.inputs.facts[name]
        tool = facts.os.package_tool if has_command and name in plan.names else None
        versions = await read_stack_versions(shells.shell(name), tool)
        runs_pacemaker = situation.inputs.snapshots[name].pacemaker.running
        return VersionedNode(versions, runs_pacemaker, facts.corosync.release, settings.get(name, {}))

    results = await on_each(situation.inputs.names, read)
    results.raise_all()
    return with_version_risks(plan, version_risks(plan.names, results.ok, has_command=has_command))


def with_version_risks(plan: RebootPlan, risks: Sequence[VersionRisk]) -> RebootPlan:
    """Return the plan with a refusal for each certain risk, and a warning for each other one."""
    warnings = list(plan.warnings)
    refusals = list(plan.failed_checks)
    for risk in risks:
        if risk.is_certain:
            next_step = f"{risk.next_step} To reboot anyway, use --allow-finding {CANNOT_REJOIN}."
            refusals.append(Refusal(CANNOT_REJOIN, risk.what, next_step=next_step, override=Override.FINDING))
        else:
            warnings.append(f"{risk.what} {risk.next_step}".rstrip())
    return replace(plan, warnings=tuple(warnings), failed_checks=tuple(refusals))


def version_risks(order: Sequence[str], nodes: Mapping[str, VersionedNode], *, has_command: bool) -> list[VersionRisk]:
    """Return the risks of rebooting the nodes in `order`. `nodes` has all nodes of the cluster. Pure."""
    if len(nodes) < 2:
        return []
    members = {name: node.versions for name, node in nodes.items() if node.runs_pacemaker}
    rebooted = [name for name in order if name in members]
    risks = [*_corosync_risks(order, nodes)]
    if len(members) > 1 and all(_has_feature_sets(versions) for versions in members.values()):
        risks += _installed_pacemaker_risks(rebooted, members, has_command=has_command)
        risks += _offered_pacemaker_risks(rebooted, members)
    return [*risks, *_unknown_risks(order, nodes)]


def _has_feature_sets(versions: StackVersions) -> bool:
    return bool(versions.pacemaker and versions.installed_features and versions.running_features)


def _can_join(features: Numbers, dc: Numbers) -> bool:
    if features >= _PACEMAKER_3 and dc < _PACEMAKER_2:
        return False
    return features[0] == dc[0] and features >= dc


def _installed_pacemaker_risks(
    order: Sequence[str], members: Mapping[str, StackVersions], *, has_command: bool
) -> Iterator[VersionRisk]:
    """Follow the feature sets through the plan. A rebooted node returns with the installed Pacemaker."""
    current = {name: versions.running_features for name, versions in members.items()}
    for name in order:
        dc = min(features for other, features in current.items() if other != name)
        if not _can_join(members[name].installed_features, dc):
            dcs = tuple(other for other, features in current.items() if other != name and features == dc)
            yield _rejected(name, members, dcs, dc, has_command=has_command)
            return
        current[name] = members[name].installed_features
    oldest = min(current.values())
    behind = tuple(name for name, features in current.items() if features == oldest)
    ahead = tuple(name for name in current if name not in behind)
    if ahead:
        condition = _UNLESS_UPGRADED if has_command and set(behind) <= set(order) else ""
        what = (
            f"Pacemaker on {_names(behind)} will keep an older feature set ({_dotted(oldest)}) than on {_names(ahead)}"
            f"{condition}. Once {_any_of(ahead)} is the DC, an older node cannot rejoin."
        )
        yield VersionRisk(VersionRiskKind.PACEMAKER_LEFT_BEHIND, behind, what, "Upgrade all nodes soon.", ahead)
    elif pending := tuple(name for name in order if members[name].running_features < oldest):
        what = (
            f"The reboot will raise Pacemaker's feature set to {_dotted(oldest)} on {_names(pending)}, because a newer "
            "version is already installed. After the last node, an older version cannot rejoin."
        )
        yield VersionRisk(VersionRiskKind.PACEMAKER_PENDING, pending, what)


def _rejected(
    name: str, members: Mapping[str, StackVersions], dcs: tuple[str, ...], dc: Numbers, *, has_command: bool
) -> VersionRisk:
    features = members[name].installed_features
    is_older = features < dc
    # The command may upgrade the node, also from package lists that it has yet to download.
    may_change = has_command and is_older
    condition = _UNLESS_UPGRADED if may_change else ""
    what = (
        f"Pacemaker on {name} (feature set {_dotted(features)}) cannot rejoin once {_any_of(dcs)} ({_dotted(dc)}) is "
        f"the DC{condition}."
    )
    if may_change:
        next_step = ""
    elif not is_older:
        next_step = f"There is no rolling upgrade between these versions. {_STOP_ALL}"
    elif any(other != name and versions.running_features <= features for other, versions in members.items()):
        next_step = f"Upgrade it with --run, or first reboot only {name}."
    else:
        next_step = "Upgrade it with --run."
    return VersionRisk(VersionRiskKind.PACEMAKER_REJECTED, (name,), what, next_step, dcs, is_certain=not may_change)


def _offered_pacemaker_risks(order: Sequence[str], members: Mapping[str, StackVersions]) -> Iterator[VersionRisk]:
    offered = {}
    for name in order:
        release = version_numbers((members[name].offers or {}).get("pacemaker", ""))
        if raises_feature_set(members[name].pacemaker, release):
            offered[name] = release
    if not offered:
        return
    nodes = tuple(offered)
    newest = max(offered.values())
    offer = f"Your command may install Pacemaker {_dotted(newest)} on {_names(nodes)}"
    if newest[0] >= 3 and any(versions.running_features < _PACEMAKER_2 for versions in members.values()):
        what = f"{offer}, which cannot join a Pacemaker older than 2.0.0."
        yield VersionRisk(VersionRiskKind.PACEMAKER_TOO_NEW, nodes, what, "Upgrade to Pacemaker 2 first.")
        return
    behind = tuple(
        name for name, versions in members.items() if raises_feature_set(offered.get(name, versions.pacemaker), newest)
    )
    what = f"{offer}, which has a higher feature set. Once an upgraded node is the DC, an older node cannot rejoin."
    next_step = f"Also upgrade {_names(behind)}." if behind else "Do not interrupt the run for long."
    yield VersionRisk(VersionRiskKind.PACEMAKER_OFFERED, nodes, what, next_step, behind)


def _corosync_risks(order: Sequence[str], nodes: Mapping[str, VersionedNode]) -> Iterator[VersionRisk]:
    installed: dict[tuple[str, Need], list[str]] = {}
    offered: dict[tuple[str, Need], list[str]] = {}
    for name in order:
        node = nodes[name]
        offer = version_or_none((node.versions.offers or {}).get("corosync", ""))
        if need := _unmet_need(node, node.installed_corosync):
            installed.setdefault((str(node.installed_corosync), need), []).append(name)
        elif _is_other_series(offer, node.installed_corosync) and (need := _unmet_need(node, offer)):
            offered.setdefault((str(offer), need), []).append(name)
    for (release, need), names in installed.items():
        reason, next_step = _COROSYNC_TEXTS[need]
        what = f"corosync {release} is installed on {_names(names)}, and cannot rejoin after the reboot, {reason}."
        yield VersionRisk(VersionRiskKind.COROSYNC_INSTALLED, tuple(names), what, next_step, is_certain=True)
    for (release, need), names in offered.items():
        reason, next_step = _COROSYNC_TEXTS[need]
        what = f"Your command may install corosync {release} on {_names(names)}. It could not rejoin, {reason}."
        yield VersionRisk(VersionRiskKind.COROSYNC_OFFERED, tuple(names), what, next_step)


def _is_other_series(offer: Version | None, installed: Version | None) -> bool:
    """True if the offer is not just a patch release. A patch release is assumed to keep the build options."""
    if offer is None or installed is None:
        return False
    return (offer.major, offer.minor) != (installed.major, installed.minor)


def _unmet_need(node: VersionedNode, release: Version | None) -> Need:
    """Return the change that the cluster needs before this release of corosync can replace the running one."""
    running = node.versions.running_corosync
    if running is None or release is None:
        return Need.NOTHING
    if release.grammar != running.grammar:
        return Need.COROSYNC_3
    need = find_need(node.settings, running) if node.settings else Need.NOTHING
    if release.enforces_encryption or (need is Need.KNET and release.has_only_knet):
        return need
    return Need.NOTHING


def _unknown_risks(order: Sequence[str], nodes: Mapping[str, VersionedNode]) -> Iterator[VersionRisk]:
    unread = []
    unlisted = []
    for name, node in nodes.items():
        knows_corosync = node.versions.running_corosync and node.installed_corosync and node.settings
        if (node.runs_pacemaker and not _has_feature_sets(node.versions)) or (name in order and not knows_corosync):
            unread.append(name)
        elif node.versions.offers is None:
            unlisted.append(name)
    subjects = []
    if unread:
        subjects.append(f"the versions on {_names(unread)}")
    if unlisted:
        subjects.append(f"the cached package lists on {_names(unlisted)}")
    if subjects:
        what = f"Cannot read {' or '.join(subjects)}, so mixed versions of Pacemaker or corosync are not ruled out."
        yield VersionRisk(VersionRiskKind.UNKNOWN, (*unread, *unlisted), what)


def _names(names: Sequence[str]) -> str:
    return format_list(names, most=MAX_NAMES)


def _any_of(names: Sequence[str]) -> str:
    return " or ".join(names) if len(names) <= 2 else f"one of {_names(names)}"


def _dotted(numbers: Numbers) -> str:
    return ".".join(map(str, numbers))
