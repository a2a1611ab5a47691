"""The environment of every call of apt or dpkg that installs, upgrades or removes a package."""

from corotui.cluster.commands import command

_NO_RESTARTS = "NEEDRESTART_SUSPEND=1"
"""Suspends needrestart's hook in apt (apt-pinvoke).

Since Ubuntu 24.04, that hook restarts every service that uses a replaced library, even if an earlier update replaced
it. That would restart corosync and Pacemaker outside any plan, on all nodes at the same time.
"""

APT_SETTINGS = ("DEBIAN_FRONTEND=noninteractive", _NO_RESTARTS)
"""The variables for an unattended call, as NAME=VALUE words for a shell or for `env`."""


def apt_get(*words: str) -> str:
    """Return an apt-get command that neither prompts nor restarts other services."""
    return " ".join([*APT_SETTINGS, command("apt-get", *words)])


def apt_get_to_type(*words: str) -> str:
    """Return an apt-get command for the operator, which may prompt but restarts no other services."""
    return f"{_NO_RESTARTS} {command('apt-get', *words)}"
