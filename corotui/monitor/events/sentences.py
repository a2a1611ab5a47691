"""Decides which event sentences a glob pattern can match, before any such event has happened. Pure.

A sentence is a template whose placeholders stand for names, numbers or further templates. `_Matcher` reads a template
from left to right, and keeps the set of positions that the pattern can have reached. The pattern can match if its end
is in the last set. So the answer covers every possible name, and needs no examples.
"""

import string
from collections.abc import Collection, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase

from corotui.classes import dataclass
from corotui.monitor.events.kinds import (
    HISTORY_ONLY,
    EventCause,
    EventFields,
    EventKind,
    EventSource,
    LinkScope,
    QuorumChange,
)
from corotui.monitor.events.text import CAUSES, TEXTS, current_wording
from corotui.monitor.history.legacy import STORED_CLUSTER_TEXTS, STORED_TEXTS
from corotui.patterns import regex
from corotui.stack.pacemaker.replica import ReplicaState

_MEMBERSHIP_CHANGES = (
    EventKind.NODE_JOINED,
    EventKind.NODE_LEFT,
    EventKind.NODE_LOST,
    EventKind.CLUSTER_SPLIT,
    EventKind.CLUSTER_MERGED,
)
"""The kinds whose sentence can end with a change of quorum."""
_PLACEHOLDERS: Mapping[str, Sequence[str]] = {
    "node": ("{name}", "the whole cluster"),
    "nodes": ("{name}", "{name}{more_names} and {name}", "{name}{more_names} and {number} more"),
    "were": ("was", "were"),
    "link": ("link {number} between all nodes", "link {number} to {nodes}", "link {number} between {nodes}"),
    "duration": ("{number} s", "{number} min", "{number} h", "{number} days"),
    "direction": ("forward", "back"),
    "replication": tuple(state.value for state in ReplicaState if state.is_fault),
    "how": ("{action}", "{action} by {name}", f" ({CAUSES[EventCause.CONFIRMED_MANUALLY]})"),
    "action": ("", " ({word})"),
}
"""The templates that each placeholder stands for. `_Matcher` has the placeholders for arbitrary text."""
_RETIRED_PLACEHOLDERS: Mapping[str, Sequence[str]] = {
    **_PLACEHOLDERS,
    "node": ("{name}",),
    "link": ("{number}",),
    "ends": ("between all nodes", "to {name}", "{name}-{name}"),
    "direction": ("forwards", "back"),
}
_PART = regex(r"(?s)\*+|\[!?+\]?+[^\]]*\]|.")  # as fnmatch divides a pattern
_WORD = regex(r"[^\s*?\[\],]+")
_VISIBLE = string.ascii_letters + string.digits + string.punctuation
_OTHER_RESOURCE = "\0"  # a name that only wildcards match


@dataclass(frozen=True, slots=True)
class Sentence:
    """One form of an event's text."""

    kind: EventKind
    quorum: EventKind | None
    """The kind of the quorum change that the sentence also reports."""
    template: str
    is_retired: bool = False
    """True for the second text that events had up to 0.6.0, and that patterns no longer match."""

    @property
    def kinds(self) -> frozenset[EventKind]:
        """The same as `RingEvent.kinds`."""
        return frozenset(filter(None, (self.kind, self.quorum)))


@dataclass(frozen=True, slots=True)
class Names:
    """The names that sentences can contain. None stands for any name."""

    nodes: Collection[str] | None = None
    resources: Collection[str] | None = None


def current_sentences() -> list[Sentence]:
    """Return the sentences of all events that hooks can get."""
    return _sentences(TEXTS, is_retired=False)


def retired_sentences() -> list[Sentence]:
    """Return the sentences that patterns matched up to 0.6.0, in addition to the current ones."""
    return _sentences(STORED_TEXTS, is_retired=True) + _sentences(STORED_CLUSTER_TEXTS, is_retired=True)


def _sentences(texts: Mapping[EventKind, str], *, is_retired: bool) -> list[Sentence]:
    sentences = []
    for kind, template in texts.items():
        if kind not in HISTORY_ONLY:
            sentences.append(Sentence(kind, None, template, is_retired))
        if kind in _MEMBERSHIP_CHANGES:
            for change in QuorumChange:
                combined = f"{template}, {texts[change.kind]}"
                sentences.append(Sentence(kind, change.kind, combined, is_retired))
    return sentences


def example_text(kind: EventKind) -> str:
    """Return the text of a typical event of this kind."""
    fields = EventFields(
        nodes=("node1",), link=0, scope=LinkScope.NODE, seconds=5, resource="db", replication="behind", title="..."
    )
    return current_wording(kind, "node1", fields, EventSource.LIVE).text


def matching(pattern: str, sentences: Iterable[Sentence], names: Names) -> list[Sentence]:
    """Return the sentences that the pattern matches with some choice of these names."""
    matcher = _Matcher(pattern, names)
    return [sentence for sentence in sentences if matcher.can_match(sentence)]


def intended_names(pattern: str, nodes: Collection[str]) -> Names:
    """Return the cluster's nodes, and the words of the pattern that can be meant as resources.

    A resource can have any name, even "vanished". But a word of a retired sentence is meant as part of that sentence.
    """
    only_nodes = Names(nodes, [_OTHER_RESOURCE])
    retired = retired_sentences()
    resources = [word for word in set(_WORD.findall(pattern)) if not matching(f"*{word}*", retired, only_nodes)]
    return Names(nodes, [*resources, _OTHER_RESOURCE])


class _Matcher:
    """Follows a pattern through templates. A position is the index of the pattern's next part."""

    def __init__(self, pattern: str, names: Names) -> None:
        self._parts = ["*" if part[0] == "*" else part for part in _PART.findall(pattern)]
        self._names = names

    def can_match(self, sentence: Sentence) -> bool:
        placeholders = _RETIRED_PLACEHOLDERS if sentence.is_retired else _PLACEHOLDERS
        reached = self._after_template(self._past_stars({0}), sentence.template, placeholders)
        return len(self._parts) in reached

    def _after_template(self, positions: set[int], template: str, known: Mapping[str, Sequence[str]]) -> set[int]:
        for literal, placeholder, _, _ in string.Formatter().parse(template):
            positions = self._after_literal(positions, literal)
            if placeholder and positions:
                positions = self._after_placeholder(positions, placeholder, known)
        return positions

    def _after_placeholder(self, positions: set[int], name: str, known: Mapping[str, Sequence[str]]) -> set[int]:
        match name:
            case "name":
                return self._after_name(positions, self._names.nodes)
            case "more_names":
                return self._after_more_names(positions)
            case "resource":
                return self._after_name(positions, self._names.resources)
            case "word" | "title" if self._names.resources is not None:
                return self._after_name(positions, self._names.resources)
            case "word":
                return self._after_name(positions, None)
            case "title":  # it quotes findings and other programs, so it completes any pattern
                return set(range(min(positions), len(self._parts) + 1))
            case "number":
                return self._after_run(positions, f"{string.digits}.", is_name=False)
        reached: set[int] = set()
        for template in known[name]:
            reached |= self._after_template(positions, template, known)
        return reached

    def _after_name(self, positions: set[int], names: Collection[str] | None) -> set[int]:
        if names is None:
            return self._after_run(positions, _VISIBLE, is_name=True)
        reached: set[int] = set()
        for name in names:
            reached |= self._after_literal(positions, name)
        return reached

    def _after_more_names(self, positions: set[int]) -> set[int]:
        """Read ", NAME" any number of times."""
        reached: set[int] = set()
        while positions:
            reached |= positions
            positions = self._after_name(self._after_literal(positions, ", "), self._names.nodes) - reached
        return reached

    def _after_run(self, positions: set[int], characters: str, *, is_name: bool) -> set[int]:
        """Read one or more of the characters. A name can also contain any other character, except a space."""
        reached: set[int] = set()
        while positions:
            following = set()
            for position in positions - {len(self._parts)}:
                part = self._parts[position]
                candidates = part.replace(" ", "") + characters if is_name else characters
                if part == "*":
                    following.add(position)
                elif any(fnmatchcase(character, part) for character in candidates):
                    following.add(position + 1)
            positions = self._past_stars(following) - reached
            reached |= positions
        return reached

    def _after_literal(self, positions: set[int], text: str) -> set[int]:
        for character in text:
            if not positions:
                break
            following = set()
            for position in positions - {len(self._parts)}:
                part = self._parts[position]
                if part == "*":
                    following.add(position)
                elif fnmatchcase(character, part):
                    following.add(position + 1)
            positions = self._past_stars(following)
        return positions

    def _past_stars(self, positions: set[int]) -> set[int]:
        """Add the position after each star, because a star can match nothing."""
        return positions | {position + 1 for position in positions if self._parts[position : position + 1] == ["*"]}
