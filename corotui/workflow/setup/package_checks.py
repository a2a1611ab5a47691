"""Checks that the nodes' package managers can install what the set-up needs."""

from contextlib import suppress
from dataclasses import replace

from corotui.cluster.model import InstallMethod
from corotui.cluster.phrasing import format_list
from corotui.errors import CorotuiError
from corotui.setup.prerequisites.corosync import has_pacemaker
from corotui.setup.prerequisites.package_checks import check_packages
from corotui.setup.prerequisites.packages import service_words
from corotui.setup.source.pipeline import make_build_plan
from corotui.setup.source.releases import options_from_cluster, releases_to_build
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, PackageCheck, PackageUse
from corotui.workflow.setup.software import build_node
from corotui.workflow.state import WorkflowState


def _lacking(facts: NodeFacts, state: WorkflowState) -> dict[str, str]:
    """Return the distribution's packages that the set-up installs on a node, with their names for people."""
    install = state.cluster.install
    lacking = {}
    if install.method is InstallMethod.PACKAGE and not facts.corosync.path:
        lacking["corosync"] = "corosync"
    if (install.pacemaker or _follows_members(facts.node, state)) and not has_pacemaker(facts):
        lacking["pacemaker"] = "Pacemaker"
    return lacking if facts.os.package_tool else {}


def _follows_members(node: str, state: WorkflowState) -> bool:
    """True if the rollout installs Pacemaker on a new node, because the members run it."""
    if node not in state.new_nodes or state.cluster.install.method is InstallMethod.PRESENT:
        return False
    return any(facts.pacemaker_running for name, facts in state.facts.items() if name not in state.new_nodes)


async def check_installation(state: WorkflowState, shells: Shells) -> dict[str, tuple[PackageCheck, ...]]:
    """Return the checks of each node that answered. A node that needs no package is not queried."""

    async def check_cluster(shell: Shell) -> tuple[PackageCheck, ...]:
        facts = state.facts[shell.node]
        lacking = _lacking(facts, state)
        if not lacking:
            return ()
        words = " ".join(service_words(facts.os, name) for name in lacking)
        return (await check_packages(shell, facts.os, PackageUse.CLUSTER, format_list([*lacking.values()]), words),)

    checks = dict((await on_nodes(shells, check_cluster)).ok)
    if state.cluster.install.method is InstallMethod.SOURCE:
        for node, check in (await _check_build(state, shells)).items():
            checks[node] = (*checks.get(node, ()), check)
    return checks


async def _check_build(state: WorkflowState, shells: Shells) -> dict[str, PackageCheck]:
    facts = {name: state.facts[name] for name in state.nodes_to_install if name in shells.ok}
    if not facts or build_node(state) not in facts:
        return {}
    with suppress(CorotuiError):  # the Software step reports a release or a system that cannot be built
        options = replace(options_from_cluster(state.cluster), build_node=build_node(state))
        plan = await make_build_plan(shells.ok, facts, releases_to_build(state.cluster.install), options)
        return {target.build_node: target.check for target in plan.platforms if target.check}
    return {}
