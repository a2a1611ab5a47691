"""The one rule that links evidence to a fault: both the time and the subject must fit. Pure.

Faults follow each other within seconds, and one node can have several at once. So neither a near time nor a common name
is enough. Give each side an `Extent`. The allowance for a delay belongs into the extent of the side that has the delay,
with its mechanism: a lost token is logged a token timeout late, so the extent of that loss begins earlier.
"""

from collections.abc import Callable, Iterable
from math import inf

from corotui.classes import dataclass


@dataclass(frozen=True, slots=True)
class Extent:
    """When a symptom, a log line, a change or a diagnosis was the case, and what it was about."""

    since: float
    until: float = inf
    subjects: frozenset[str] = frozenset()
    """The names of its nodes or resources. It is empty if it concerns the whole cluster."""


def lasting(since: float, until: float = inf, subjects: Iterable[str] = ()) -> Extent:
    """Return the extent of a state. Without an end, it still lasts."""
    return Extent(since, until, frozenset(subjects) - {""})


def moment(at: float, subjects: Iterable[str] = ()) -> Extent:
    """Return the extent of a single event."""
    return lasting(at, at, subjects)


def belongs_to(evidence: Extent, fault: Extent) -> bool:
    """True if the evidence was the case while the fault lasted, and they have a subject in common."""
    if evidence.since > fault.until or evidence.until < fault.since:
        return False
    if not evidence.subjects or not fault.subjects:
        return True
    return not evidence.subjects.isdisjoint(fault.subjects)


def owner_of[Fault](evidence: Extent, faults: Iterable[Fault], extent_of: Callable[[Fault], Extent]) -> Fault | None:
    """Return the one fault that gets the evidence. Of those to which it belongs, that is the one that began last."""
    owner = None
    began = -inf
    for fault in faults:
        extent = extent_of(fault)
        if belongs_to(evidence, extent) and extent.since >= began:
            owner = fault
            began = extent.since
    return owner
