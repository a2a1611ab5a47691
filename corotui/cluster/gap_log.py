"""Collects the gaps of all queries that run within a context, so that an answer cannot forget to name one."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from corotui.cluster.gaps import QueryGap


class GapLog:
    """The gaps in the last answer of each node to each query."""

    def __init__(self) -> None:
        self._by_query: dict[tuple[str, str], tuple[QueryGap, ...]] = {}

    def note(self, node: str, query: str, gaps: tuple[QueryGap, ...]) -> None:
        self._by_query[node, query] = gaps

    @property
    def gaps(self) -> tuple[QueryGap, ...]:
        """One gap for each node, topic and tool."""
        distinct: dict[tuple[str, str, str], QueryGap] = {}
        for gaps in self._by_query.values():
            for gap in gaps:
                distinct.setdefault((gap.node, gap.topic, gap.failure.tool), gap)
        return tuple(distinct[key] for key in sorted(distinct))


_open_logs: ContextVar[tuple[GapLog, ...]] = ContextVar("open_logs", default=())


@contextmanager
def noting_gaps(log: GapLog) -> Iterator[GapLog]:
    """Let the queries of this task, and of the tasks that it starts, write to `log` too."""
    token = _open_logs.set((*_open_logs.get(), log))
    try:
        yield log
    finally:
        _open_logs.reset(token)


def note_gaps(node: str, query: str, gaps: Iterable[QueryGap]) -> None:
    """Record the gaps in a node's answer, in place of those in its previous answer to the same query."""
    found = tuple(gaps)
    for log in _open_logs.get():
        log.note(node, query, found)
