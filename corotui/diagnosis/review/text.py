"""Renders the outcome of a failure as the cells of a table row."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from corotui.cluster.phrasing import FEW_NAMES, format_date, format_list
from corotui.cluster.short_names import table_labels
from corotui.diagnosis.review.model import (
    Caveat,
    Component,
    FailureOutcome,
    Fate,
    FencingMethod,
    LastTest,
    PredictedFencing,
    SingleFailure,
    TrialStatus,
)
from corotui.resets.consequences import ResetReason
from corotui.stack.pacemaker.data_loss import describe_data

HEADINGS = ("if this fails", "quorum", "fencing", "services")
TEST_HEADINGS = ("failure of", "last failover test")

_RESET_BY = {ResetReason.QUORUM_POLICY: "no-quorum-policy", ResetReason.PROXMOX_HA: "Proxmox HA"}
_FATES = {
    Fate.MOVES: ("moves to {node}", "move to {node}"),
    Fate.PROMOTED: ("is promoted on {node}", "are promoted on {node}"),
    Fate.RESTARTS: ("restarts on {node}", "restart on {node}"),
    Fate.DOWN: ("stays down", "stay down"),
    Fate.NO_PRIMARY: ("has no primary", "have no primary"),
    Fate.TWICE: ("runs twice", "run twice"),
    Fate.UNKNOWN: ("could not be simulated", "could not be simulated"),
}
"""The singular and the plural phrase for each fate."""
_CAVEATS = {
    Caveat.AGENT: "depends on the agent",
    Caveat.ELECTION: "or on the standby that the agent elects",
    Caveat.REGISTRATION: "the former primary needs manual registration",
    Caveat.REPAIR: "the former primary needs a repair",
    Caveat.NO_CURRENT_DATA: "no standby has current data",
}


class Phrase(NamedTuple):
    """One statement in a table cell."""

    text: str
    is_bad: bool = False


def with_table_names(outcomes: Sequence[FailureOutcome]) -> list[FailureOutcome]:
    """Return the outcomes for display, without the domains of the nodes."""
    labels = table_labels(name for item in outcomes for name in (*item.failure.lost, *item.failure.survivors))

    def label(name: str) -> str:
        return labels.get(name, name)

    def shorten(outcome: FailureOutcome) -> FailureOutcome:
        failure = outcome.failure
        fencing = [
            replace(item, node=label(item.node), executors=tuple(map(label, item.executors)))
            for item in outcome.fencing
        ]
        return replace(
            outcome,
            failure=replace(failure, subject=label(failure.subject), survivors=tuple(map(label, failure.survivors))),
            fencing=tuple(fencing),
            resets=tuple(replace(item, node=label(item.node)) for item in outcome.resets),
            services=tuple(
                # The connection to a remote node has that node's name.
                replace(item, service=label(item.service), node=label(item.node))
                for item in outcome.services
            ),
        )

    return list(map(shorten, outcomes))


def outcome_cells(outcome: FailureOutcome) -> tuple[tuple[Phrase, ...], ...]:
    """Return the statements for each column in HEADINGS."""
    return (
        (Phrase(describe_failure(outcome.failure)),),
        (_quorum(outcome.failure),),
        tuple(_fencing(outcome)) or (Phrase("none"),),
        tuple(_services(outcome)) or (Phrase("not affected"),),
    )


def describe_failure(failure: SingleFailure) -> str:
    """Return the name of the failed component, such as "node1" or "link 0"."""
    if failure.component is Component.DEVICE:
        return "quorum device"
    return f"link {failure.subject}" if failure.component is Component.LINK else failure.subject


def last_test_cells(outcomes: Sequence[FailureOutcome]) -> list[tuple[tuple[Phrase, ...], ...]]:
    """Return the cells for TEST_HEADINGS. Failures with the same result share a row."""
    groups: dict[Phrase, list[str]] = {}
    for outcome in outcomes:
        if outcome.last_test is not None:
            groups.setdefault(describe_last_test(outcome.last_test), []).append(describe_failure(outcome.failure))
    if len(groups) == 1 and len(outcomes) > 1:
        groups = {result: ["all of the above"] for result in groups}
    return [((Phrase(", ".join(names)),), (result,)) for result, names in groups.items()]


def describe_last_test(test: LastTest) -> Phrase:
    """Return a statement such as "tested 2026-12-19"."""
    if test.at is None:
        return Phrase("never tested")
    date = format_date(test.at)
    match test.status:
        case TrialStatus.FAILED:
            return Phrase(f"failed {date} ({test.case}){', changed since' if test.has_changed else ''}", is_bad=True)
        case TrialStatus.CHANGED:
            return Phrase(f"changed since the test of {date}")
        case TrialStatus.UNCONFIRMED:
            return Phrase(f"tested {date}, changes since are unknown")
        case _:
            return Phrase(f"tested {date}")


def _quorum(failure: SingleFailure) -> Phrase:
    if not failure.keeps_quorum:
        return Phrase("lost", is_bad=True)
    if failure.is_race:
        return Phrase("kept on each side")
    counted = "" if failure.votes is None else f", {failure.votes} of {failure.total_votes}"
    where = f" on {_names(failure.survivors)}" if failure.lost and failure.component is Component.LINK else ""
    return Phrase(f"kept{where}{counted}")


def _fencing(outcome: FailureOutcome) -> Iterator[Phrase]:
    groups: dict[FencingMethod, list[PredictedFencing]] = {}
    for fencing in outcome.fencing:
        groups.setdefault(fencing.method, []).append(fencing)
    for group in groups.values():
        yield from _method(outcome.failure, group)
    if outcome.resets:
        cause = _RESET_BY.get(outcome.resets[0].reason, "SBD")
        yield Phrase(f"{cause} resets {_names([reset.node for reset in outcome.resets])}", is_bad=True)


def _method(failure: SingleFailure, group: Sequence[PredictedFencing]) -> Iterator[Phrase]:
    first = group[0]
    nodes = _names([fencing.node for fencing in group])
    latest = max(fencing.latest for fencing in group)
    after = f"after {first.earliest} s" if first.earliest == latest else f"after {first.earliest} to {latest} s"
    match first.method:
        case FencingMethod.DEVICE if failure.is_race:
            yield Phrase(f"the faster side fences the other with {_names(first.devices)}, {after}")
        case FencingMethod.DEVICE:
            target = "" if failure.component is Component.NODE else f"{nodes} "
            executors = " or ".join(first.executors[:2])
            yield Phrase(f"{target}by {executors} with {_names(first.devices)}, {after}")
        case FencingMethod.WATCHDOG:
            yield Phrase(f"{nodes} by watchdog, {after}")
        case FencingMethod.NO_DEVICE:
            yield Phrase(f"no working device covers {nodes}", is_bad=True)
        case FencingMethod.NO_QUORUM:
            yield Phrase("impossible without quorum", is_bad=True)
        case FencingMethod.DISABLED:
            yield Phrase("disabled", is_bad=True)
        case FencingMethod.POSTPONED:
            yield Phrase("postponed in maintenance mode", is_bad=True)
        case FencingMethod.UNKNOWN:
            yield Phrase("unknown", is_bad=True)
        case FencingMethod.NOT_USED:
            pass


def _services(outcome: FailureOutcome) -> Iterator[Phrase]:
    groups: dict[tuple[Fate, str, Caveat | None], list[str]] = {}
    for service in sorted(outcome.services, key=lambda service: not service.fate.is_outage):
        groups.setdefault((service.fate, service.node, service.caveat), []).append(service.service)
    for (fate, node, caveat), names in groups.items():
        if caveat is Caveat.STATE_UNKNOWN:
            yield Phrase(f"unknown for {_names(names)}")
            continue
        note = "" if caveat is None else f" ({_CAVEATS[caveat]})"
        yield Phrase(f"{describe_fate(names, fate, node)}{note}", fate.is_outage)
    if outcome.recovery_seconds is not None:
        yield Phrase(f"down for about {outcome.recovery_seconds} s")
    for data in outcome.data:
        kept = f"{data.service} loses no synchronously committed data"
        yield Phrase(describe_data(data) if data.may_lose_data else kept)
    if outcome.waiting_writes:
        yield Phrase(describe_waiting_writes(outcome.waiting_writes))


def describe_waiting_writes(services: Sequence[str]) -> str:
    return f"writes to {_names(services)} wait until the synchronous standby returns or is dropped"


def describe_fate(services: Sequence[str], fate: Fate, node: str = "") -> str:
    """Return what happens to some services, such as "db and vip move to node2"."""
    singular, plural = _FATES[fate]
    is_plural = len(services) > 1 or " " in services[0]  # a resource ID has no spaces, but "HA guests" does
    return f"{_names(services)} {(plural if is_plural else singular).format(node=node)}"


def _names(names: Sequence[str]) -> str:
    return format_list(names, most=FEW_NAMES)
