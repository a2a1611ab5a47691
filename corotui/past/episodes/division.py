"""Divide the events into episodes, each of which becomes one incident or one round of a loop. Pure.

One sweep gives each signal to the episode that `causality.py` finds among the open conditions of `conditions.py`.
"""

from corotui.logs.model import LogEvent
from corotui.past.episodes.causality import Causality
from corotui.past.episodes.conditions import OpenConditions
from corotui.past.episodes.episode import Episode
from corotui.past.episodes.memberships import excluded_nodes, is_own_departure
from corotui.past.episodes.reboots import add_reboot, is_part_of_reset
from corotui.past.episodes.signals import Signal, fence_target, is_void_decision, signal_of
from corotui.past.index import EventIndex


def find_episodes(index: EventIndex) -> list[Episode]:
    """Return the episodes, oldest first."""
    episodes = [episode for episode in _sweep(index) if not is_part_of_reset(index, episode)]
    for reboot in index.reboots:
        add_reboot(index, episodes, reboot)
    return sorted(episodes, key=lambda episode: episode.first)


def _sweep(index: EventIndex) -> list[Episode]:
    episodes = []
    conditions = OpenConditions(index)
    causality = Causality(index, conditions)
    for event in index.events:
        signal = _signal(index, event)
        if signal is not None:
            episode = causality.cause_of(signal, event)
            if episode is None and is_void_decision(index, event):
                continue
            if episode is None:
                episode = Episode()
                episodes.append(episode)
            nodes = _nodes(index, signal, event)
            episode.add(signal, event)
            episode.affected.update(nodes)
            episode.nodes.update(nodes, index.names.left(event))
            conditions.open(episode, signal, event, nodes)
        conditions.observe(event)
    return episodes


def _signal(index: EventIndex, event: LogEvent) -> Signal | None:
    if index.is_new_failure(event):
        return Signal.RESOURCE
    signal = signal_of(event)
    if signal is Signal.LOSS and is_own_departure(index, event):
        return None
    return signal


def _nodes(index: EventIndex, signal: Signal, event: LogEvent) -> list[str]:
    """Return the nodes that a signal is about."""
    if signal is Signal.RESOURCE and event.resource in index.remote_nodes:
        return [event.target, event.resource]
    if signal in (Signal.FENCE, Signal.RESOURCE):
        return [fence_target(event)]
    if signal is Signal.LOSS:
        return excluded_nodes(index, event)
    return [event.node]
