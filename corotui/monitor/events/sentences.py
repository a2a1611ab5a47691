"""Decides which event sentences a glob pattern can match, before any such event has happened. Pure.

A sentence is a template whose placeholders stand for names, numbers or further templates. `_Matcher` reads a template
from left to right, and keeps the set of positions that the pattern can have reached. The pattern can match if its end
is in the last set. So the answer covers every possible name, and needs no examples.
"""

import string
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from functools import cache, cached_property, lru_cache, partial

from corotui.classes import dataclass
from corotui.cluster.limits import MAX_LISTED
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
    "nodes": ("{name}", "{name}{more_names} and {name}", "{name}{more_names} and {surplus} more"),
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
_SHORTEST_WORD = 4
_OTHER_RESOURCE = "\0"  # a name that only wildcards match


@dataclass(frozen=True, slots=True)
class EventSentence:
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
class PossibleNames:
    """The names that sentences can contain. None stands for any name."""

    nodes: Collection[str] | None = None
    resources: Collection[str] | None = None


@cache
def current_sentences() -> Sequence[EventSentence]:
    """Return the sentences of all events that hooks can get."""
    return _sentences(TEXTS, is_retired=False)


@cache
def retired_sentences() -> Sequence[EventSentence]:
    """Return the sentences that patterns matched up to 0.6.0, in addition to the current ones."""
    return _sentences(STORED_TEXTS, is_retired=True) + _sentences(STORED_CLUSTER_TEXTS, is_retired=True)


def _sentences(texts: Mapping[EventKind, str], *, is_retired: bool) -> list[EventSentence]:
    sentences = []
    for kind, template in texts.items():
        if kind not in HISTORY_ONLY:
            sentences.append(EventSentence(kind, None, template, is_retired))
        if kind in _MEMBERSHIP_CHANGES:
            for change in QuorumChange:
                combined = f"{template}, {texts[change.kind]}"
                sentences.append(EventSentence(kind, change.kind, combined, is_retired))
    return sentences


def example_text(kind: EventKind, node: str) -> str:
    """Return the text of a typical event of this kind."""
    fields = EventFields(
        nodes=(node,), link=0, scope=LinkScope.NODE, seconds=5, resource="db", replication="behind", title="..."
    )
    return current_wording(kind, node, fields, EventSource.LIVE).text


def matching(pattern: str, sentences: Iterable[EventSentence], names: PossibleNames) -> list[EventSentence]:
    """Return the sentences that the pattern matches with some choice of these names."""
    matcher = _Matcher(pattern, names)
    return [sentence for sentence in sentences if matcher.can_match(sentence)]


def intended_names(pattern: str, nodes: Collection[str]) -> PossibleNames:
    """Return the cluster's nodes, and the words of the pattern that can be meant as resources.

    A resource can have any name, even "vanished". But a word of a retired sentence is meant as part of that sentence.
    """
    resources = set(_WORD.findall(pattern)) - retired_words(pattern, nodes)
    return PossibleNames(nodes, [*resources, _OTHER_RESOURCE])


def retired_words(pattern: str, nodes: Collection[str]) -> set[str]:
    """Return the words of the pattern that occur in a retired sentence. Shorter words are as likely part of a name."""
    words = {word for word in _WORD.findall(pattern) if len(word) >= _SHORTEST_WORD}
    return {word for word in words if _is_retired_word(word, tuple(nodes))}


@lru_cache(maxsize=1000)
def _is_retired_word(word: str, nodes: tuple[str, ...]) -> bool:
    matcher = _Matcher(f"*{word}*", PossibleNames(nodes, [_OTHER_RESOURCE]))
    return any(map(matcher.can_match, retired_sentences()))


class _Matcher:
    """Follows a pattern through templates. In a set of positions, bit N means that N parts of the pattern are used."""

    def __init__(self, pattern: str, names: PossibleNames) -> None:
        self._parts = ["*" if part[0] == "*" else part for part in _PART.findall(pattern)]
        self._names = names
        self._end = 1 << len(self._parts)
        self._stars = self._positions_before(lambda part: part == "*")
        self._accepting: dict[str, int] = {}
        self._results: dict[tuple[int, str, bool], int] = {}  # most sentences share their placeholders

    def can_match(self, sentence: EventSentence) -> bool:
        reached = self._after_template(self._past_stars(1), sentence.template, is_retired=sentence.is_retired)
        return bool(reached & self._end)

    def _after_template(self, positions: int, template: str, *, is_retired: bool) -> int:
        for literal, placeholder, _, _ in string.Formatter().parse(template):
            positions = self._after_literal(positions, literal)
            if placeholder and positions:
                key = (positions, placeholder, is_retired)
                if key not in self._results:
                    self._results[key] = self._after_placeholder(positions, placeholder, is_retired=is_retired)
                positions = self._results[key]
        return positions

    def _after_placeholder(self, positions: int, name: str, *, is_retired: bool) -> int:
        match name:
            case "name":
                return self._after_name(positions, self._names.nodes)
            case "more_names":
                return self._after_more_names(positions)
            case "title" if self._names.resources is None:
                return self._after_run(positions, self._end - 1)  # it quotes other programs, so it can be any text
            case "resource" | "word" | "title":
                return self._after_name(positions, self._names.resources)
            case "surplus" if self._names.nodes is not None and len(self._names.nodes) <= MAX_LISTED:
                return 0  # only a long list of nodes is shortened
            case "number" | "surplus":
                return self._after_run(positions, self._accepting_digits)
        placeholders = _RETIRED_PLACEHOLDERS if is_retired else _PLACEHOLDERS
        reached = 0
        for template in placeholders[name]:
            reached |= self._after_template(positions, template, is_retired=is_retired)
        return reached

    def _after_name(self, positions: int, names: Collection[str] | None) -> int:
        if names is None:
            return self._after_run(positions, self._accepting_names)
        reached = 0
        for name in names:
            reached |= self._after_literal(positions, name)
        return reached

    def _after_more_names(self, positions: int) -> int:
        """Read ", NAME" any number of times."""
        reached = 0
        while positions:
            reached |= positions
            positions = self._after_name(self._after_literal(positions, ", "), self._names.nodes) & ~reached
        return reached

    def _after_run(self, positions: int, accepting: int) -> int:
        """Read one or more characters, each of which the parts at `accepting` can match."""
        reached = 0
        while positions:
            positions = self._after_character(positions, accepting) & ~reached
            reached |= positions
        return reached

    def _after_literal(self, positions: int, text: str) -> int:
        for character in text:
            if not positions:
                break
            if character not in self._accepting:
                self._accepting[character] = self._positions_before(partial(fnmatchcase, character))
            positions = self._after_character(positions, self._accepting[character])
        return positions

    def _after_character(self, positions: int, accepting: int) -> int:
        """A star keeps its position. Any other part that accepts the character is used up."""
        advanced = (positions & accepting & ~self._stars) << 1
        return self._past_stars(advanced | (positions & self._stars))

    def _past_stars(self, positions: int) -> int:
        """Add the position after each star, because a star can match nothing."""
        return positions | (positions & self._stars) << 1

    @cached_property
    def _accepting_digits(self) -> int:
        return self._positions_before(lambda part: _accepts_any(part, f"{string.digits}."))

    @cached_property
    def _accepting_names(self) -> int:
        """A name can contain any character except a space."""
        return self._positions_before(lambda part: _accepts_any(part, part.replace(" ", "") + _VISIBLE))

    def _positions_before(self, is_wanted: Callable[[str], bool]) -> int:
        return sum(1 << index for index, part in enumerate(self._parts) if is_wanted(part))


def _accepts_any(part: str, characters: str) -> bool:
    return any(fnmatchcase(character, part) for character in characters)
