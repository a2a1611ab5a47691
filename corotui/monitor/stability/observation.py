"""What a machine was doing at some moment. An observation is not a cause."""

from collections.abc import Mapping
from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_age, format_clock, format_list, format_span
from corotui.logs.model import LogEvent


class ObservationKind(StrEnum):
    """The source of an observation. The values appear in JSON output."""

    JOB = "job"
    """A systemd unit was running its task, or had just been started."""
    CRON_JOB = "cron-job"
    CRON_START = "cron-start"
    """cron had started a job, and does not log when its jobs end."""
    JOURNAL_GAP = "journal-gap"
    SYSSTAT = "sysstat"
    LOAD = "load"
    """The figures that corotui has kept while it was monitoring."""
    UNREAD = "unread"


@dataclass(frozen=True, slots=True)
class Observation:
    """One thing that a node was doing."""

    kind: ObservationKind
    node: str
    at: float
    """When the job or the gap began, or the time that the figures are about."""
    subject: str = ""
    """The unit, the command without its possible secrets, or the busiest disk."""
    seconds: float | None = None
    """How long the job had been running, the length of the gap, or the interval of the samples."""
    lines: tuple[str, ...] = ()
    """The last lines before the gap."""
    figures: Mapping[str, float] = field(default=frozendict(), hash=False)
    """The highest values, by the keys of `FIGURES`."""

    @property
    def evidence(self) -> tuple[LogEvent, ...]:
        """Its text already has all that was read."""
        return ()


FIGURES = {
    "cpu-pressure": "CPU pressure {:.0f} %",
    "memory-pressure": "memory pressure {:.0f} %",
    "io-pressure": "I/O pressure {:.0f} %",
    "io-wait": "I/O wait {:.0f} %",
    "steal": "steal time {:.0f} %",
    "run-queue": "run queue {:.0f}",
    "disk-busy": "{disk} busy {:.0f} %",
}


def describe_observation(item: Observation) -> str:
    """Return the observation as sentences."""
    age = format_span(item.seconds or 0.0)
    match item.kind:
        case ObservationKind.JOB:
            return f"{item.subject} had been running on {item.node} for {age}."
        case ObservationKind.CRON_JOB:
            return f'The cron job "{item.subject}" had been running on {item.node} for {age}.'
        case ObservationKind.CRON_START:
            return f'cron had started "{item.subject}" on {item.node} {age} earlier.'
        case ObservationKind.JOURNAL_GAP:
            gap = f"No program on {item.node} logged anything for {age} after {format_clock(item.at)}."
            quotes = format_list([f'"{line}"' for line in item.lines])
            return f"{gap} Before that: {quotes}." if item.lines else gap
        case ObservationKind.SYSSTAT:
            return f"sysstat on {item.node}, averaged over {format_age(item.seconds or 0.0)}: {_figures(item)}."
        case ObservationKind.LOAD:
            return f"corotui measured on {item.node}: {_figures(item)}."
        case ObservationKind.UNREAD:
            return f"The jobs of {item.node} could not be read."


def _figures(item: Observation) -> str:
    """The highest share comes first, and figures that round to 0 are left out."""
    names = [name for name in FIGURES if item.figures.get(name, 0) > 0.5]
    names.sort(key=lambda name: (name == "run-queue", -item.figures[name]))
    return ", ".join(FIGURES[name].format(item.figures[name], disk=item.subject) for name in names) or "no load"
