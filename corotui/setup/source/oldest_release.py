"""Which corosync release a corosync.conf must be valid for."""

from collections.abc import Mapping

from corotui.cluster.model import Install, InstallMethod
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.version import Version, version_or_none
from corotui.setup.source.releases import version_to_build
from corotui.setup.source.replacement import is_configured, nodes_to_build_for
from corotui.stack.facts.model import NodeFacts


def release_for(facts: Mapping[str, NodeFacts], install: Install) -> Version:
    """Return the oldest corosync release that is installed, or will be installed, on any node.

    The editor, the checks, the planners and the doctor use this release, because all nodes share one corosync.conf. An
    older release rejects newer options, so a file that is valid for the oldest release is valid for all. A node without
    corosync is assumed to get the release that is built from source or, when installing from packages, the same release
    as the other nodes. Returns DEFAULT_RELEASE if nothing is known.
    """
    built_for = nodes_to_build_for(facts, install)
    planned = None
    if install.method is InstallMethod.SOURCE:
        planned = version_or_none(version_to_build(install))
    if not facts:
        return planned or DEFAULT_RELEASE
    releases = []
    for name, node in facts.items():
        release = node.corosync.release
        # A stopped cluster can be started or diagnosed before its corosync is replaced.
        if name in built_for and not is_configured(node):
            release = planned
        if release is not None:
            releases.append(release)
    return min(releases, default=DEFAULT_RELEASE)
