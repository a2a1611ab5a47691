"""Describes what corosync will do, in a planned change or in a supposed failure. The layers above react to this."""

from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache

from corotui.classes import dataclass
from corotui.cluster.text import parse_int
from corotui.conf.document import numbered_nodes, parse, running_nodes
from corotui.conf.effects import compute_effects, compute_quorum
from corotui.conf.version import Version

_DEFAULT_SYNC_TIMEOUT_MS = 30_000  # corosync-qdevice(8)


@dataclass(frozen=True, slots=True)
class CorosyncSettings:
    """The settings in corosync.conf on which the layers above corosync depend."""

    node_ids: Mapping[str, int] = frozendict()
    """The ID of each node in the nodelist, by name."""
    node_votes: int = 0
    """The sum of the nodes' votes, or 0 if votes are not counted."""
    two_node: bool = False
    auto_tie_breaker: bool = False
    sync_timeout_ms: int | None = None
    """How long corosync waits for the quorum device after a membership change, or None without a quorum device."""
    failure_ms: int = 0
    """The time until a failed node is removed from the membership: token + consensus."""
    links: int = 1
    cluster_name: str = ""
    rrp_mode: str = ""


@lru_cache(maxsize=8)
def corosync_settings(conf: bytes, release: Version) -> CorosyncSettings:
    """Return the settings of a corosync.conf as the given release reads it. Never raises."""
    document = parse(conf)
    cmap = document.cmap(release)
    effects = compute_effects(document, release=release)
    quorum = compute_quorum(cmap, release, effects.nodes)
    return CorosyncSettings(
        node_ids={node.label: number for number, node in numbered_nodes(document).items()},
        node_votes=sum(quorum.node_votes) if quorum else 0,
        # sbd reads the option itself, so it does not matter whether votequorum ignores it (sbd-cluster.c).
        two_node=bool(cmap.number("quorum.two_node")),
        auto_tie_breaker=quorum is not None and quorum.auto_tie_breaker,
        sync_timeout_ms=_sync_timeout({key: str(entry.value) for key, entry in cmap.entries.items()}),
        failure_ms=effects.dead_node_ms,
        links=len(effects.links),
        cluster_name=cmap.text("totem.cluster_name") or "",
        rrp_mode=cmap.text("totem.rrp_mode") or "",
    )


def with_running_values(settings: CorosyncSettings, cmap: Mapping[str, str]) -> CorosyncSettings:
    """Return the settings with the values that a running daemon has loaded. An incomplete cmap changes nothing."""
    if "quorum.provider" not in cmap:
        return settings
    return replace(
        settings,
        two_node=bool(parse_int(cmap.get("quorum.two_node"))),
        auto_tie_breaker=bool(parse_int(cmap.get("quorum.auto_tie_breaker"))),
        sync_timeout_ms=_sync_timeout(cmap),
        links=max((len(node.addresses) for node in running_nodes(cmap, ())), default=settings.links),
    )


def _sync_timeout(values: Mapping[str, str]) -> int | None:
    if not values.get("quorum.device.model"):
        return None
    return parse_int(values.get("quorum.device.sync_timeout")) or _DEFAULT_SYNC_TIMEOUT_MS


@dataclass(frozen=True, slots=True)
class Stop:
    """A moment at which corosync stops on some nodes."""

    nodes: tuple[str, ...]
    staying: tuple[str, ...]
    """The members on which corosync keeps running meanwhile."""
    loses_quorum: bool = False
    """True if the staying members had quorum and lose it."""
    is_clean: bool = True
    """False if corosync is killed or fails, so Pacemaker and SBD are not stopped first."""


@dataclass(frozen=True, slots=True)
class Transition:
    """A change of membership, quorum or settings."""

    members: tuple[str, ...]
    """The nodes that run corosync beforehand."""
    after: CorosyncSettings
    before: CorosyncSettings | None = None
    """The previous settings, or None for a new cluster."""
    stops: tuple[Stop, ...] = ()
    """The stops in order. A loss of quorum through a reload is a stop without nodes."""
    present: tuple[str, ...] = ()
    """The nodes that run corosync afterwards."""
    pacemaker_starts: tuple[str, ...] = ()
    """The nodes on which Pacemaker is started or restarted."""
    was_quorate: bool = True
    is_quorate_after: bool = True
    uses_maintenance: bool = False
    """True if the change puts Pacemaker in maintenance mode, so that stopping Pacemaker stops no resource."""

    @property
    def stopping(self) -> tuple[str, ...]:
        """All nodes on which corosync stops, even briefly."""
        return tuple(dict.fromkeys(name for stop in self.stops for name in stop.nodes))
