"""Idempotent commands that install a fence agent from the distribution's packages."""

from __future__ import annotations

from corotui.cluster.commands import command
from corotui.setup.prerequisites.packages import apt_install, install_packages, update_apt
from corotui.stack.facts.model import NodeFacts

_ALL_AGENTS = "fence-agents"


def lacks_ipmitool(agent: str) -> str:
    """Return a command that succeeds if an installed agent needs ipmitool, which Debian 12 does not install with it."""
    needs = f"{command(agent, '-o', 'metadata')} 2>/dev/null | grep -q '\"ipmitool_path\"'"
    return f"{needs} && ! command -v ipmitool >/dev/null"


def install_fence_agent(facts: NodeFacts, agent: str) -> tuple[str, ...]:
    """Return the commands that install an agent, or none if the node's package manager is unknown.

    Debian 13 has a package for each agent, and earlier releases one for all. The RPM tools find a package by its file.
    """
    if facts.os.package_tool != "apt":
        return install_packages(facts, (f"/usr/sbin/{agent}",))
    own = f"{_ALL_AGENTS}-{agent.removeprefix('fence_').replace('_', '-')}"
    if agent in ("fence_virt", "fence_xvm"):
        own = "fence-virt"
    has_own = f"{command('apt-cache', 'show', own)} 2>/dev/null | grep -q '^Package:'"
    install = f"if {has_own}; then {apt_install((own,))}; else {apt_install((_ALL_AGENTS,))}; fi"
    return (
        update_apt(_ALL_AGENTS),
        f"{command('command', '-v', agent)} >/dev/null || {install}",
        f"if {lacks_ipmitool(agent)}; then {apt_install(('ipmitool', '--no-install-recommends'))}; fi",
    )
