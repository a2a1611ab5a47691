"""Compares a node after a rollback with its state before the change. Pure."""

from collections.abc import Mapping
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.cluster.text import parse_int
from corotui.conf.constants import CONF_PATH, DEFAULT_RELEASE
from corotui.conf.document import config_version, parse
from corotui.engine.nodes.node_plan import ABSENT, STARTS, NodePlan
from corotui.engine.nodes.snapshot import NodeSnapshot
from corotui.engine.predict.inputs import unapplied_settings

_VERSION = "totem.config_version"
_MAX_SETTINGS = 5


class LeftoverKind(StrEnum):
    """What a rollback has not restored on a node."""

    FILE = "file"
    STOPPED = "stopped"
    RUNNING = "running"
    SETTINGS = "settings"
    UNKNOWN = "unknown"
    """corosync is running, but did not report its settings."""


@dataclass(frozen=True, slots=True)
class Leftover:
    """A difference between a node and its state before the change."""

    kind: LeftoverKind
    what: str


def find_leftover(node: NodePlan, sums: Mapping[str, str], now: NodeSnapshot) -> Leftover | None:
    """Return the first difference between a node and its previous state, or None if the node is restored.

    `sums` has the checksum that each file must have, by path. The daemon's settings are compared only if `sums` has
    corosync.conf.
    """
    for path, digest in sums.items():
        if now.sha256_of(path) == digest:
            continue
        if digest == ABSENT:
            return Leftover(LeftoverKind.FILE, f"{path} still exists")
        return Leftover(LeftoverKind.FILE, f"{path} is not the previous file")
    # A daemon that was started manually, outside the cluster, is not started again.
    must_run = node.was_in_ring or (node.was_running and not node.replaces_unmanaged)
    if must_run and not now.running:
        return Leftover(LeftoverKind.STOPPED, "corosync is not running")
    if now.running and not node.was_running and node.service_action in STARTS:
        return Leftover(LeftoverKind.RUNNING, "corosync is still running")
    if not must_run or node.kills_corosync:
        return None
    if now.is_silent:
        return Leftover(LeftoverKind.UNKNOWN, "corosync does not respond, so its settings are unknown")
    if CONF_PATH not in sums or now.conf is None:
        return None
    return _other_settings(node, now.conf, now)


def _other_settings(node: NodePlan, conf: bytes, now: NodeSnapshot) -> Leftover | None:
    """Return the settings in which the daemon differs from the file, unless it already did before the change."""
    unapplied = unapplied_settings(conf, now.cmap, node.release or DEFAULT_RELEASE)
    # A rollback that raises config_version must bring it to every daemon.
    is_same_file = now.sha256_of(CONF_PATH) == node.conf_sha256_before
    tolerated = [name for name in node.unapplied_before if is_same_file or name != _VERSION]
    settings = [name for name in unapplied if name not in tolerated]
    if not settings:
        return None
    parts = []
    if _VERSION in settings:
        settings.remove(_VERSION)
        running = parse_int(now.cmap.get(_VERSION)) or 0
        parts.append(f"config_version {running} instead of {config_version(parse(conf)) or 0}")
    if settings:
        parts.append(f"other values for {format_list(settings, most=_MAX_SETTINGS)}")
    return Leftover(LeftoverKind.SETTINGS, f"corosync is running with {', and with '.join(parts)}")
