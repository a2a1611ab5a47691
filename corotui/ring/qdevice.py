"""The quorum device on the nodes: what corosync-qdevice, its service and its certificates say, and what is wrong."""

from __future__ import annotations

import re
import time
from calendar import timegm
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from corotui.cluster.finding import Evidence, Finding, Remedy, Risk, Severity, worst_severity
from corotui.cluster.limits import bounded_lines, joined
from corotui.conf.constants import QNETD_PORT
from corotui.facts import daemons
from corotui.ring import tools
from corotui.ring.tools import parse_int
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, text_of

_PRINTED = {
    "ffsplit": "Fifty-Fifty split",
    "lms": "LMS",
    "on": "Supported",
    "off": "Unsupported",
    "required": "Required",
}
"""Values of algorithm and tls as corosync-qdevice-tool prints them."""


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate in a node's database, as certutil prints it."""

    subject: str = ""
    """Its common name. The cluster's certificate must have the name of the cluster."""
    issuer: str = ""
    """The common name of the authority that signed it."""
    not_before: float = 0.0
    """When it becomes valid, Unix seconds."""
    not_after: float = 0.0
    """When it expires, Unix seconds."""


@dataclass(frozen=True, slots=True)
class QdeviceStatus:
    """What corosync-qdevice says of itself: `corosync-qdevice-tool -s -v`."""

    cluster_name: str = ""
    """Name under which it announces the cluster to qnetd."""
    host: str = ""
    """Host and port of qnetd."""
    algorithm: str = ""
    """How votes are given, as printed: "LMS", "Fifty-Fifty split"."""
    state: str = ""
    """Its connection: "Connected", "Connecting", "Connect failed"."""
    tls: str = ""
    """Whether the connection is encrypted, as printed."""
    tls_setting: str = ""
    """The setting of tls that it was started with, as printed: "Required"."""
    casts_vote: bool = False
    """Whether it tells corosync to count its vote."""

    @property
    def is_connected(self) -> bool:
        """Whether qnetd has accepted the connection."""
        return self.state == "Connected"


@dataclass(frozen=True, slots=True)
class QdeviceReport:
    """The quorum device on one node."""

    node: str
    """Name of the node."""
    host: str = ""
    """Host of qnetd in the running configuration, "" if no device is configured."""
    port: int = QNETD_PORT
    """TCP port of qnetd."""
    algorithm: str = ""
    """The configured algorithm: ffsplit, lms."""
    model: str = ""
    """Kind of the device, "" if none is configured."""
    tls: str = "on"
    """The configured tls: on, off, required."""
    installed: bool = False
    """Whether there is a service corosync-qdevice."""
    active: str = ""
    """State of the service: active, inactive, failed …; "" if the node did not tell."""
    enabled: bool = False
    """Whether the service starts with the machine."""
    status: QdeviceStatus | None = None
    """What the daemon says, None if it does not answer."""
    certificate: Certificate | None = None
    """The cluster's certificate, None if the node has none or did not tell."""
    tells_certificates: bool = False
    """Whether the node told which certificates it has. It does not if certutil hangs or is missing, or without root."""
    ca: Certificate | None = None
    """The certificate of qnetd's authority, None if the node has none or did not tell."""
    clock: float | None = None
    """The node's clock, Unix seconds; validity of certificates is judged by it."""
    unreachable: str = ""
    """Why qnetd's port cannot be reached from the node, "" if it can or was not tried."""
    log: tuple[str, ...] = ()
    """The last lines of corosync-qdevice's log, oldest first."""
    error: str = ""
    """Why the node did not answer."""

    @property
    def configured(self) -> bool:
        """Whether the running corosync has a quorum device."""
        return bool(self.model)

    @property
    def votes(self) -> bool:
        """Whether the device is connected on this node and casts its vote."""
        return self.status is not None and self.status.is_connected and self.status.casts_vote

    @property
    def unread(self) -> tuple[str, ...]:
        """The settings that the service still uses although corosync.conf has others by now, a phrase each."""
        if self.status is None or not self.configured:
            return ()
        pairs = (
            (self.status.host, f"{self.host}:{self.port}"),
            (self.status.algorithm, _PRINTED.get(self.algorithm, "")),
            (self.status.tls_setting, _PRINTED.get(self.tls, "")),
        )
        return tuple(f"{used}, not {written}" for used, written in pairs if used and written and used != written)

    def to_json(self) -> dict[str, object]:
        """The report as a JSON object."""
        status = self.status
        return {
            "node": self.node,
            "configured": self.configured,
            "host": self.host,
            "port": self.port,
            "algorithm": self.algorithm,
            "service": self.active,
            "enabled": self.enabled,
            "state": status.state if status else "",
            "cluster": status.cluster_name if status else "",
            "tls": status.tls if status else "",
            "votes": self.votes,
            "certificate": None
            if self.certificate is None
            else {
                "cluster": self.certificate.subject,
                "issuer": self.certificate.issuer,
                "valid_from": self.certificate.not_before,
                "valid_until": self.certificate.not_after,
            },
            "unreachable": self.unreachable,
            "error": self.error,
        }


QDEVICE_SECTIONS = r"""
# corosync-qdevice-tool connects to a socket below /run/corosync-qdevice, where only root can write: no guard is needed.
# Nor can another user read the certificates, so that only root is told of them.
device_setting() { printf '%s\n' "$device_map" | sed -n "s/^quorum\.device\.net\.$1 (str) = //p" | head -n 1; }
device_unit() {
    [ -d /run/systemd/system ] || return 127
    command -v corosync-qdevice >/dev/null 2>&1 || { echo LoadState=not-found && return; }
    limit 5 systemctl show corosync-qdevice.service -p LoadState -p ActiveState -p UnitFileState
}
device_certificate() { limit 5 certutil -L -d /etc/corosync/qdevice/net/nssdb -n "$1" 2>&1 | head -n 12; }
device_log() {
    [ -d /run/systemd/system ] || return 127
    limit 5 journalctl -q --no-pager -o short-iso --since -30min _SYSTEMD_UNIT=corosync-qdevice.service | tail -n 20
}
# bash is what every distribution of corosync has for a TCP connection; without it nothing is said.
device_reach() {
    command -v bash >/dev/null 2>&1 || return 127
    timeout 3 bash -c 'exec 3<>"/dev/tcp/$1/$2"' bash "$1" "$2" 2>&1 && return
    [ $? != 124 ] || echo "no answer within 3 s"
    return 1
}
device_map=$(ask corosync-cmapctl quorum.device.)
section device-unit device_unit
if [ -n "$device_map" ] || [ -e /etc/corosync/qdevice/net/nssdb ]; then
    section device-keys printf %s "$device_map"
    section device-clock date +%s
    if [ "$(id -u)" = 0 ]; then
        section device-tool limit 5 corosync-qdevice-tool -s -v
        section device-certificate device_certificate "Cluster Cert"
        section device-ca device_certificate "QNet CA"
    fi
    host=$(device_setting host) port=$(device_setting port)
    [ -z "$host" ] || section device-reach device_reach "$host" "${port:-5403}"
    section device-log device_log
fi
"""

SCRIPT = FramedScript(QDEVICE_SECTIONS, name="qdevice")
"""Asks one node about its quorum device, and whether the package is there if it has none. Changes nothing."""


_FIELD = re.compile(r"^\s{0,12}([A-Z][A-Za-z -]{1,40}?)\s*:\s*(.*?)\s*$")
_NAME = re.compile(r'CN=([^",]{1,255})')
_TIME = "%a %b %d %H:%M:%S %Y"  # certutil prints GMT


def parse_report(node: str, sections: Mapping[str, OutputSection]) -> QdeviceReport:
    """Returns what the sections of QDEVICE_SECTIONS say."""
    text = partial(text_of, sections)
    keys = tools.parse_map(text("device-keys"))
    unit = daemons.service(text("device-unit"))
    reach = sections.get("device-reach", MISSING_SECTION)
    failed = reach.exit_code not in (0, 127, None)
    certificate = sections.get("device-certificate", MISSING_SECTION)
    model = keys.get("quorum.device.model", "")
    return QdeviceReport(
        node=node,
        host=keys.get("quorum.device.net.host", ""),
        port=parse_int(keys.get("quorum.device.net.port")) or QNETD_PORT,
        algorithm=keys.get("quorum.device.net.algorithm", "ffsplit" if model else ""),
        model=model,
        tls=keys.get("quorum.device.net.tls", "on").lower(),
        installed=unit.load not in ("", "not-found"),
        active=unit.active,
        enabled=unit.enabled == "enabled",
        status=parse_status(text("device-tool")),
        certificate=parse_certificate(certificate.text),
        tells_certificates=bool(certificate.text.strip()) and not certificate.timed_out,
        ca=parse_certificate(text("device-ca")),
        clock=parse_int(text("device-clock").strip()),
        unreachable=_last_words(reach.text) if failed else "",
        log=tuple(line for line in bounded_lines(text("device-log"), 20) if line.strip()),
    )


def _fields(text: str) -> dict[str, str]:
    """The lines "NAME: VALUE", the first of each name."""
    matches = [match for line in bounded_lines(text, 2_000) if (match := _FIELD.match(line))]
    return {match[1]: match[2] for match in reversed(matches)}


def parse_status(text: str) -> QdeviceStatus | None:
    """Parses the output of `corosync-qdevice-tool -s -v`; None for any other text."""
    fields = _fields(text)
    if "Model" not in fields:
        return None
    poll = fields.get("Poll timer running", "")
    return QdeviceStatus(
        cluster_name=fields.get("Cluster name", ""),
        host=fields.get("QNetd host", ""),
        algorithm=fields.get("Algorithm", ""),
        state=fields.get("State", ""),
        tls=fields.get("TLS active", ""),
        tls_setting=fields.get("TLS", ""),
        casts_vote=poll.startswith("Yes") and "cast vote" in poll,
    )


def parse_certificate(text: str) -> Certificate | None:
    """Parses the first lines that `certutil -L -n NICKNAME` prints of a certificate; None for any other text."""
    fields = _fields(text)
    begin = _time(fields.get("Not Before", ""))
    end = _time(fields.get("Not After", ""))
    subject = _NAME.search(fields.get("Subject", ""))
    if begin is None or end is None or subject is None:
        return None
    issuer = _NAME.search(fields.get("Issuer", ""))
    return Certificate(subject[1], issuer[1] if issuer else "", begin, end)


def _time(text: str) -> float | None:
    try:
        return float(timegm(time.strptime(text, _TIME)))
    except (ValueError, OverflowError):
        return None


def _last_words(text: str) -> str:
    """What bash or `timeout` says of a connection, without the names of shell and socket."""
    lines = [line for line in bounded_lines(text, 20) if line.strip()]
    return lines[-1].rsplit(": ", 1)[-1].strip() if lines else "no connection"


_CERTUTIL = "certutil -L -d /etc/corosync/qdevice/net/nssdb -n"
CLUSTER_CERTIFICATE = f"{_CERTUTIL} 'Cluster Cert'"
_AUTHORITY = f"{_CERTUTIL} 'QNet CA'"
_TOOL = "corosync-qdevice-tool -s"
_SOON = 30 * 24 * 3600.0  # seconds before a certificate expires at which that is said


def find_qdevice_faults(
    reports: Sequence[QdeviceReport], cluster_name: str, members: Collection[str]
) -> tuple[Finding, ...]:
    """Returns what is wrong with the quorum device; empty if no node has one.

    `cluster_name`: totem.cluster_name, under which qnetd knows the cluster. `members`: names of the nodes in the ring.
    A node outside of the ring gets no vote, which is right: the device exists for that.
    """
    findings: list[Finding] = []
    unreachable: list[QdeviceReport] = []
    for report in reports:
        if report.error or not report.configured:
            continue
        causes = [*_certificate(report, cluster_name)]
        if report.active not in ("active", "") and not report.votes:
            findings += (_not_running(report), *causes)
            continue
        findings += causes
        connected = report.status is not None and report.status.is_connected
        if not connected and report.unreachable:
            unreachable.append(report)
        elif report.status and not connected and worst_severity(causes) is not Severity.ERROR:
            findings.append(_not_connected(report))
        elif connected and not report.votes:
            findings.append(_no_vote(report, inside=report.node in members))
    if unread := [report for report in reports if report.unread]:
        findings.append(_unread(unread))
    if unreachable:
        findings.insert(0, _unreachable(unreachable, len(reports)))
    return tuple(findings)


def _not_running(report: QdeviceReport) -> Finding:
    what = "is not installed" if not report.installed else f"does not run ({report.active})"
    start = Remedy(
        title="start corosync-qdevice",
        node=report.node,
        commands=("systemctl reset-failed corosync-qdevice 2>/dev/null; systemctl start corosync-qdevice",),
        risk=Risk.NONE,
        consequence="the device casts its vote there again",
        verify="systemctl --quiet is-active corosync-qdevice",
    )
    manual = Remedy(title="install corosync-qdevice", node=report.node, manual="`corotui qdevice add` installs it.")
    return Finding(
        Severity.ERROR,
        "qdevice-not-running",
        f"corosync-qdevice {what} on {report.node}, and corosync.conf has a quorum device.",
        node=report.node,
        why="corosync on this node counts no vote of the device, so it may lose quorum before the other nodes do.",
        evidence=(
            Evidence(f"ActiveState={report.active}", report.node, "systemctl show corosync-qdevice"),
            *_log(report),
        ),
        remedies=(start if report.installed else manual,),
    )


def _certificate(report: QdeviceReport, cluster_name: str) -> Iterator[Finding]:
    """Faults of the node's certificates, which qnetd checks when a node connects."""
    if report.tls in ("off", "no", "0"):
        return
    node = report.node
    certificate = report.certificate
    renew = Remedy(
        title="make the certificates anew",
        node=node,
        manual=f"`corotui qdevice add {report.host}` makes them; the device stays in corosync.conf.",
    )
    if certificate is None:
        if report.votes or not report.tells_certificates:
            return
        yield Finding(
            Severity.ERROR,
            "qdevice-certificate-missing",
            f"{node} has no certificate of the cluster for the quorum device.",
            node=node,
            why="Without it corosync-qdevice does not start, or qnetd refuses it.",
            evidence=(Evidence("no certificate named Cluster Cert", node, CLUSTER_CERTIFICATE), *_log(report)),
            remedies=(renew,),
        )
        return
    yield from _validity(report, "the cluster", certificate, CLUSTER_CERTIFICATE, renew)
    yield from _validity(report, "qnetd's authority", report.ca, _AUTHORITY, _new_authority(report))
    if cluster_name and certificate.subject != cluster_name:
        yield Finding(
            Severity.ERROR,
            "qdevice-cluster-name",
            f"The certificate on {node} is for the cluster {certificate.subject}, and the cluster is {cluster_name}.",
            node=node,
            why="qnetd takes a node only if its certificate names the cluster that it speaks for.",
            evidence=(Evidence(f'Subject: "CN={certificate.subject}"', node, CLUSTER_CERTIFICATE), *_state(report)),
            remedies=(renew,),
        )


def _new_authority(report: QdeviceReport) -> Remedy:
    """A new authority for qnetd. `qdevice add` makes one only where there is none, so the old one has to go first."""
    return Remedy(
        title="make the certificates of the qnetd host anew",
        privileged=False,
        manual=f"On {report.host}: `systemctl stop corosync-qnetd`, and move /etc/corosync/qnetd/nssdb away. Then run "
        f"`corotui qdevice add {report.host}` for every cluster that uses it; until then it casts no vote there.",
    )


def _validity(
    report: QdeviceReport, which: str, certificate: Certificate | None, source: str, renew: Remedy
) -> Iterator[Finding]:
    if certificate is None or report.clock is None:
        return
    node = report.node
    now = report.clock
    evidence = (
        Evidence(
            f"valid from {day(certificate.not_before)} to {day(certificate.not_after)}, and the node's clock says "
            f"{day(now)}",
            node,
            source,
        ),
        *_state(report),
    )
    severity = Severity.ERROR
    remedies: tuple[Remedy, ...] = (renew,)
    if now > certificate.not_after:
        code = "expired"
        what = f"expired on {day(certificate.not_after)}"
        why = "qnetd refuses the node as soon as it has to connect again."
    elif now < certificate.not_before:
        code = "early"
        what = f"is not valid before {day(certificate.not_before)}"
        why = "Its clock was ahead when it was signed, or the node's clock is behind; qnetd refuses the node."
        remedies = (Remedy("set the clock", node, manual="Set the clocks of node and qnetd host."), renew)
    elif certificate.not_after - now < _SOON:
        code = "expires"
        what = f"expires on {day(certificate.not_after)}"
        why = "From then on qnetd refuses the node when it connects."
        severity = Severity.WARNING
    else:
        return
    yield Finding(
        severity,
        f"qdevice-certificate-{code}",
        f"The certificate of {which} on {node} {what}.",
        node=node,
        why=why,
        evidence=evidence,
        remedies=remedies,
    )


def _unread(reports: Sequence[QdeviceReport]) -> Finding:
    first = reports[0]
    return Finding(
        Severity.WARNING,
        "qdevice-settings-unread",
        f"corosync-qdevice runs with other settings than corosync.conf has, on {joined([r.node for r in reports])}.",
        node=first.node if len(reports) == 1 else None,
        why="It reads them only when it starts. The vote that counts now comes by the old ones; whether the new ones "
        "give one shows at its next start.",
        evidence=tuple(Evidence(text, report.node, _TOOL) for report in reports for text in report.unread),
        remedies=(
            Remedy(
                title="start it with the new settings",
                manual=f"`corotui qdevice add {first.host}` does that, and goes back if the device does not vote then.",
            ),
        ),
    )


def _unreachable(reports: Sequence[QdeviceReport], count: int) -> Finding:
    first = reports[0]
    names = joined([report.node for report in reports])
    everywhere = len(reports) == count
    return Finding(
        Severity.ERROR,
        "qnetd-unreachable",
        f"qnetd on {first.host}, TCP port {first.port}, cannot be reached from {names}.",
        node=None if everywhere or len(reports) > 1 else first.node,
        why="corosync-qnetd does not run there, its firewall drops the port, or the host is off. Until it answers, the "
        "device casts no vote."
        if everywhere
        else "Other nodes reach it: look at the way from these nodes, and at the firewall of the host.",
        evidence=tuple(
            Evidence(
                f"{report.unreachable}; state: {report.status.state if report.status else '?'}", report.node, _TOOL
            )
            for report in reports
        ),
        remedies=(
            Remedy(
                title="start corosync-qnetd and open its port",
                privileged=False,
                manual=f"On {first.host}: `systemctl start corosync-qnetd`, and let TCP port {first.port} in.",
            ),
        ),
    )


def _not_connected(report: QdeviceReport) -> Finding:
    return Finding(
        Severity.ERROR,
        "qdevice-not-connected",
        f"corosync-qdevice on {report.node} is not connected to qnetd on {report.host}, although its port answers.",
        node=report.node,
        why="qnetd refuses the connection. Its own log says why: `journalctl -u corosync-qnetd` on that host.",
        evidence=(*_state(report), *_log(report)),
        certain=False,
    )


def _no_vote(report: QdeviceReport, *, inside: bool) -> Finding:
    return Finding(
        Severity.ERROR if inside else Severity.INFO,
        "qdevice-vote-not-cast",
        f"qnetd on {report.host} gives {report.node} no vote, although it is connected.",
        node=report.node,
        why="It votes for another part of the ring, or for none: look whether all nodes see each other and have the "
        "same algorithm."
        if inside
        else "It votes for another part of the ring, since this node is cut off from the others.",
        evidence=_state(report),
        certain=not inside,
    )


def _state(report: QdeviceReport) -> tuple[Evidence, ...]:
    if report.status is None:
        return ()
    vote = "casts its vote" if report.status.casts_vote else "casts no vote"
    return (Evidence(f"state: {report.status.state}, {vote}", report.node, _TOOL),)


def _log(report: QdeviceReport) -> tuple[Evidence, ...]:
    return tuple(Evidence(line, report.node, "journal of corosync-qdevice") for line in report.log[-1:])


def day(seconds: float) -> str:
    """Returns a day as ISO 8601 writes it, in UTC."""
    try:
        return time.strftime("%Y-%m-%d", time.gmtime(seconds))
    except (ValueError, OverflowError, OSError):
        return "?"
