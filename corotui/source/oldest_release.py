"""Which corosync release a corosync.conf must be valid for."""

from __future__ import annotations

from collections.abc import Mapping

from corotui.cluster.model import Install, InstallMethod
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.version import Version, version_or_none
from corotui.errors import RefusedError, UsageError
from corotui.facts.model import NodeFacts
from corotui.source.releases import releases_to_build


def release_for(facts: Mapping[str, NodeFacts], install: Install) -> Version:
    """Return the oldest corosync release that is installed, or will be installed, on any node.

    The editor, the checks, the planners and the doctor use this release, because all nodes share one corosync.conf. An
    older release rejects newer options, so a file that is valid for the oldest release is valid for all. A node without
    corosync is assumed to get the release that is built from source or, when installing from packages, the same release
    as the other nodes. Returns DEFAULT_RELEASE if nothing is known.
    """
    releases = [node.corosync.release for node in facts.values() if node.corosync.release is not None]
    if not facts or any(not node.corosync.version for node in facts.values()):
        planned = _release_to_build(install)
        if planned is not None:
            releases.append(planned)
    return min(releases, default=DEFAULT_RELEASE)


def _release_to_build(install: Install) -> Version | None:
    """Return the corosync version to be built, or None if nothing is built or the version is unknown."""
    if install.method is not InstallMethod.SOURCE:
        return None
    try:
        return version_or_none(releases_to_build(install)[-1].version)
    except (RefusedError, UsageError):
        return version_or_none(install.version)  # the build reports the invalid settings later
