"""Plans a rolling upgrade of the corosync packages."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.diagnosis import with_diagnosis
from corotui.changes.config.plan.forecast import plan_context, with_prediction
from corotui.changes.config.plan.services import make_service_plan
from corotui.cluster.model import Cluster, InstallMethod
from corotui.conf.version import Version, version_or_none
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.impact import Rollback
from corotui.engine.predict.situation import Situation, refuse_stopped, take_situation
from corotui.engine.requests import DEFAULT_OPTIONS, PlanOptions, ServiceRequest, StartOrder, UpgradeRequest
from corotui.errors import RefusedError
from corotui.setup.source.build_plan import upstream_version
from corotui.setup.source.package_store import Package, PackageStore, package_store_of
from corotui.setup.source.upgrade import (
    BUILT_COROSYNC,
    InstalledPackage,
    PackageSwap,
    find_builds,
    is_installed,
    query_replaced,
)
from corotui.setup.source.versions import PackageVersions, query_versions
from corotui.ssh.fanout import Shells, on_each
from corotui.stack.facts.model import NodeFacts


async def plan_upgrade(
    shells: Shells,
    directory: Directory,
    cluster: Cluster,
    conf: bytes | None,
    facts: Mapping[str, NodeFacts],
    request: UpgradeRequest,
    options: PlanOptions = DEFAULT_OPTIONS,
) -> Plan:
    """Query the nodes and their repositories, and return the upgrade plan. Changes only the package lists.

    If cluster.toml selects a source build, the packages come from the last build. Every node must be reachable. Raises
    RefusedError if the version is unavailable or has not been built, and the errors of `take_situation`.
    """
    situation = await take_situation(shells, cluster, conf, facts, options=options)
    names = situation.inputs.names
    if cluster.install.method is InstallMethod.SOURCE:
        store = package_store_of(directory)
        builds = find_builds(cluster, facts, store, upstream_version(request.to))
        installed = await on_each(names, lambda name: query_replaced(shells.shell(name), builds[name]))
        installed.raise_all()
        plan = make_build_upgrade_plan(situation, installed.ok, builds, store)
    else:
        results = await on_each(names, lambda name: query_versions(facts[name], shells.shell(name)))
        results.raise_all()
        plan = make_upgrade_plan(situation, results.ok, request.to)
    plan = await with_prediction(plan, shells, plan_context(plan, situation.inputs))
    return await with_diagnosis(plan, shells, situation.inputs)


def make_upgrade_plan(situation: Situation, versions: Mapping[str, PackageVersions], to: str = "") -> Plan:
    """Return the plan for an upgrade from the package repositories. Pure.

    Raises RefusedError if the version is not available on all nodes.
    """
    target = choose_version(versions, to)
    facts = situation.inputs.facts
    swaps = {
        name: PackageSwap(
            facts[name].os.package_tool,
            facts[name].service_manager,
            packages.installed,
            target,
            # Installed Debian packages are repacked, which needs no repository.
            has_rollback=facts[name].os.package_tool == "apt" or packages.can_download_installed,
        )
        for name, packages in versions.items()
        if packages.version != target
    }
    return _make_plan(situation, {name: packages.version for name, packages in versions.items()}, target, swaps)


def make_build_upgrade_plan(
    situation: Situation,
    installed: Mapping[str, Mapping[str, InstalledPackage]],
    builds: Mapping[str, tuple[Package, ...]],
    store: PackageStore,
) -> Plan:
    """Return the plan for an upgrade to packages built from source. Pure.

    Raises RefusedError if a node has no corosync package installed.
    """
    facts = situation.inputs.facts
    install = situation.inputs.cluster.install
    present = {
        name: next((package.version for package in packages.values() if package.component == "corosync"), "")
        for name, packages in installed.items()
    }
    _refuse_missing(present)
    target = next(package.version for package in next(iter(builds.values())) if package.name == BUILT_COROSYNC)
    swaps = {
        name: PackageSwap(
            facts[name].os.package_tool,
            facts[name].service_manager,
            {package_name: package.version for package_name, package in packages.items()},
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
    warning = (
        f'cluster.toml sets version = "{install.version}" under [install]. Later installations will use that version.'
    )
    return replace(plan, warnings=(*plan.warnings, warning))


def _make_plan(situation: Situation, present: Mapping[str, str], target: str, swaps: Mapping[str, PackageSwap]) -> Plan:
    """Return the plan that replaces the corosync packages on one node at a time.

    `present` has the installed corosync package version of every node. `swaps` covers only the nodes that change.
    """
    changed = list(swaps)
    plan = make_service_plan(situation, changed, ServiceRequest("restart", order=StartOrder.ROLLING))
    if not changed:
        return replace(plan, title=f"Upgrade to corosync {target}", summary=())
    stopped = refuse_stopped(
        situation.inputs,
        changed,
        "the upgrade",
        next_step="Run `corotui start` first, or upgrade the stopped nodes manually.",
    )
    title = f"Upgrade of {', '.join(changed)} to corosync {target}"
    unsaved = [name for name, swap in swaps.items() if not swap.has_rollback]
    preparation = _PREPARATION_WITHOUT_ROLLBACK if unsaved else _PREPARATION
    assert plan.service_change is not None
    return replace(
        plan,
        title=title,
        service_change=replace(plan.service_change, title=title),
        nodes=tuple(replace(node, packages=swaps.get(node.name)) for node in plan.nodes),
        summary=(_describe(present, swaps[changed[0]], changed), preparation, *plan.summary),
        warnings=(*_warn_without_rollback(unsaved, changed), *plan.warnings),
        failed_checks=(*_refuse_series(present, target), *stopped, *plan.failed_checks),
        impact=replace(plan.impact, duration=None, rollback=Rollback.NONE if unsaved else Rollback.FAILED_NODE),
    )


_PREPARATION = (
    "Before stopping any node, save the current packages, download the new packages, and dry-run both the upgrade and "
    "its rollback on all nodes."
)
_PREPARATION_WITHOUT_ROLLBACK = (
    "Before stopping any node, download the new packages and dry-run the upgrade on all nodes."
)


def _warn_without_rollback(unsaved: Sequence[str], changed: Sequence[str]) -> Iterator[str]:
    if not unsaved:
        return
    others = " The other nodes can be rolled back." if len(unsaved) < len(changed) else ""
    yield (
        f"There is no rollback on {', '.join(unsaved)}, because no enabled repository has the installed corosync "
        f"packages. A node that does not rejoin will keep the new version, and the upgrade will stop there.{others} "
        "To get a rollback, enable a repository that has the installed version, such as the distribution's vault."
    )


def choose_version(versions: Mapping[str, PackageVersions], to: str) -> str:
    """Return the corosync version to install. Raises RefusedError unless all nodes can get a matching version.

    A node that already has the version does not need a repository that offers it. Only `to` can select a downgrade.
    """
    _refuse_missing({name: packages.version for name, packages in versions.items()})
    offered = [(*packages.installable_versions(), packages.version) for packages in versions.values()]
    common = [version for version in dict.fromkeys(offered[0]) if all(version in offer for offer in offered)]
    if to:
        matching = [version for version in common if to in (version, upstream_version(version))]
    else:
        downgrades = {version for packages in versions.values() for version in packages.older}
        matching = [version for version in common if version not in downgrades]
    if matching:
        return matching[0]
    available = "; ".join(
        f"{name}: {', '.join(dict.fromkeys(offer))}" for name, offer in zip(versions, offered, strict=True)
    )
    wanted = f"corosync {to}" if to else "a common, current version of corosync"
    raise RefusedError(
        f"Cannot install {wanted} and its libraries on all nodes (available on {available}).",
        next_step="Configure the same repositories on all nodes, or select another version with --to.",
    )


def _release(version: str) -> Version | None:
    return version_or_none(upstream_version(version))


def _refuse_missing(present: Mapping[str, str]) -> None:
    missing = [name for name, version in present.items() if not version]
    if missing:
        raise RefusedError(
            f"No corosync package is installed on {', '.join(missing)}.",
            next_step="Run `corotui apply` to install it. If corotui built corosync from source, set method = "
            '"source" under [install] in cluster.toml.',
        )


def _describe(present: Mapping[str, str], swap: PackageSwap, changed: Sequence[str]) -> str:
    before: dict[str, list[str]] = {}
    for name in changed:
        before.setdefault(present[name], []).append(name)
    groups = " and ".join(f"from {version} on {', '.join(names)}" for version, names in before.items())
    if not swap.built:
        return f"Upgrade corosync to {swap.after} {groups} (packages: {', '.join(sorted(swap.before))})."
    built = ", ".join(f"{package.component} {upstream_version(package.version)}" for package in swap.built)
    return f"Upgrade corosync to {swap.after} {groups} (built by corotui: {built})."


def _refuse_series(present: Mapping[str, str], target: str) -> Iterator[Refusal]:
    """Refuse an upgrade to another major version: corosync 1.4, 2 and 3 cannot communicate with each other."""
    after = _release(target)
    incompatible = [
        name
        for name, version in present.items()
        if after is None or (now := _release(version)) is None or now.grammar != after.grammar
    ]
    if incompatible:
        yield Refusal(
            "series-apart",
            f"A rolling upgrade is not possible, because corosync {present[incompatible[0]]} on "
            f"{', '.join(incompatible)} cannot communicate with corosync {target}.",
            next_step="Run `corotui stop`, install the new version on all nodes, convert corosync.conf with `corotui "
            "conf convert FILE`, then run `corotui apply`.",
        )
