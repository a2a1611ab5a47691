"""Query the host of corosync-qnetd: its service, log, certificate database, sockets, firewalls and clients."""

import re
from collections.abc import Mapping
from dataclasses import field, replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import bounded_lines
from corotui.cluster.text import one_line, parse_int
from corotui.monitor.quorum_device.qdevice import Certificate, parse_certificate
from corotui.patterns import regex
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, text_seen
from corotui.ssh.shell import Shell
from corotui.stack.facts import daemons
from corotui.stack.facts.gather import gather_facts
from corotui.stack.facts.model import Firewall, Interface

DATABASE = "/etc/corosync/qnetd/nssdb"
_MAX_LINES = 5_000
_MAX_JOURNAL_LINES = 40
_CLIENT = regex(r"\s+Node ID (\d{1,10}):")
_ADDRESS = regex(r"\s+Client address:\s*(?:::ffff:)?(\S{1,64}):\d{1,5}\s*")
_NODELIST = regex(r"\s+Configured node list:\s*([\d, ]*)")
_VOTE = regex(r"\s+Vote:\s*([ -~]{1,60})")
_LISTENER = regex(r'LISTEN\s+\d+\s+\d+\s+(\S{1,64}):(\d{1,5})\s+\S+\s*(?:users:\(\("([^"]{1,15})")?')

SCRIPT = FramedScript(
    rf"""
user=$(answer_of 3 systemctl show corosync-qnetd.service -p User | sed 's/^User=//')
journal() {{
    checked_entries 5 -n {_MAX_JOURNAL_LINES} -u corosync-qnetd.service
}}
# Root can read a database that the daemon's user cannot.
certificate() {{
    local tool_name
    set -- certutil -L -d {DATABASE} -n "QNetd Cert"
    if [ -n "$user" ] && accepting 127 answer_of 2 setpriv --version >/dev/null; then
        set -- setpriv --reuid="$user" --regid="$(id -g -- "$user")" --init-groups "$@"
    fi
    tool_name=certutil
    accepting 255 answer_of 5 "$@" 2>&1 | head -n 12
}}
section unit answer_of 3 systemctl show corosync-qnetd.service -p LoadState -p ActiveState -p SubState -p Result
section clock answer_of 2 date +%s
section sockets answer_of 3 ss -ltnp
if [ -O / ]; then
    section journal journal
    section certificate certificate
    section clients accepting "any 124" output_of -h 3 corosync-qnetd-tool -l -v -c "$2"
fi
""",
    name="qnetd-state",
    topic=Topic.QDEVICE,
)
"""A read-only script for the qnetd host. Its argument is the cluster name. Other clusters' clients are not listed."""


@dataclass(frozen=True, slots=True)
class QnetdClient:
    """A corosync-qdevice that is connected to qnetd."""

    node_id: int
    address: str = ""
    """The address from which qnetd sees the connection. Behind NAT, this is not an address of the node."""
    nodelist: tuple[int, ...] = ()
    """The node IDs in the client's corosync.conf."""
    vote: str = ""
    """qnetd's last decision, such as "ACK (ACK)" or "Wait for reply"."""


@dataclass(frozen=True, slots=True)
class Listener:
    """A listening TCP socket."""

    address: str
    """The local address, or "*" for all addresses."""
    port: int
    process: str = ""


@dataclass(frozen=True, slots=True)
class QnetdReport:
    """The state of the qnetd host. Reports store it by field name."""

    host: str
    error: str = ""
    """Why the host was not examined. If set, the other fields are empty."""
    unit: daemons.Service = field(default_factory=daemons.Service)
    clock: float = 0.0
    """The host's time in Unix seconds."""
    journal: tuple[str, ...] = ()
    """The last lines of the service's journal, oldest first."""
    certificate: Certificate | None = None
    """qnetd's own certificate."""
    database_error: str = ""
    """certutil's message if the service's user cannot read the certificate."""
    listeners: tuple[Listener, ...] | None = None
    """None if the sockets could not be listed."""
    clients: tuple[QnetdClient, ...] | None = None
    """The clients that use this cluster's name. None if they could not be listed."""
    is_hung: bool = False
    """True if corosync-qnetd-tool timed out, although the program itself works."""
    interfaces: tuple[Interface, ...] = ()
    firewalls: tuple[Firewall, ...] = ()


async def query_qnetd(shell: Shell, cluster_name: str) -> QnetdReport:
    """Return the state of the qnetd host. Changes nothing. Raises the errors of `Shell.run`."""
    report = parse_qnetd(shell.node, await SCRIPT.run(shell, cluster_name))
    facts = await gather_facts(shell)
    return replace(report, interfaces=facts.interfaces, firewalls=facts.firewalls)


def parse_qnetd(host: str, sections: Mapping[str, OutputSection]) -> QnetdReport:
    """Parse the output of SCRIPT. Never raises."""
    text = partial(text_seen, sections)

    def has_succeeded(name: str) -> bool:
        section = sections.get(name, MISSING_SECTION)
        return section.is_complete and section.exit_code == 0

    failure = None
    if sections.get("certificate", MISSING_SECTION).is_complete:
        failure = re.search(r"^certutil: (.+)", text("certificate"), re.MULTILINE)
    listing = sections.get("clients", MISSING_SECTION)
    return QnetdReport(
        host,
        unit=daemons.service(text("unit")),
        clock=parse_int(text("clock").strip()) or 0,
        journal=tuple(bounded_lines(text("journal"), _MAX_JOURNAL_LINES)),
        certificate=parse_certificate(text("certificate")),
        database_error=one_line(failure[1], limit=200) if failure else "",
        listeners=_parse_listeners(text("sockets")) if has_succeeded("sockets") else None,
        clients=parse_clients(text("clients")) if has_succeeded("clients") else None,
        is_hung=listing.timed_out and not listing.failures,
    )


def _parse_listeners(text: str) -> tuple[Listener, ...]:
    listeners = []
    for line in bounded_lines(text, _MAX_LINES):
        if match := _LISTENER.match(line):
            address = match[1].partition("%")[0].strip("[]").removeprefix("::ffff:")
            is_wildcard = address in ("0.0.0.0", "::")  # noqa: S104 - parsed, not bound
            listeners.append(Listener("*" if is_wildcard else address, int(match[2]), match[3] or ""))
    return tuple(listeners)


def parse_clients(text: str) -> tuple[QnetdClient, ...]:
    """Parse the output of `corosync-qnetd-tool -l` for one cluster."""
    clients: list[QnetdClient] = []
    for line in bounded_lines(text, _MAX_LINES):
        if match := _CLIENT.fullmatch(line):
            clients.append(QnetdClient(int(match[1])))
        elif not clients:
            continue
        elif match := _ADDRESS.fullmatch(line):
            clients[-1] = replace(clients[-1], address=match[1])
        elif match := _NODELIST.fullmatch(line):
            clients[-1] = replace(clients[-1], nodelist=tuple(map(int, re.findall(r"\d{1,10}", match[1]))))
        elif match := _VOTE.fullmatch(line):
            clients[-1] = replace(clients[-1], vote=match[1].strip())
    return tuple(clients)
