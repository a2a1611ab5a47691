"""Link boots to the episodes in which their nodes went down. Pure."""

from math import inf

from corotui.cluster.extent import belongs_to, lasting, moment
from corotui.logs.kinds import LogKind
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.fencing import WATCHDOG_SIGNS
from corotui.past.episodes.memberships import next_membership
from corotui.past.episodes.signals import Signal
from corotui.past.index import EventIndex, Reboot
from corotui.past.tolerances import SAME_CHANGE, UNTIL_NOTICED

_UNTIL_PROBED = 300.0  # seconds from a boot until Pacemaker has probed its resources
_JOINT_BOOT = 300.0  # seconds between the boots of nodes whose power has returned together


def is_part_of_reset(index: EventIndex, episode: Episode) -> bool:
    """True if the signals of an episode only precede or follow a loss of power, which the boots report."""
    return _is_cleanup_after_reset(index, episode) or _is_end_of_last_node(index, episode)


def _is_cleanup_after_reset(index: EventIndex, episode: Episode) -> bool:
    """True if Pacemaker only recovered what a reset had left behind: each resource's first start then succeeded."""
    for signal, event in episode.signals:
        if signal is not Signal.RESOURCE or event.action not in ("probe", "recover"):
            return False
        boots = index.reboots_between(event.at - _UNTIL_PROBED, event.at, event.target)
        if not boots or boots[-1].orderly is not False:
            return False
        results = index.find((LogKind.OPERATION_RESULT,), boots[-1].at, event.at + _UNTIL_PROBED)
        starts = [item for item in results if (item.action, item.resource) == ("start", event.resource)]
        first = next((start for start in starts if start.target == event.target), None)
        if first is None or not first.ok or first.at < event.at:
            return False
    return True


def _is_end_of_last_node(index: EventIndex, episode: Episode) -> bool:
    """True if a node lost the token because the others had lost power, and then lost power too."""
    if any(event.kind is not LogKind.TOKEN_LOST or next_membership(index, event) for _, event in episode.signals):
        return False
    witnesses = {event.node for _, event in episode.signals}
    resets = {}
    for reboot in reversed(index.reboots_between(episode.last, inf)):
        resets[reboot.node] = reboot
    down = set()
    for node, reboot in resets.items():
        latest = episode.last + SAME_CHANGE if node in witnesses else episode.first
        if reboot.orderly is False and reboot.last_line is not None and reboot.last_line <= latest:
            down.add(node)
    survivors = {event.node for event in index.between(episode.first, episode.last + SAME_CHANGE)} - down
    return witnesses < down and not survivors


def add_reboot(index: EventIndex, episodes: list[Episode], reboot: Reboot) -> None:
    """Add a boot to the episode in which the node went down. An unexplained boot becomes an episode."""
    last_line = -inf if reboot.last_line is None else reboot.last_line
    involved = [episode for episode in episodes if reboot.node in episode.nodes and episode.signals]
    involved = [episode for episode in involved if episode.last >= last_line - UNTIL_NOTICED]
    booted_by = reboot.at + reboot.event.line.resolution  # a timestamp without fractions is rounded down
    before = [episode for episode in involved if episode.first <= booted_by and _was_down(index, episode, reboot)]
    # A fast boot ends before the other nodes notice that the node was gone.
    after = [
        episode
        for episode in involved
        if episode.signals[0][0] is Signal.LOSS and 0 < episode.first - reboot.at <= UNTIL_NOTICED / 2
    ]
    if before:
        before[-1].reboots.append(reboot)
        return
    if after and not reboot.orderly and not _has_rejoined(index, reboot, after[0].first):
        after[0].reboots.append(reboot)
        return
    if reboot.orderly is not False:
        return
    if fenced := _fencing_as_remote_node(index, episodes, reboot):
        fenced.reboots.append(reboot)
        return
    for episode in episodes:
        others = [other for other in episode.reboots if other.node != reboot.node and other.orderly is False]
        # Nodes that lose power together cannot log each other's loss.
        if not episode.signals and any(last_line < other.at and reboot.at - other.at < _JOINT_BOOT for other in others):
            episode.reboots.append(reboot)
            episode.nodes.add(reboot.node)
            return
    episodes.append(Episode(nodes={reboot.node}, reboots=[reboot]))


def _fencing_as_remote_node(index: EventIndex, episodes: list[Episode], reboot: Reboot) -> Episode | None:
    """Return the episode that fenced a remote node while a machine went down. That node can have any name."""
    state = index.latest((LogKind.PACEMAKER_STARTED, LogKind.PACEMAKER_STOPPING), reboot.node, reboot.at - 1e-6)
    if not index.remote_nodes or (state is not None and state.kind is LogKind.PACEMAKER_STARTED):
        return None
    down = lasting(max(reboot.last_line or -inf, reboot.at - _JOINT_BOOT), reboot.at, index.remote_nodes)
    for episode in reversed(episodes):
        if any(line.ok and belongs_to(moment(line.at, [line.target]), down) for line in episode.of(Signal.FENCE)):
            return episode
    return None


def _has_rejoined(index: EventIndex, reboot: Reboot, until: float) -> bool:
    """True if a node became a member again between its boot and a time."""
    for event in index.find((LogKind.MEMBERSHIP, LogKind.QUORUM_GAINED), reboot.at, until - 1):
        if event.node == reboot.node and event.kind is LogKind.QUORUM_GAINED:
            return True
        if event.node != reboot.node and reboot.node in index.names.joined(event):
            return True
    return False


def _was_down(index: EventIndex, episode: Episode, reboot: Reboot) -> bool:
    """True if the node had not recovered from the episode before it booted."""
    if episode.is_local and not any(event.action == "stop" for event in episode.of(Signal.RESOURCE)):
        return False
    if reboot.orderly is False and _has_outlived_stop(index, episode, reboot):
        return False
    return not any(episode.last <= event.at < reboot.at for event in episode.rejoins)


def _has_outlived_stop(index: EventIndex, episode: Episode, reboot: Reboot) -> bool:
    """True if a node kept running after an orderly stop, and has no watchdog that could have reset it for that."""
    if not episode.begins_with_stop or episode.of(Signal.FENCE) or episode.of(Signal.CRASH):
        return False
    is_stopped = any(stop.node == reboot.node for stop in episode.of(Signal.STOP))
    if not is_stopped or (reboot.last_line or -inf) <= episode.last + SAME_CHANGE:
        return False
    return not any(index.latest(kinds, "", reboot.at) for kinds in WATCHDOG_SIGNS.values())
