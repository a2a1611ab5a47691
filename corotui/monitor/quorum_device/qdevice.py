"""Query and check the quorum device on the nodes: corosync-qdevice, its service and its certificates."""

import re
import time
from calendar import timegm
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import field
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, SEEN, Basis, inferred
from corotui.cluster.dataclass_json import NOT_STORED
from corotui.cluster.finding import Evidence, Finding, Remedy, Risk, Severity, worst_severity
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import bounded_lines, joined
from corotui.cluster.text import parse_int
from corotui.conf.constants import QNETD_PORT
from corotui.logs.messages.explain import last_line
from corotui.monitor import tools
from corotui.monitor.quorum_device.qnetd_handshake import HANDSHAKE_FUNCTIONS, uses_other_authority
from corotui.patterns import regex
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, text_seen
from corotui.stack.facts import daemons

UNREACHABLE = "qnetd-unreachable"
NOT_CONNECTED = "qdevice-not-connected"
VOTE_NOT_CAST = "qdevice-vote-not-cast"

_PRINTED = {
    "ffsplit": "Fifty-Fifty split",
    "lms": "LMS",
    "on": "Supported",
    "off": "Unsupported",
    "required": "Required",
}
"""The values of the `algorithm` and `tls` options as corosync-qdevice-tool prints them."""

_DEFAULT_TIMEOUT = 10_000  # milliseconds (corosync-qdevice(8))
_DEFAULT_SYNC_TIMEOUT = 30_000


@dataclass(frozen=True, slots=True)
class Certificate:
    """A certificate in a node's database, as certutil prints it."""

    subject: str = ""
    """The certificate's common name. For the cluster certificate, this must equal the cluster name."""
    issuer: str = ""
    """The common name of the CA that signed the certificate."""
    not_before: float = 0.0
    """The start of the validity period, in Unix seconds."""
    not_after: float = 0.0
    """The end of the validity period, in Unix seconds."""


@dataclass(frozen=True, slots=True)
class QdeviceStatus:
    """The output of `corosync-qdevice-tool -s -v`."""

    cluster_name: str = ""
    """The cluster name that corosync-qdevice sends to qnetd."""
    host: str = ""
    """Host and port of qnetd."""
    algorithm: str = ""
    """The voting algorithm as corosync-qdevice-tool prints it: "LMS" or "Fifty-Fifty split"."""
    state: str = ""
    """The connection state: "Connected", "Connecting" or "Connect failed"."""
    tls: str = ""
    """Whether the connection to qnetd is encrypted, as corosync-qdevice-tool prints it."""
    tls_setting: str = ""
    """The `tls` setting that corosync-qdevice was started with, in the tool's spelling, such as "Required"."""
    casts_vote: bool = False
    """Whether corosync-qdevice is casting its vote."""
    timeout: int | None = None
    """The value of quorum.device.timeout that corosync-qdevice loaded, in milliseconds."""
    sync_timeout: int | None = None
    """The value of quorum.device.sync_timeout that corosync-qdevice loaded, in milliseconds."""
    tie_breaker: str = ""
    """The tie breaker that corosync-qdevice loaded: "lowest", "highest" or a node ID."""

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
    """The configured voting algorithm of the quorum device: ffsplit or lms."""
    model: str = ""
    """The device model; empty if no device is configured."""
    tls: str = "on"
    """The configured value of the quorum device's `tls` option: on, off or required."""
    installed: bool = False
    """Whether the corosync-qdevice service exists."""
    active: str = ""
    """The state of the corosync-qdevice service, such as active, inactive or failed; empty if unknown."""
    enabled: bool = False
    """Whether the corosync-qdevice service starts at boot."""
    status: QdeviceStatus | None = None
    """The status of corosync-qdevice; None if the daemon does not respond."""
    certificate: Certificate | None = None
    """The cluster certificate; None if it is missing or could not be read."""
    tells_certificates: bool = False
    """Whether the certificates could be listed. This requires root and a working certutil."""
    ca: Certificate | None = None
    """The qnetd CA certificate; None if it is missing or could not be read."""
    clock: float | None = None
    """The node's current time in Unix seconds, against which the certificates are validated."""
    unreachable: str = ""
    """Why the qnetd port is unreachable from the node; empty if it is reachable or was not tested."""
    log: tuple[str, ...] = ()
    """The last lines of corosync-qdevice's log, oldest first."""
    error: str = ""
    """Why the node did not respond."""
    timeout: int = _DEFAULT_TIMEOUT
    """How long corosync counts a vote, in milliseconds (quorum.device.timeout)."""
    sync_timeout: int = _DEFAULT_SYNC_TIMEOUT
    """How long corosync waits for a vote after a membership change, in milliseconds (quorum.device.sync_timeout)."""
    tie_breaker: str = "lowest"
    """The configured tie breaker: "lowest", "highest" or a node ID."""
    has_other_ca: bool = False
    """True if qnetd's certificate is known to come from a CA other than `ca`. Tested only while disconnected."""
    is_status_unread: bool = field(default=False, metadata=NOT_STORED)
    """True if `status` is None because corosync-qdevice-tool is broken."""

    @property
    def configured(self) -> bool:
        """Whether the running corosync has a quorum device."""
        return bool(self.model)

    @property
    def votes(self) -> bool:
        """Whether the device is connected on this node and casts its vote."""
        return self.status is not None and self.status.is_connected and self.status.casts_vote

    @property
    def polls_too_slowly(self) -> bool:
        """True if the vote expires between polls. corosync-qdevice polls at half the timeout that it loaded."""
        return self.configured and self.status is not None and (self.status.timeout or 0) / 2 >= self.timeout

    @property
    def outdated_settings(self) -> tuple[str, ...]:
        """A description of each setting whose running value differs from corosync.conf."""
        if self.status is None or not self.configured:
            return ()
        pairs = (
            (self.status.host, f"{self.host}:{self.port}"),
            (self.status.algorithm, _PRINTED.get(self.algorithm, "")),
            (self.status.tls_setting, _PRINTED.get(self.tls, "")),
        )
        named = (
            ("timeout", self.status.timeout, self.timeout),
            ("sync_timeout", self.status.sync_timeout, self.sync_timeout),
            ("tie_breaker", self.status.tie_breaker, self.tie_breaker),
        )
        return (
            *(f"using {used} instead of {written}" for used, written in pairs if used and written and used != written),
            *(f"using {key} {used} instead of {written}" for key, used, written in named if used and used != written),
        )

    def to_json(self) -> dict[str, object]:
        """Return the report as a JSON object."""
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


QDEVICE_SECTIONS = (
    HANDSHAKE_FUNCTIONS
    + r"""
# The socket of corosync-qdevice-tool is in /run/corosync-qdevice, which only root can write to, so no guard is needed.
# Only root can read the certificates, so they are not reported for other users.
device_setting() { printf '%s\n' "$device_map" | sed -n "s/^quorum\.device\.net\.$1 (str) = //p" | head -n 1; }
device_unit() {
    [ -d /run/systemd/system ] || return 127
    command -v corosync-qdevice >/dev/null 2>&1 || { echo LoadState=not-found && return; }
    answer_of 5 systemctl show corosync-qdevice.service -p LoadState -p ActiveState -p UnitFileState
}
device_certificate() {
    accepting 255 answer_of 5 certutil -L -d /etc/corosync/qdevice/net/nssdb -n "$1" 2>&1 | head -n 12
}
device_log() {
    [ -d /run/systemd/system ] || return 127
    [ "${journal_state:-}" != failed ] || return 125
    checked_entries 5 --since -30min _SYSTEMD_UNIT=corosync-qdevice.service |
        tail -n 80
}
# Every distribution that ships corosync has bash, which can open a TCP connection.
device_reach() {
    answer_of 2 bash -c 'echo ready' >/dev/null || return 127
    timeout 3 bash -c 'exec 3<>"/dev/tcp/$1/$2"' bash "$1" "$2" 2>&1 && return
    [ $? != 124 ] || echo "no answer within 3 s"
    return 1
}
device_tool() {
    command -v corosync-qdevice >/dev/null 2>&1 || return 127
    device_status=$(accepting "any 124" output_of -h 5 corosync-qdevice-tool -s -v) || return
    printf '%s\n' "$device_status"
}
# After a failed connection attempt, the state is "Connect failed" instead.
device_is_connecting() { printf '%s\n' "$device_status" | grep -q '^State:.*Connecting'; }
device_status=
silent= # an earlier timeout of another tool says nothing about the daemon
device_map=
if command -v corosync-qdevice >/dev/null 2>&1 || [ -e /etc/corosync/qdevice/net/nssdb ] ||
    { [ -f /etc/corosync/corosync.conf ] && grep -qs device /etc/corosync/corosync.conf; }; then
    device_map=$(ask corosync-cmapctl quorum.device.)
fi
case $device_map in *quorum.device.* | *CS_ERR*) ;; *) device_map= ;; esac
section device-unit device_unit
if [ -n "$device_map" ] || [ -e /etc/corosync/qdevice/net/nssdb ]; then
    section device-keys printf %s "$device_map"
    section device-clock answer_of 2 date +%s
    if [ -O / ]; then
        section device-tool device_tool
        section device-certificate device_certificate "Cluster Cert"
        section device-ca device_certificate "QNet CA"
    fi
    host=$(device_setting host) port=$(device_setting port)
    [ -z "$host" ] || section device-reach device_reach "$host" "${port:-5403}"
    if [ -n "$host" ] && [ -O / ] && device_is_connecting; then
        section device-ca-data device_ca_data
        section device-handshake device_handshake "$host" "${port:-5403}"
    fi
    section device-log device_log
fi
"""
)

QDEVICE_TOPICS = {f"device-{name}": Topic.QDEVICE for name in ("unit", "tool", "certificate", "ca", "clock", "reach")}
SCRIPT = FramedScript(QDEVICE_SECTIONS, name="qdevice", topic=Topic.QDEVICE)
"""A read-only script that queries a node's quorum device. If none is configured, it checks only the package."""


_FIELD = regex(r"^\s{0,12}([A-Z][A-Za-z -]{1,40}?)\s*:\s*(.*?)\s*$")
_NAME = regex(r'CN=([^",]{1,255})')
_TIME = "%a %b %d %H:%M:%S %Y"  # certutil prints GMT


def parse_report(node: str, sections: Mapping[str, OutputSection]) -> QdeviceReport:
    """Parse the output of QDEVICE_SECTIONS."""
    text = partial(text_seen, sections)
    keys = tools.parse_map(text("device-keys"))
    unit = daemons.service(text("device-unit"))
    reach = sections.get("device-reach", MISSING_SECTION)
    # Without these words, bash or timeout has failed before any connection was tried.
    failed = reach.exit_code == 1 and ("/dev/tcp/" in reach.text or "no answer within" in reach.text)
    certificate = sections.get("device-certificate", MISSING_SECTION)
    model = keys.get("quorum.device.model", "")
    is_missing = bool(model) and unit.load == "not-found"  # the script then does not query systemd for the state
    return QdeviceReport(
        node=node,
        host=keys.get("quorum.device.net.host", ""),
        port=parse_int(keys.get("quorum.device.net.port")) or QNETD_PORT,
        algorithm=keys.get("quorum.device.net.algorithm", "ffsplit" if model else ""),
        model=model,
        tls=keys.get("quorum.device.net.tls", "on").lower(),
        installed=unit.load not in ("", "not-found"),
        active="inactive" if is_missing else unit.active,
        enabled=unit.enabled == "enabled",
        status=parse_status(text("device-tool")),
        is_status_unread=bool(sections.get("device-tool", MISSING_SECTION).failures),
        certificate=parse_certificate(certificate.text),
        tells_certificates=bool(certificate.text.strip()) and certificate.is_complete,
        ca=parse_certificate(text("device-ca")),
        clock=parse_int(text("device-clock").strip()),
        unreachable=_connection_error(reach.text) if failed else "",
        log=tuple(line for line in bounded_lines(text("device-log"), 80) if line.strip()),
        timeout=parse_int(keys.get("quorum.device.timeout")) or _DEFAULT_TIMEOUT,
        sync_timeout=parse_int(keys.get("quorum.device.sync_timeout")) or _DEFAULT_SYNC_TIMEOUT,
        tie_breaker=keys.get("quorum.device.net.tie_breaker", "lowest").lstrip("0"),
        has_other_ca=uses_other_authority(text("device-handshake"), text("device-ca-data")),
    )


def _fields(text: str) -> dict[str, str]:
    """Parse "NAME: VALUE" lines, keeping the first value for each name."""
    matches = [match for line in bounded_lines(text, 2_000) if (match := _FIELD.match(line))]
    return {match[1]: match[2] for match in reversed(matches)}


def parse_status(text: str) -> QdeviceStatus | None:
    """Parse the output of `corosync-qdevice-tool -s -v`; None for any other text."""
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
        timeout=parse_int(fields.get("HB interval", "").removesuffix("ms")),  # the first of two such lines
        sync_timeout=parse_int(fields.get("Sync HB interval", "").removesuffix("ms")),
        tie_breaker=_tie_breaker(fields.get("Tie-breaker", "")),
    )


def _tie_breaker(printed: str) -> str:
    """Return the value of the option for the tool's description, such as "Node with node ID 2"; empty if unknown."""
    found = re.search(r"lowest|highest|\d+$", printed)
    return found[0] if found else ""


def parse_certificate(text: str) -> Certificate | None:
    """Parse the first lines that `certutil -L -n NICKNAME` prints of a certificate; None for any other text."""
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
    except ValueError, OverflowError:
        return None


def _connection_error(text: str) -> str:
    """Return the connection error from bash or `timeout`, without the shell and socket prefixes."""
    lines = [line for line in bounded_lines(text, 20) if line.strip()]
    return lines[-1].rsplit(": ", 1)[-1].strip() if lines else "no connection"


_CERTUTIL = "certutil -L -d /etc/corosync/qdevice/net/nssdb -n"
CLUSTER_CERTIFICATE = f"{_CERTUTIL} 'Cluster Cert'"
_AUTHORITY = f"{_CERTUTIL} 'QNet CA'"
_TOOL = "corosync-qdevice-tool -s"
_EXPIRY_WARNING = 30 * 24 * 3600.0  # seconds before a certificate expires at which the warning starts


def find_qdevice_faults(
    reports: Sequence[QdeviceReport], cluster_name: str, members: Collection[str]
) -> tuple[Finding, ...]:
    """Return the findings for the quorum device; empty if no node has a device.

    `cluster_name` is totem.cluster_name, by which qnetd identifies the cluster. `members` lists the current members. It
    is not an error if a non-member gets no vote, because that is the purpose of the device.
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
    if outdated := [report for report in reports if report.outdated_settings]:
        findings.append(_unread(outdated))
    if unreachable:
        findings.insert(0, _unreachable(unreachable, reports))
    return tuple(findings)


def _not_running(report: QdeviceReport) -> Finding:
    what = "is not installed" if not report.installed else f"is not running ({report.active})"
    start = Remedy(
        title="start corosync-qdevice",
        node=report.node,
        starts_device=True,
        manual_commands=("systemctl start corosync-qdevice",),
        risk=Risk.NONE,
        consequence="the device votes on this node again",
        verify="systemctl --quiet is-active corosync-qdevice",
    )
    manual = Remedy(
        title="install corosync-qdevice", node=report.node, manual=f"Run `corotui qdevice add {report.host}`."
    )
    return Finding(
        Severity.ERROR,
        "qdevice-not-running",
        f"corosync.conf has a quorum device, but the corosync-qdevice service {what} on {report.node}.",
        node=report.node,
        why="This node does not receive the device's vote, so it may lose quorum before the other nodes do.",
        evidence=(
            Evidence(f"ActiveState={report.active}", report.node, "systemctl show corosync-qdevice"),
            *_log(report),
        ),
        remedies=(start if report.installed else manual,),
        basis=REPORTED,
    )


def _certificate(report: QdeviceReport, cluster_name: str) -> Iterator[Finding]:
    """Yield findings for the node's certificates, which qnetd checks when the node connects."""
    if report.tls in ("off", "no", "0"):
        return
    node = report.node
    certificate = report.certificate
    renew = Remedy(
        title="recreate the certificates",
        node=node,
        manual=f"Run `corotui qdevice add {report.host}`. The device stays in corosync.conf.",
    )
    if certificate is None:
        if report.votes or not report.tells_certificates:
            return
        yield Finding(
            Severity.ERROR,
            "qdevice-certificate-missing",
            f"{node} has no readable cluster certificate for the quorum device.",
            node=node,
            why="Without the certificate, corosync-qdevice can fail to start, and cannot connect with TLS.",
            evidence=(Evidence("no certificate named Cluster Cert", node, CLUSTER_CERTIFICATE), *_log(report)),
            remedies=(renew,),
            basis=SEEN,
        )
        return
    yield from _validity(report, "cluster", certificate, CLUSTER_CERTIFICATE, renew)
    yield from _validity(report, "qnetd CA", report.ca, _AUTHORITY, _new_authority(report))
    if report.has_other_ca and not report.votes:
        yield Finding(
            Severity.ERROR,
            "qdevice-certificate-untrusted",
            f"{node} does not trust the certificate of qnetd on {report.host}, which uses a different CA.",
            node=node,
            why="Usually, the certificates on the qnetd host were recreated, or this node was set up for another one.",
            evidence=(
                Evidence("qnetd's certificate chain does not contain this node's QNet CA", node, "TLS handshake"),
                *_state(report),
            ),
            remedies=(renew,),
            basis=SEEN,
        )
    if cluster_name and certificate.subject != cluster_name:
        yield Finding(
            Severity.ERROR,
            "qdevice-cluster-name",
            f"The certificate on {node} is for cluster {certificate.subject}, but this cluster is {cluster_name}.",
            node=node,
            why="qnetd accepts a node only if the name in its certificate matches its cluster name.",
            evidence=(Evidence(f'Subject: "CN={certificate.subject}"', node, CLUSTER_CERTIFICATE), *_state(report)),
            remedies=(renew,),
            basis=SEEN,
        )


def _new_authority(report: QdeviceReport) -> Remedy:
    """Return the remedy that replaces qnetd's CA. The old CA is removed first, because `qdevice add` would keep it."""
    return Remedy(
        title="recreate the certificates on the qnetd host",
        privileged=False,
        manual=(
            f"On {report.host}, run `systemctl stop corosync-qnetd` and rename /etc/corosync/qnetd/nssdb. Then run "
            f"`corotui qdevice add {report.host}` for every cluster that uses this host. Until then, those clusters "
            "get no vote from the device."
        ),
    )


def _validity(
    report: QdeviceReport, owner: str, certificate: Certificate | None, source: str, renew: Remedy
) -> Iterator[Finding]:
    if certificate is None or report.clock is None:
        return
    node = report.node
    now = report.clock
    evidence = (
        Evidence(
            f"valid from {day(certificate.not_before)} to {day(certificate.not_after)}; the date on the node is "
            f"{day(now)}",
            node,
            source,
        ),
        *_state(report),
    )
    severity = Severity.ERROR
    remedies: tuple[Remedy, ...] = (renew,)
    if now > certificate.not_after:
        validity = "expired"
        what = f"expired on {day(certificate.not_after)}, according to the node's clock"
        why = "If that clock is right, the next TLS connection to qnetd will fail."
    elif now < certificate.not_before:
        validity = "early"
        what = f"is not valid before {day(certificate.not_before)}"
        why = "The signing host's clock was ahead, or this node's clock is behind. TLS connections can fail."
        remedies = (
            Remedy("set the clock", node, manual=("Correct the clocks on the node and on the qnetd host.")),
            renew,
        )
    elif certificate.not_after - now < _EXPIRY_WARNING:
        validity = "expires"
        what = f"expires on {day(certificate.not_after)}"
        why = "After that date, qnetd will reject the node when it connects."
        severity = Severity.WARNING
    else:
        return
    yield Finding(
        severity,
        f"qdevice-certificate-{validity}",
        f"The {owner} certificate on {node} {what}.",
        node=node,
        why=why,
        evidence=evidence,
        remedies=remedies,
        basis=SEEN,
    )


def _unread(reports: Sequence[QdeviceReport]) -> Finding:
    first = reports[0]
    lapses = any(report.polls_too_slowly for report in reports)
    effect = "The current vote relies on the old settings, and the new settings remain untested until the next restart."
    if lapses:
        effect = "It polls less often than corosync's new timeout requires, so its vote keeps expiring."
    return Finding(
        Severity.ERROR if lapses else Severity.WARNING,
        "qdevice-settings-unread",
        f"The running corosync-qdevice settings differ from corosync.conf on {joined([r.node for r in reports])}.",
        node=first.node if len(reports) == 1 else None,
        why=f"corosync-qdevice reads its settings only at startup. {effect}",
        evidence=tuple(Evidence(text, report.node, _TOOL) for report in reports for text in report.outdated_settings),
        remedies=(
            Remedy(
                title="restart corosync-qdevice with the new settings",
                manual=f"Run `corotui qdevice add {first.host}`, which restarts the service and verifies the vote.",
            ),
        ),
        basis=REPORTED,
    )


def _unreachable(reports: Sequence[QdeviceReport], all_reports: Sequence[QdeviceReport]) -> Finding:
    first = reports[0]
    names = joined([report.node for report in reports])
    everywhere = len(reports) == len(all_reports)
    if any(report.status and report.status.is_connected for report in all_reports):
        why = "Other nodes can reach qnetd. Check the network path from these nodes and the firewall on the qnetd host."
    elif all(report.unreachable == "Connection refused" for report in reports):
        why = (
            "The connection is refused. Usually, corosync-qnetd is not running, listens on another address or port, "
            "or is behind a firewall that rejects it. The device cannot vote until qnetd is reachable."
        )
    else:
        why = (
            "Usually, the host is down, or a firewall or a route blocks the connection. "
            "The device cannot vote until qnetd is reachable."
        )
    return Finding(
        Severity.ERROR,
        UNREACHABLE,
        f"qnetd on {first.host}, TCP port {first.port}, cannot be reached from {names}.",
        node=None if everywhere or len(reports) > 1 else first.node,
        why=why,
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
                manual=f"On {first.host}, run `systemctl start corosync-qnetd` and allow TCP port {first.port}. "
                "If the service fails, `journalctl -u corosync-qnetd` shows the reason.",
            ),
        ),
        basis=SEEN,
    )


def _not_connected(report: QdeviceReport) -> Finding:
    why = "If qnetd rejects the connection, `journalctl -u corosync-qnetd` on that host shows the reason."
    if last_line(report.log[-2:], "duplicate-client"):
        why = (
            "qnetd already has a client with this node ID and cluster name. After a crash, this ends within "
            "30 s. If it lasts longer, another cluster with the same name probably uses this qnetd."
        )
    return Finding(
        Severity.ERROR,
        NOT_CONNECTED,
        f"corosync-qdevice on {report.node} is not connected to qnetd on {report.host}.",
        node=report.node,
        why=why,
        evidence=(*_state(report), *_log(report)),
        basis=_if_lasting(report),
    )


def _no_vote(report: QdeviceReport, *, inside: bool) -> Finding:
    if inside:
        why = (
            "qnetd is voting for another partition, or for none. "
            "Check that all nodes can reach each other and use the same algorithm, and that no other cluster with the "
            "same name uses this qnetd."
        )
    else:
        why = "This is expected while the node is not a member, because qnetd votes for only one partition."
    return Finding(
        Severity.ERROR if inside else Severity.INFO,
        VOTE_NOT_CAST,
        f"{report.node} is connected to qnetd on {report.host} but does not receive its vote.",
        node=report.node,
        why=why,
        evidence=_state(report),
        basis=_if_lasting(report) if inside else REPORTED,
    )


def _if_lasting(report: QdeviceReport) -> Basis:
    """The daemon is also in these states for a moment after each start and each change of the membership."""
    return inferred(f"Run `{_TOOL}` on {report.node} in 30 s. This is a fault if the state is still the same.")


def _state(report: QdeviceReport) -> tuple[Evidence, ...]:
    if report.status is None:
        return ()
    vote = "voting" if report.status.casts_vote else "not voting"
    return (Evidence(f"state: {report.status.state}, {vote}", report.node, _TOOL),)


def _log(report: QdeviceReport) -> tuple[Evidence, ...]:
    return tuple(Evidence(line, report.node, "journal of corosync-qdevice") for line in report.log[-1:])


def day(seconds: float) -> str:
    """Return the UTC date in ISO 8601 format."""
    try:
        return time.strftime("%Y-%m-%d", time.gmtime(seconds))
    except ValueError, OverflowError, OSError:
        return "?"
