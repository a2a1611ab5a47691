"""Decides whether a node can be fenced, and with which devices. Pure."""

from collections.abc import Collection, Mapping, Sequence
from enum import Enum, auto
from math import ceil

from corotui.classes import dataclass
from corotui.stack.pacemaker.cib import Cib, FenceDevice, FencingLevel
from corotui.stack.pacemaker.cib_patterns import matches_pattern
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import INFINITY, is_true, parse_seconds

DeviceReports = Mapping[str, Mapping[str, Sequence[str]]]
"""The devices that `stonith_admin --list` prints, by queried node and target. A failed query has no entry."""


class CoverageKind(Enum):
    """How Pacemaker makes a lost node harmless."""

    DEVICE = auto()
    WATCHDOG = auto()
    """Pacemaker waits until the node has reset itself."""
    CONTAINER = auto()
    """Pacemaker restarts the virtual machine or container of a guest node."""
    FENCING_DISABLED = auto()
    NONE = auto()
    """The node cannot be fenced. `Coverage.gap` has the reason."""


class CoverageGap(Enum):
    """Why a node cannot be fenced."""

    NO_DEVICE = auto()
    NOT_LISTED = auto()
    """No device has the node in its host list."""
    DEVICE_DISABLED = auto()
    KDUMP_ONLY = auto()
    BANNED = auto()
    """Constraints keep the devices away from all other nodes."""
    NOT_REPORTED = auto()
    """The fencers do not list the devices for the node."""
    DEVICE_FAILED = auto()
    LEVELS = auto()
    """Each fencing level needs a device that cannot be used."""


@dataclass(frozen=True, slots=True)
class Coverage:
    """How one node is fenced."""

    kind: CoverageKind
    devices: tuple[FenceDevice, ...] = ()
    """The devices that Pacemaker tries first."""
    executors: tuple[str, ...] = ()
    """The nodes that can use one of these devices."""
    waits_for: tuple[FenceDevice, ...] = ()
    """The fence_kdump devices of earlier levels, which time out unless the node's kernel has crashed."""
    gap: CoverageGap | None = None
    gap_devices: tuple[str, ...] = ()
    """The devices that the gap is about."""

    @property
    def device_names(self) -> tuple[str, ...]:
        """The names of `devices`."""
        return tuple(device.name for device in self.devices)


def fence_coverage(
    cib: Cib,
    target: str,
    status: Pacemaker | None = None,
    *,
    executors: Sequence[str] | None = None,
    reports: DeviceReports | None = None,
    failed: Collection[str] = (),
) -> Coverage:
    """Return how a node is fenced after it is lost. All nodes have their Pacemaker names.

    `executors` are the surviving nodes, by default all others. Where `reports` has the answer of a node's fencer, that
    answer counts. Otherwise the configuration does. `failed` are devices to leave out because they are known not to
    work. A prediction of resets must not pass any, because Pacemaker still tries them.
    """
    if not cib.is_fencing_enabled:
        return Coverage(CoverageKind.FENCING_DISABLED)
    if status is not None and any(node.name == target and node.host_resource for node in status.nodes):
        return Coverage(CoverageKind.CONTAINER)
    if executors is None:
        executors = [name for name in cib.node_names.values() if name != target] or [""]

    users: dict[str, list[str]] = {}
    gaps: dict[CoverageGap, list[str]] = {}
    for device in cib.devices:
        if device.is_watchdog:
            continue
        nodes, gap = _users(cib, status, device, target, executors, reports or {})
        if gap is None and device.name in failed:
            gap = CoverageGap.DEVICE_FAILED
        if gap is None:
            users[device.name] = nodes
        else:
            gaps.setdefault(gap, []).append(device.name)

    levels = levels_for(cib, target)
    chosen, earlier = _first_choice(cib, levels, users)
    if chosen:
        nodes = [node for node in executors if any(node in users[device.name] for device in chosen)]
        waits_for = tuple(device for device in cib.devices if device.is_kdump and device.name in earlier)
        return Coverage(CoverageKind.DEVICE, chosen, tuple(nodes), waits_for)
    if _resets_itself(cib, target):
        return Coverage(CoverageKind.WATCHDOG)
    if levels:
        unusable = dict.fromkeys(name for level in levels for name in level.devices if name not in users)
        return Coverage(CoverageKind.NONE, gap=CoverageGap.LEVELS, gap_devices=tuple(unusable))
    for gap in reversed(CoverageGap):  # the device that comes closest to working explains the most
        if gap in gaps:
            return Coverage(CoverageKind.NONE, gap=gap, gap_devices=tuple(gaps[gap]))
    return Coverage(CoverageKind.NONE, gap=CoverageGap.NO_DEVICE)


def fenceable_newcomers(cib: Cib, status: Pacemaker | None = None) -> tuple[str, ...]:
    """Return the nodes that wait in standby for their fencing, although they can be fenced by now."""
    failed = failing_devices(status)
    return tuple(name for name in cib.awaiting_fencing if fence_coverage(cib, name, status, failed=failed).gap is None)


def device_coverage(cib: Cib, device: FenceDevice, target: str, status: Pacemaker | None) -> Coverage:
    """Return the nodes that can fence the target with one device, or the reason why none can."""
    executors = [name for name in cib.node_names.values() if name != target] or [""]
    nodes, gap = _users(cib, status, device, target, executors, {})
    if gap is None and device.name in failing_devices(status):
        gap = CoverageGap.DEVICE_FAILED
    if gap is not None:
        return Coverage(CoverageKind.NONE, gap=gap, gap_devices=(device.name,))
    return Coverage(CoverageKind.DEVICE, (device,), tuple(nodes))


def _users(
    cib: Cib,
    status: Pacemaker | None,
    device: FenceDevice,
    target: str,
    executors: Sequence[str],
    reports: DeviceReports,
) -> tuple[list[str], CoverageGap | None]:
    """Return the nodes that can power off the target with a device, or the reason why there is none."""
    if not device.lists(target):
        return [], CoverageGap.NOT_LISTED
    if device.is_disabled:
        return [], CoverageGap.DEVICE_DISABLED
    if device.is_kdump:
        return [], CoverageGap.KDUMP_ONLY
    users = []
    gap = CoverageGap.BANNED
    for node in executors:
        is_allowed = not is_banned(cib, status, device.name, node)
        reported = reports.get(node, {}).get(target)
        if reported is None:
            if is_allowed:
                users.append(node)
        elif device.name in reported:
            users.append(node)
        elif is_allowed:
            gap = CoverageGap.NOT_REPORTED
    return users, None if users else gap


def is_banned(cib: Cib, status: Pacemaker | None, device: str, node: str) -> bool:
    """True if the device has a negative score on the node, whose fencer then ignores it (fenced_scheduler.c)."""
    names = {device}
    for resource in status.fence_devices if status else ():
        if resource.name == device:
            names.update(resource.parents)
    scores: dict[str, int] = {}
    has_rule = False
    for location in cib.locations:
        if location.resource in names and location.node == node:
            scores[location.name] = location.score
        elif not location.resource or (location.resource in names and location.rule):
            has_rule = True
    for ban in status.ban_constraints if status else ():  # crm_mon has evaluated the rules and patterns
        if ban.resource in names and ban.node == node:
            scores[ban.name] = ban.score
    if -INFINITY in scores.values() or sum(scores.values()) < 0:
        return True
    # Without a status, the clone of the device is unknown, and so are the constraints that allow it.
    is_opt_in = status is not None and not is_true(cib.options.get("symmetric-cluster", "true"))
    return is_opt_in and not scores and not has_rule


def _first_choice(
    cib: Cib, levels: Sequence[FencingLevel], usable: Collection[str]
) -> tuple[tuple[FenceDevice, ...], set[str]]:
    """Return the devices that fence the node, and the names of those in earlier levels. A level needs all devices."""
    if not levels:
        return tuple(device for device in cib.devices if device.name in usable), set()
    by_name = {device.name: device for device in cib.devices}
    earlier: set[str] = set()
    for level in levels:
        if level.devices and all(name in usable for name in level.devices):
            return tuple(by_name[name] for name in level.devices), earlier
        earlier.update(level.devices)
    return (), earlier


def _resets_itself(cib: Cib, target: str) -> bool:
    """A fence_watchdog device restricts watchdog fencing to the nodes that it lists."""
    if not cib.relies_on_watchdog:
        return False
    for device in cib.devices:
        if device.is_watchdog:
            return device.lists(target) and not device.is_disabled
    return True


def levels_for(cib: Cib, node: str) -> list[FencingLevel]:
    """Return the topology levels of a node, in the order in which Pacemaker tries them.

    Pacemaker uses the levels of only one target, pattern or attribute, and prefers those that name the node
    (fenced_remote.c, find_topology_for_host).
    """
    levels = [level for level in cib.levels if level.target.lower() == node.lower()]
    if not levels:
        matching = [level for level in cib.levels if _selects(level, node, cib.attributes.get(node, {}))]
        selectors = [(level.pattern, level.attribute) for level in matching]
        levels = [level for level in matching if (level.pattern, level.attribute) == selectors[0]]
    return sorted(levels, key=lambda level: level.index)


def _selects(level: FencingLevel, node: str, attributes: Mapping[str, str]) -> bool:
    if level.attribute is not None:
        name, value = level.attribute
        return attributes.get(name) == value
    return bool(level.pattern) and matches_pattern(level.pattern, node)


def failing_devices(status: Pacemaker | None) -> set[str]:
    """Return the fence devices that have failed and work on no node."""
    if status is None:
        return set()
    failed = {failure.resource for failure in status.failures}
    names = set()
    for device in status.fence_devices:
        if not device.working and (device.failed or (device.name in failed and not device.nodes)):
            names.add(device.name)
    return names


def delay_range(cib: Cib, device: FenceDevice, target: str) -> tuple[int, int]:
    """Return the shortest and the longest time, in seconds, for which a device waits before it fences a node."""
    base = _fixed_delay(cib, device, target)
    longest = max(base, parse_seconds(device.options.get("pcmk_delay_max")) or 0)
    own = ceil(agent_delay(device))
    return ceil(base) + own, ceil(longest) + own


def agent_delay(device: FenceDevice) -> float:
    """Return the fence agent's own delay. Unlike Pacemaker's delays, it counts against the fencing timeout."""
    return parse_seconds(device.options.get("delay")) or 0.0


def _fixed_delay(cib: Cib, device: FenceDevice, target: str) -> float:
    """Return pcmk_delay_base, which is either one time or a list such as "node1:5s;node2:0"."""
    setting = device.options.get("pcmk_delay_base", "")
    if ":" not in setting:
        return parse_seconds(setting) or 0.0
    # Before 3.0.2, the first name with which the target begins applies (fenced_commands.c, get_action_delay_base).
    compares_whole_names = cib.option_prefix == "fencing"
    for entry in setting.replace(";", " ").split():
        name, _, delay = entry.partition(":")
        compared = target if compares_whole_names else target[: len(name)]
        if name and delay and name.lower() == compared.lower():
            return parse_seconds(delay) or 0.0
    return 0.0
