"""Idempotent commands that install a fence agent from the distribution's packages."""

from corotui.cluster.commands import command, quote
from corotui.setup.prerequisites.distributions import apt_alternatives, fence_agent_path
from corotui.setup.prerequisites.packages import apt_install, first_offered, install_packages, update_apt, zypper
from corotui.stack.facts.model import NodeFacts, Os, PackageUse


def lacks_ipmitool(agent: str) -> str:
    """Return a command that succeeds if an installed agent needs ipmitool, which Debian 12 does not install with it."""
    needs = f"{command(agent, '-o', 'metadata')} 2>/dev/null | grep -q '\"ipmitool_path\"'"
    return f"{needs} && ! command -v ipmitool >/dev/null"


def agent_words(os: Os, agent: str) -> str:
    """Return the shell words with which the package manager installs an agent."""
    name = agent.removeprefix("fence_").replace("_", "-")
    path = fence_agent_path(agent)
    if os.package_tool == "apt":
        groups = [[package.replace("AGENT", name) for package in group] for group in apt_alternatives("fence-agent")]
        return first_offered([["fence-virt"]] if agent in ("fence_virt", "fence_xvm") else groups)
    if os.package_tool != "zypper":
        return quote(path)
    # Unlike dnf, `zypper install` does not find a package by its file.
    search = command("zypper", "--non-interactive", "--xmlout", "search", "--file-list", "--match-exact", path)
    names = """sed -n 's/.*<solvable [^>]*name="\\([A-Za-z0-9][A-Za-z0-9_.+-]*\\)".*/\\1/p'"""
    return f"$(ZYPP_LOCK_TIMEOUT=120 {search} | {names} | grep -m 1 . || {command('echo', f'fence-agents-{name}')})"


def install_fence_agent(facts: NodeFacts, agent: str) -> tuple[str, ...]:
    """Return the commands that install an agent, or none if the node's package manager is unknown."""
    words = agent_words(facts.os, agent)
    if facts.os.package_tool == "zypper":
        return (zypper("install", "--no-recommends", more=words),)
    if facts.os.package_tool != "apt":
        return install_packages(facts, (fence_agent_path(agent),), PackageUse.AGENT)
    # The libraries of many agents are only recommended, and some cloud images turn recommendations off.
    return (
        update_apt("pacemaker"),
        f"{command('command', '-v', agent)} >/dev/null || {apt_install(('--install-recommends',))} {words}",
        f"if {lacks_ipmitool(agent)}; then {apt_install(('ipmitool', '--no-install-recommends'))}; fi",
    )
