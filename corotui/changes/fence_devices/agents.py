"""Finds a fence agent on the nodes, and plans its installation. Changes nothing."""

from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from corotui.changes.fence_devices.advice import SBD_ADVICE, SBD_AGENTS, proposed_agents, refuse_sbd
from corotui.changes.fence_devices.model import FencingPlan
from corotui.changes.fence_devices.requests import InstallAgentRequest
from corotui.classes import dataclass
from corotui.cluster.model import Cluster, InstallMethod
from corotui.cluster.phrasing import MAX_NAMES, format_list
from corotui.engine.approve.refusal import Refusal
from corotui.errors import RefusedError
from corotui.setup.prerequisites.distributions import advice_for
from corotui.setup.prerequisites.fence_agents import agent_words, install_fence_agent
from corotui.setup.prerequisites.package_checks import check_packages, describe_enabling, removal
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.shell import Shell
from corotui.stack.facts.model import NodeFacts, PackageUse
from corotui.stack.power.metadata import AgentMetadata, fetch_installed_agents, fetch_metadata


@dataclass(frozen=True, slots=True)
class AgentChoices:
    """The agents that an operator can choose from. Any other agent of the distribution can be installed too."""

    proposed: Mapping[str, str]
    """The agents that suit the platform, each with what it controls."""
    installed: tuple[str, ...]
    """The agents that all reachable nodes have."""


async def find_agents(shells: Shells, facts: Mapping[str, NodeFacts]) -> AgentChoices:
    """Return the proposed and the installed agents."""
    found = await on_nodes(shells, fetch_installed_agents)
    found.raise_all()
    lists = list(found.ok.values())
    installed = [agent for agent in lists[0] if all(agent in agents for agents in lists)] if lists else []
    return AgentChoices(proposed_agents(facts.values()), tuple(installed))


async def read_agent(shells: Shells, agent: str) -> AgentMetadata:
    """Return the agent's metadata with the parameters that all nodes know. Raises RefusedError if a node lacks it."""
    found = await on_nodes(shells, partial(fetch_metadata, agent=agent))
    found.raise_all()
    known = [metadata for metadata in found.ok.values() if metadata is not None]
    if lacking := [node for node, metadata in found.ok.items() if metadata is None]:
        what = f"{agent} is not installed on {format_list(lacking, most=MAX_NAMES)}."
        raise RefusedError(what, next_step=f"Run `corotui fencing add {agent}`.", codes=("fence-agent-missing",))
    first = known[0]
    common = [item for item in first.parameters if all(metadata.parameter(item.name) for metadata in known)]
    return AgentMetadata(agent, first.description, tuple(common), first.actions, first.needs_unfencing)


async def plan_installation(
    request: InstallAgentRequest, shells: Shells, cluster: Cluster, facts: Mapping[str, NodeFacts]
) -> FencingPlan:
    """Return the plan that installs the agent on the nodes that lack it. Raises UsageError for an invalid name."""
    agent = request.agent
    if agent in SBD_AGENTS:
        return FencingPlan(request, advice=(SBD_ADVICE,), failed_checks=(refuse_sbd(),))
    found = await on_nodes(shells, partial(_can_run, agent=agent))
    found.raise_all()
    lacking = [node for node, can_run in found.ok.items() if not can_run]
    if not lacking:
        return FencingPlan(request, result=f"{agent} is already installed.")
    names = format_list(lacking, most=MAX_NAMES)
    is_known = all(facts[node].os.package_tool for node in lacking)
    if cluster.install.method is InstallMethod.PRESENT or not is_known:
        reason = "cluster.toml forbids installations" if is_known else "the package manager is unknown"
        what = f"{agent} or a tool that it needs is not installed on {names}, and {reason}."
        refusal = Refusal("fence-agent-missing", what, next_step="Install the distribution's fence agents there.")
        return FencingPlan(request, failed_checks=(refusal,))

    async def check(shell: Shell) -> NodeFacts:
        os = facts[shell.node].os
        result = await check_packages(shell, os, PackageUse.AGENT, agent, agent_words(os, agent))
        return replace(facts[shell.node], package_checks=(result,))

    checked = await on_nodes(shells.for_nodes(lacking), check)
    checked.raise_all()
    if unavailable := _refuse_unavailable(agent, checked.ok):
        return FencingPlan(request, failed_checks=(unavailable,))
    installations = {node: install_fence_agent(checked.ok[node], agent) for node in lacking}
    summary = (
        *describe_enabling([checked.ok[node] for node in lacking]),
        f"Install {agent} on {names} from the distribution's packages. A second plan then shows its devices.",
    )
    return FencingPlan(request, summary, f"Installed {agent} on {names}.", installations)


def _refuse_unavailable(agent: str, facts: Mapping[str, NodeFacts]) -> Refusal | None:
    failed = {}
    for node, node_facts in facts.items():
        for check in node_facts.package_checks or ():
            if check.can_install is False:
                failed[node] = check
            elif check.removed:
                conflict = removal(node, check)
                return Refusal("fence-agent-missing", conflict.what, node, conflict.remedies[0].manual)
    if not failed:
        return None
    node, check = next(iter(failed.items()))
    what = f"{format_list(list(failed), most=MAX_NAMES)} cannot install {agent}. {check.reason}"
    next_step = f"Check the agent's name. {advice_for(facts[node].os, PackageUse.AGENT)}"
    return Refusal("fence-agent-missing", what, next_step=next_step)


async def _can_run(shell: Shell, agent: str) -> bool:
    metadata = await fetch_metadata(shell, agent)
    if metadata is None:
        return False
    if metadata.parameter("ipmitool_path") is None:
        return True
    return (await shell.run("command -v ipmitool", privileged=True)).ok  # Debian 12 does not install it with the agent
