"""The contents of a report, independent of the kind of change and of the file format. Pure."""

import math
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import astuple
from enum import StrEnum

from corotui import __version__
from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.cluster.page import ReportBlock, ReportHeading, ReportParagraph, ReportTable, Tone
from corotui.cluster.phrasing import format_clock, format_datetime, format_list
from corotui.cluster.redaction import redact, without_login
from corotui.engine.observe.hanging_writes import WriteLog
from corotui.engine.observe.outages import MeasuredOutage, OutageCause, UnobservedPeriod
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.power.devices import configured_devices

_CAUSES = {
    OutageCause.CHANGE: "this change",
    OutageCause.FAILURE: "a failure",
    OutageCause.SOMEONE_ELSE: "someone else",
    OutageCause.EARLIER: "down before the change",
    OutageCause.UNKNOWN: "unknown",
}
_METHOD = (
    'The outages of services come from the operation records of Pacemaker. "At most" marks a time that only the '
    "queries of corotui show. Clients can need longer to reconnect. corotui queries each PostgreSQL primary to time "
    "the writes that wait for a synchronous standby, and can miss a wait of up to 3 s. For other software, hanging "
    "writes are not verified."
)
_WITH_PROBE = "The client's outage is the time for which the probe failed on the machine that ran corotui."
_WITHOUT_PROBE = "No probe was given, so the outage was not measured from a client."
_MAX_PAUSE = 3.0
"""The seconds between two outages of a service below which they count as one, because the queries are that coarse."""
_ADDRESS_PARAMETERS = ("ip", "ipaddr", "ipport", "plug", "port", "devices")


@dataclass(frozen=True, slots=True)
class ReportedDevice:
    """A fence device without its login."""

    name: str
    agent: str
    address: str
    """The parameters that locate the device, such as "ip=10.0.0.1 plug=3"."""
    targets: str
    """The host map or the host list."""


class TargetResult(StrEnum):
    """Whether all recoveries were within the target time. The values appear in JSON."""

    MET = "met"
    MISSED = "missed"
    NOT_VERIFIED = "not-verified"


@dataclass(frozen=True, slots=True)
class RecoveryTime:
    """The bounds of the time that a service or the client needed to recover, in seconds. The default is unknown."""

    least: float = 0.0
    most: float = math.inf


@dataclass(frozen=True, slots=True, kw_only=True)
class ChangeReport:
    """A report. Times are in Unix seconds. The text is neither escaped nor redacted yet."""

    kind: str
    cluster: str
    operator: str
    began: float
    ended: float
    outcome: Outcome
    result: str
    ticket: str
    probe: str
    recovery_target: float | None
    recoveries: Sequence[RecoveryTime]
    devices: tuple[ReportedDevice, ...]
    facts: Sequence[tuple[str, str]]
    sections: Sequence[ReportBlock]
    details: Mapping[str, object]
    """The facts and sections as JSON."""
    method: Sequence[str] = ()

    @property
    def title(self) -> str:
        return f"{self.kind} of the cluster {self.cluster}"

    @property
    def target_result(self) -> TargetResult | None:
        """None if there is no target."""
        if self.recovery_target is None:
            return None
        if any(recovery.least > self.recovery_target for recovery in self.recoveries):
            return TargetResult.MISSED
        if self.recoveries and all(recovery.most <= self.recovery_target for recovery in self.recoveries):
            return TargetResult.MET
        return TargetResult.NOT_VERIFIED

    @property
    def summary(self) -> str:
        """The outcome, and whether it has met the target."""
        result = self.target_result
        if result is None:
            return self.outcome.what
        target = f"The target recovery time of {self.recovery_target:.0f} s"
        if result is TargetResult.NOT_VERIFIED:
            return f"{self.outcome.what} {target} is not verified, because the measurements are incomplete."
        longest = max(item.most if result is TargetResult.MET else item.least for item in self.recoveries)
        return f"{self.outcome.what} {target} was {result} (longest: {longest:.1f} s)."

    def blocks(self) -> Iterator[ReportBlock]:
        """Yield everything below the title."""
        is_good = self.outcome.status in (RolloutStatus.DONE, RolloutStatus.NOTHING)
        is_bad = not is_good or self.target_result is TargetResult.MISSED
        yield ReportParagraph(self.summary, Tone.BAD if is_bad else Tone.PLAIN)
        target = self.target_result and f"{self.recovery_target:.0f} s, {self.target_result.replace('-', ' ')}"
        facts = [
            ("Result", self.result),
            ("Target recovery time", target),
            ("Ticket", self.ticket),
            ("Cluster", self.cluster),
            ("Operator", self.operator),
            ("Began", with_zone(self.began)),
            ("Ended", with_zone(self.ended)),
            ("Probe", self.probe.strip("`") or "none"),
            *self.facts,
            ("corotui", __version__),
        ]
        yield ReportTable((), [(label, value) for label, value in facts if value])
        yield from self.sections
        if self.devices:
            yield ReportHeading("Fence devices")
            yield ReportTable(("Device", "Agent", "Address", "Nodes"), [astuple(device) for device in self.devices])
        yield ReportHeading("Method")
        yield from map(ReportParagraph, (*self.method, _METHOD, _WITH_PROBE if self.probe else _WITHOUT_PROBE))

    def to_json(self) -> dict[str, object]:
        return {
            "cluster": self.cluster,
            "operator": self.operator,
            "corotui": __version__,
            "began": self.began,
            "ended": self.ended,
            "result": self.result,
            "what": self.summary,
            "ticket": self.ticket or None,
            "probe": self.probe.strip("`") or None,
            "recovery_target": self.recovery_target,
            "target_result": encode(self.target_result),
            "fence_devices": encode(self.devices),
            **self.details,
        }


def with_zone(at: float) -> str:
    return f"{format_datetime(at)} {time.strftime('%Z', time.localtime(at))}"


def reported_devices(cib: CibCopy) -> tuple[ReportedDevice, ...]:
    """Return the fence devices. A device appears several times if rules give the nodes different addresses."""
    devices = []
    for device in configured_devices(cib):
        for settings in list(device.by_node.values()) or [device.settings]:
            values = settings.parameters
            address = " ".join(
                f"{name}={without_login(values[name])}" for name in _ADDRESS_PARAMETERS if name in values
            )
            targets = values.get("pcmk_host_map") or values.get("pcmk_host_list", "")
            devices.append(ReportedDevice(device.name, device.agent, redact(address), redact(targets)))
    return tuple(dict.fromkeys(devices))


def outage_table(
    outages: Sequence[MeasuredOutage],
    writes: WriteLog,
    services: Iterable[str] = (),
    unobserved: Iterable[UnobservedPeriod] = (),
) -> ReportTable:
    """Return a row for each outage and each time without an observation, and for each of `services` that had none."""
    timed = [(outage.since, _outage_row(outage)) for outage in (*outages, *writes.waits)]
    for period in writes.blind:
        times = (format_clock(period.since), format_clock(period.until))
        timed.append((period.since, (period.service, *times, "writes not verified", "", "", "")))
    for gap in unobserved:
        times = (format_clock(gap.since), format_clock(gap.until))
        timed.append((gap.since, (gap.service, *times, "not observed", "", "", "")))
    rows = [row for _, row in sorted(timed)]
    listed = {row[0] for row in rows}
    rows += [(name, "", "", "no outage", "", "", "") for name in services if name not in listed]
    return ReportTable(("Service", "From", "Until", "Length", "Before", "After", "Cause"), rows)


def _outage_row(outage: MeasuredOutage) -> tuple[str, ...]:
    until = "writes still hang" if outage.writes_hung else "still down"
    length = ""
    if outage.until is not None:
        until = format_clock(outage.until)
        seconds = outage.until - outage.since
        length = f"at most {math.ceil(seconds)} s" if outage.is_upper_bound else f"{seconds:.0f} s"
        if outage.writes_hung:
            length = f"writes hung for {length}"
    places = (format_list(outage.sources), format_list(outage.targets))
    return (outage.service, format_clock(outage.since), until, length, *places, _CAUSES[outage.cause])


def recovery_times(outages: Sequence[MeasuredOutage], writes: WriteLog) -> Iterator[RecoveryTime]:
    """Yield the bounds of the times for which clients have waited. A failover and the wait after it are one time."""
    certain: dict[str, list[tuple[float, float]]] = {}
    possible: dict[str, list[tuple[float, float]]] = {}
    for outage in (*outages, *writes.waits):
        if outage.cause is OutageCause.EARLIER:
            continue
        if outage.until is None:
            yield RecoveryTime()
            continue
        latest = outage.until
        if outage.service in writes.seen_at and not outage.writes_hung:
            latest += _MAX_PAUSE  # a new primary waits for its standby, and the queries can miss a short wait
        possible.setdefault(outage.service, []).append((outage.since, latest))
        if not outage.is_upper_bound:
            certain.setdefault(outage.service, []).append((outage.since, outage.until))
    for period in writes.blind:
        possible.setdefault(period.service, []).append((period.since, period.until))
    for service, periods in possible.items():
        yield RecoveryTime(_longest_stretch(certain.get(service, [])), _longest_stretch(periods))


def _longest_stretch(periods: Iterable[tuple[float, float]]) -> float:
    longest = 0.0
    began = ended = -math.inf
    for since, until in sorted(periods):
        if since > ended + _MAX_PAUSE:
            began = since
        ended = max(ended, until)
        longest = max(longest, ended - began)
    return longest
