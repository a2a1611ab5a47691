"""Plans a rolling upgrade of the corosync packages."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.model import Cluster, InstallMethod
from corotui.conf.version import Version, version_or_none
from corotui.directory import Directory
from corotui.errors import RefusedError
from corotui.facts.model import NodeFacts
from corotui.rollout.impact import Rollback
from corotui.rollout.model import (
    DEFAULT_OPTIONS,
    Plan,
    PlanOptions,
    ServiceRequest,
    StartOrder,
    UpgradeRequest,
)
from corotui.rollout.overrides import Refusal
from corotui.rollout.plan.services import make_service_plan
from corotui.rollout.plan.situation import Situation, refuse_stopped, take_situation
from corotui.source.build_plan import upstream_version
from corotui.source.package_store import Package, PackageStore, package_store_of
from corotui.source.upgrade import (
    BUILT_COROSYNC,
    InstalledPackage,
    PackageSwap,
    PackageVersions,
    find_builds,
    is_installed,
    query_replaced,
    query_versions,
)
from corotui.ssh.fanout import Shells, on_each


async def plan_upgrade(
    shells: Shells,
    directory: Directory,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    request: UpgradeRequest,
    options: PlanOptions = DEFAULT_OPTIONS,
) -> Plan:
    """Asks the nodes and their repositories, and returns what an upgrade would do. It only refreshes package lists.

    Where cluster.toml has corosync built from source, the packages are those of the last build. Every node has to
    answer. Raises RefusedError if there is no such version or it is not built, and as `take_situation` does.
    """
    situation = await take_situation(shells, cluster, conf, facts, options=options)
    names = situation.inputs.names
    if cluster.install.method is InstallMethod.SOURCE:
        store = package_store_of(directory)
        builds = find_builds(cluster, facts, store, upstream_version(request.to))
        installed = await on_each(names, lambda name: query_replaced(shells.shell(name), builds[name]))
        installed.raise_all()
        return make_build_upgrade_plan(situation, installed.ok, builds, store)
    results = await on_each(names, lambda name: query_versions(facts[name], shells.shell(name)))
    results.raise_all()
    return make_upgrade_plan(situation, results.ok, request.to)


def make_upgrade_plan(situation: Situation, versions: Mapping[str, PackageVersions], to: str = "") -> Plan:
    """Returns the plan for packages of the repositories. Pure.

    Raises RefusedError if the nodes cannot all get that version.
    """
    target = choose_version(versions, to)
    facts = situation.inputs.facts
    swaps = {
        name: PackageSwap(facts[name].os.package_tool, facts[name].service_manager, each.installed, target)
        for name, each in versions.items()
        if each.version != target
    }
    return _make_plan(situation, {name: each.version for name, each in versions.items()}, target, swaps)


def make_build_upgrade_plan(
    situation: Situation,
    installed: Mapping[str, Mapping[str, InstalledPackage]],
    builds: Mapping[str, tuple[Package, ...]],
    store: PackageStore,
) -> Plan:
    """Returns the plan for packages that were built. Pure. Raises RefusedError for a node without a package."""
    facts, install = situation.inputs.facts, situation.inputs.cluster.install
    present = {
        name: next((each.version for each in packages.values() if each.component == "corosync"), "")
        for name, packages in installed.items()
    }
    _refuse_missing(present)
    target = next(package.version for package in next(iter(builds.values())) if package.name == BUILT_COROSYNC)
    swaps = {
        name: PackageSwap(
            facts[name].os.package_tool,
            facts[name].service_manager,
            {package: each.version for package, each in packages.items()},
            target,
            builds[name],
            str(store.folder),
        )
        for name, packages in installed.items()
        if not is_installed(builds[name], packages)
    }
    plan = _make_plan(situation, present, target, swaps)
    if install.version in ("", upstream_version(target)):
        return plan
    warning = f'cluster.toml says version = "{install.version}" under [install]; what it installs later is that one.'
    return replace(plan, warnings=(*plan.warnings, warning))


def _make_plan(situation: Situation, present: Mapping[str, str], target: str, swaps: Mapping[str, PackageSwap]) -> Plan:
    """Returns the plan that replaces packages on one node after another.

    `present`: the version of corosync's package on every node. `swaps`: node -> new packages, for nodes that change.
    """
    changed = list(swaps)
    plan = make_service_plan(situation, changed, ServiceRequest("restart", order=StartOrder.ROLLING))
    if not changed:
        return replace(plan, title=f"Upgrade to corosync {target}", summary=())
    stopped = refuse_stopped(situation.inputs, changed, "the upgrade there", otherwise=", or install there by hand")
    title = f"Upgrade of {', '.join(changed)} to corosync {target}"
    assert plan.service_change is not None
    return replace(
        plan,
        title=title,
        service_change=replace(plan.service_change, title=title),
        nodes=tuple(replace(node, packages=swaps.get(node.name)) for node in plan.nodes),
        summary=(_describe(present, swaps[changed[0]], changed), _PREPARATION, *plan.summary),
        failed_checks=(*_refuse_series(present, target), *stopped, *plan.failed_checks),
        impact=replace(plan.impact, duration=None, rollback=Rollback.FAILED_NODE),
    )


_PREPARATION = (
    "Before stopping any node, save the current packages, download the new packages, and dry-run both the upgrade and "
    "its rollback on all nodes."
)


def choose_version(versions: Mapping[str, PackageVersions], to: str) -> str:
    """Returns the version that all nodes get. Raises RefusedError if there is none that all of them can get.

    A node that has it already needs no repository for it.
    """
    _refuse_missing({name: each.version for name, each in versions.items()})
    offered = [(*each.complete(), each.version) for each in versions.values()]
    common = [version for version in dict.fromkeys(offered[0]) if all(version in each for each in offered)]
    fitting = [version for version in common if not to or to in (version, upstream_version(version))]
    if fitting:
        return fitting[0]
    everywhere = "; ".join(
        f"{name}: {', '.join(dict.fromkeys(each))}" for name, each in zip(versions, offered, strict=True)
    )
    wanted = f"corosync {to}" if to else "one version of corosync"
    raise RefusedError(
        f"Not all nodes can get {wanted} with its libraries ({everywhere}).",
        next_step="Give all nodes the same repositories, or choose another version by --to.",
    )


def _release(version: str) -> Version | None:
    return version_or_none(upstream_version(version))


def _refuse_missing(present: Mapping[str, str]) -> None:
    missing = [name for name, version in present.items() if not version]
    if missing:
        raise RefusedError(
            f"No package of corosync is installed on {', '.join(missing)}.",
            next_step="`corotui apply` installs it. If corotui built what runs there, say so in cluster.toml: method = "
            '"source" under [install].',
        )


def _describe(present: Mapping[str, str], swap: PackageSwap, changed: Sequence[str]) -> str:
    before: dict[str, list[str]] = {}
    for name in changed:
        before.setdefault(present[name], []).append(name)
    groups = "; ".join(
        f"{', '.join(names)}: corosync {version} becomes {swap.after}" for version, names in before.items()
    )
    if not swap.built:
        return f"{groups}, with {', '.join(sorted(swap.before))}."
    built = ", ".join(f"{package.component} {upstream_version(package.version)}" for package in swap.built)
    return f"{groups}, as built by corotui: {built}."


def _refuse_series(present: Mapping[str, str], target: str) -> Iterator[Refusal]:
    """Refuses an upgrade to another series: corosync 1.4, 2 and 3 do not talk to each other."""
    after = _release(target)
    apart = [
        name
        for name, version in present.items()
        if after is None or (now := _release(version)) is None or now.grammar != after.grammar
    ]
    if apart:
        yield Refusal(
            "series-apart",
            f"{', '.join(apart)} has corosync {present[apart[0]]}, which does not talk to {target}: a node "
            "after another cannot be upgraded.",
            next_step="Stop all nodes (`corotui stop`), install there, convert corosync.conf (`corotui conf convert`), "
            "then `corotui apply`.",
        )
