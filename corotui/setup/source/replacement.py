"""Decide on which nodes a build from source replaces the installed corosync. No I/O."""

from collections.abc import Mapping

from corotui.cluster.model import Install, InstallMethod
from corotui.conf.version import version_or_none
from corotui.setup.source.releases import chosen_version, version_to_build
lazy from corotui.stack.facts.model import NodeFacts


def is_in_use(facts: NodeFacts) -> bool:
    """True if corosync is running, and an installation must not stop it.

    The package's default configuration serves nothing, unless Pacemaker runs on top of it.
    """
    if not facts.corosync.running:
        return False
    return not facts.corosync.sample or facts.pacemaker_running


def nodes_to_build_for(facts: Mapping[str, NodeFacts], install: Install) -> tuple[str, ...]:
    """Return the nodes that will get the build, or () if nothing has to be built."""
    if install.method is not InstallMethod.SOURCE:
        return ()
    idle = tuple(name for name, node in facts.items() if not is_in_use(node))
    if any(not node.corosync.version for node in facts.values()):
        return idle
    if len(idle) < len(facts):  # only `upgrade` changes the release of a running cluster
        return ()
    if any(_is_upgraded_member(node, install) for node in facts.values()):
        return ()
    if any(_has_other_release(node, install) for node in facts.values()):
        return idle
    return ()


def is_configured(facts: NodeFacts) -> bool:
    """True if the node has corosync with the configuration of a cluster."""
    return facts.corosync.release is not None and facts.corosync.conf is not None and not facts.corosync.sample


def _is_upgraded_member(facts: NodeFacts, install: Install) -> bool:
    """`upgrade` does not edit cluster.toml, so an `apply` that starts a stopped cluster must not downgrade it."""
    installed = facts.corosync.release
    wanted = version_or_none(version_to_build(install))
    if installed is None or wanted is None:
        return False
    return is_configured(facts) and installed > wanted


def _has_other_release(facts: NodeFacts, install: Install) -> bool:
    if facts.corosync.version == version_to_build(install):
        return False
    # The default release changes with corotui's version, which is no reason to replace an earlier build.
    is_unused_package = facts.corosync.sample and "corosync" in facts.packages
    return bool(chosen_version(install)) or is_unused_package
