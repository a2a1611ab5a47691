"""Checks that use the state of the qnetd host, and the check for another cluster with the same name."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.commands import quote
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.limits import joined
from corotui.cluster.subject import Part, Subject
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, addresses_of
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.logs.errors.last_errors import last_errors
from corotui.logs.journal import logged_at
from corotui.logs.messages.explain import matches_entry
from corotui.monitor.membership import DEVICE_NOT_VOTING
from corotui.monitor.quorum_device.qdevice import NOT_CONNECTED, UNREACHABLE, VOTE_NOT_CAST, QdeviceReport, day
from corotui.monitor.quorum_device.qnetd import DATABASE, QnetdClient, QnetdReport
from corotui.setup.prerequisites.filter_rules import Packet, filter_packet
from corotui.setup.prerequisites.firewalls import FRONT_ENDS

NAME_CLASH = "qdevice-name-clash"
"""Finding code for another cluster that uses the same qnetd under the same name."""
SYMPTOMS = (NOT_CONNECTED, VOTE_NOT_CAST, DEVICE_NOT_VOTING)
"""The codes of the findings that report a missing vote without its cause."""
_HOST_CODES = frozenset({UNREACHABLE, NAME_CLASH, *SYMPTOMS})
_RETRY_GAP = 15.0  # seconds; a rejected corosync-qdevice connects again within a few seconds
_LAST_RUN = 5.0  # seconds before a failed daemon's last line in which its errors count
_RECENT = 60.0  # seconds for which the errors of a running daemon count
_JOURNAL = "journal of corosync-qnetd"
_TOOL = "corosync-qnetd-tool -l -v"


def device_to_examine(context: DiagnosisContext, findings: Sequence[Finding]) -> QdeviceReport | None:
    """Return the quorum device of a node, unless the cluster has an error that the qnetd host cannot explain.

    A cluster with the same name can be connected while all nodes still get their votes.
    """
    is_suspected = any(finding.code in _HOST_CODES and finding.severity is not Severity.INFO for finding in findings)
    errors = [finding for finding in findings if finding.severity is Severity.ERROR and finding.certain]
    if errors and not is_suspected and all(device.votes for device in _devices(context)):
        return None
    return min(_devices(context), key=lambda device: device.votes, default=None)


def _devices(context: DiagnosisContext) -> list[QdeviceReport]:
    return [node.qdevice for node in context.nodes if node.qdevice is not None and node.qdevice.host]


def _host(context: DiagnosisContext) -> QnetdReport | None:
    return next((node.qnetd for node in context.nodes if node.qnetd is not None), None)


def name_clash(context: DiagnosisContext) -> Iterator[Finding]:
    """`qdevice-name-clash`: qnetd treats the nodes of another cluster as part of this one.

    qnetd rejects a node whose ID is taken or whose settings differ. It accepts any other node, and ffsplit then decides
    nothing, because the nodelists differ. Only the qnetd host shows that case.
    """
    host = _host(context)
    devices = _devices(context)
    strangers = [client for client in (host.clients or ()) if _is_stranger(context, client)] if host else []
    rejections = [line for device in devices for line in _lasting_rejection(device, devices)]
    is_refuted = host is not None and host.clients is not None and not strangers
    if is_refuted or not (strangers or rejections):
        return
    own_ids = set(context.node_ids.values())
    has_other_ids = any(client.nodelist and own_ids.isdisjoint(client.nodelist) for client in strangers)
    name = context.reference_summary.cluster_name
    address = devices[0].host
    what = f"Another cluster named {name} uses qnetd on {address}."
    basis = REPORTED
    if strangers and rejections and not has_other_ids:  # it may be a clone or a former member
        what = f"A machine outside this cluster uses qnetd on {address} with the cluster name {name}."
    elif not has_other_ids:
        basis = inferred(
            f"Run `{_TOOL}` on {address}. It confirms this if a client of cluster {name} is not one of these nodes."
        )
    manual = (
        "Change totem.cluster_name in the cluster directory's corosync.conf, then run "
        f"`corotui qdevice add {quote(address)}`. If the other nodes are clones or former members, stop "
        "corosync-qdevice on them instead."
    )
    finding = Finding(
        Severity.ERROR,
        NAME_CLASH,
        what,
        why="qnetd identifies a cluster only by its name, so it cannot vote correctly for either cluster.",
        evidence=(*(_describe_client(address, client) for client in strangers[:4]), *rejections[:2]),
        remedies=(Remedy("give the clusters different names", privileged=False, manual=manual),),
        basis=basis,
        # While qnetd withholds its decision, a new membership cannot form.
        breaks=(Subject(Part.DEVICE_VOTE), Subject(Part.MEMBERSHIP)),
    )
    yield replace(finding, evidence=(*_not_examined(host), *finding.evidence))


def _is_stranger(context: DiagnosisContext, client: QnetdClient) -> bool:
    """True if no node of this cluster can be the client. A foreign address alone could be the result of NAT."""
    address = parse_address(client.address)
    if address is None or any(address in addresses_of(node) for node in context.nodes):
        return False
    if client.node_id not in context.reference_summary.addresses:
        return bool(context.reference_summary.addresses)
    return any(context.node_ids.get(node.name) == client.node_id and _is_disconnected(node) for node in context.nodes)


def _is_disconnected(node: NodeEvidence) -> bool:
    device = node.qdevice
    if device is None or not node.facts.interfaces:
        return False
    return not device.status.is_connected if device.status else device.active in ("inactive", "failed")


def _lasting_rejection(device: QdeviceReport, devices: Sequence[QdeviceReport]) -> Iterator[Evidence]:
    """Yield qnetd's last rejection of a node, if it has lasted longer than a dead connection of the node could."""
    if device.status is None or device.status.is_connected or device.clock is None:
        return
    settings = {(other.status.algorithm, other.status.tie_breaker) for other in devices if other.status}
    reasons = ("duplicate-client", "algorithm-differs") if len(settings) == 1 else ("duplicate-client",)
    lines = [line for line in device.log if matches_entry(line, *reasons)]
    since = device.clock
    for line in reversed(lines):
        if since - logged_at(line) > _RETRY_GAP:
            break
        since = logged_at(line)
    if lines and device.clock - since >= 3 * device.timeout / 1000:
        yield Evidence(lines[-1], device.node, "journal of corosync-qdevice")


def _describe_client(host: str, client: QnetdClient) -> Evidence:
    nodelist = joined([str(number) for number in client.nodelist]) or "unknown"
    text = f"node ID {client.node_id} is connected from {client.address}; nodelist: {nodelist}; vote: {client.vote}"
    return Evidence(text, source=f"{_TOOL} on {host}")


def with_host_state(context: DiagnosisContext, findings: Sequence[Finding]) -> list[Finding]:
    """Return the findings about the quorum device with what the qnetd host shows, or with why it was not examined."""
    host = _host(context)
    if host is None:
        return list(findings)
    if host.is_hung:
        return [_hung(host), *(finding for finding in findings if finding.code not in _HOST_CODES)]
    return [_explain(context, host, finding) if finding.code in _HOST_CODES else finding for finding in findings]


def _explain(context: DiagnosisContext, host: QnetdReport, finding: Finding) -> Finding:
    if host.error:
        return replace(finding, evidence=(*_not_examined(host), *finding.evidence))
    if finding.code == UNREACHABLE:
        return _explain_unreachable(context, host, finding)
    seen = [*_errors(host, host.clock - _RECENT), *_certificate(host)]
    if finding.code != NOT_CONNECTED:
        seen += [_describe_client(host.host, client) for client in (host.clients or ())[:3]]
    return replace(finding, evidence=(*seen, *finding.evidence))


def _not_examined(host: QnetdReport | None) -> Iterator[Evidence]:
    if host is not None and host.error:
        yield Evidence(f"the qnetd host {host.host} was not examined: {host.error}")


def _errors(host: QnetdReport, since: float) -> list[Evidence]:
    errors = last_errors(line for line in host.journal if logged_at(line) >= since)
    return [Evidence(error, source=f"{_JOURNAL} on {host.host}") for error in errors[:2]]


def _certificate(host: QnetdReport) -> Iterator[Evidence]:
    source = f"certutil -L -d {DATABASE} on {host.host}"
    certificate = host.certificate
    if host.database_error:
        yield Evidence(f"the service's user cannot read qnetd's certificate: {host.database_error}", source=source)
    elif certificate is not None and not certificate.not_before <= host.clock <= certificate.not_after:
        valid = f"from {day(certificate.not_before)} to {day(certificate.not_after)}"
        yield Evidence(f"qnetd's certificate is valid {valid}; the date is {day(host.clock)}", source=source)


def _explain_unreachable(context: DiagnosisContext, host: QnetdReport, finding: Finding) -> Finding:
    devices = [device for device in _devices(context) if device.unreachable]
    port = devices[0].port
    cause = _stopped(host, port) or _listens_elsewhere(host, port) or _firewall(context, host, devices)
    if cause is not None:
        why = f"{finding.what} The device cannot vote until qnetd is reachable."
        return replace(cause, node=finding.node, why=why, evidence=(*cause.evidence, *finding.evidence))
    if not any(listener.port == port for listener in host.listeners or ()):
        return finding
    manual = f"Allow TCP port {port} in every firewall and security group between the nodes and {host.host}."
    return replace(
        finding,
        why=f"{host.host} is listening on this port, so a firewall or a route probably blocks the connection.",
        remedies=(Remedy("open the path to qnetd", privileged=False, manual=manual),),
    )


def _cause(what: str, evidence: Sequence[Evidence], title: str, manual: str) -> Finding:
    remedy = Remedy(title, privileged=False, manual=manual)
    return Finding(Severity.ERROR, UNREACHABLE, what, evidence=tuple(evidence), remedies=(remedy,), basis=SEEN)


def _hung(host: QnetdReport) -> Finding:
    return _cause(
        f"corosync-qnetd on {host.host} did not answer a status query in time.",
        (Evidence("the command timed out", source=f"{_TOOL} on {host.host}"),),
        "restart corosync-qnetd",
        f"Run `systemctl restart corosync-qnetd` on {host.host}.",
    )


def _stopped(host: QnetdReport, port: int) -> Finding | None:
    unit = host.unit
    is_served = any(listener.port == port for listener in host.listeners or ())
    if not unit.load or unit.is_active or (is_served and not unit.has_failed):  # qnetd may run in a container
        return None
    state = Evidence(f"LoadState={unit.load}, ActiveState={unit.active}", source=f"systemctl show on {host.host}")
    if unit.load == "not-found":
        manual = f"Run `corotui qdevice add {host.host}`, which installs it and creates new certificates."
        return _cause(f"{host.host} has no corosync-qnetd service.", (state,), "install corosync-qnetd", manual)
    start = "systemctl enable --now corosync-qnetd"
    if unit.load == "masked":
        start = f"systemctl unmask corosync-qnetd; {start}"
    manual = f"Run `{start}` on {host.host}."
    what = f"The corosync-qnetd service is not running on {host.host}."
    errors = _errors(host, logged_at(host.journal[-1]) - _LAST_RUN) if unit.has_failed and host.journal else []
    if errors:
        what = f"corosync-qnetd failed on {host.host}: {errors[0].text}"
        manual = f"Correct this error, then run `{start}` on {host.host}."
        if matches_entry(errors[0].text, "qnetd-database"):
            manual = f"Run `corotui qdevice add {host.host}`, which creates the database or corrects its permissions."
    return _cause(what, (*errors[:1], *_certificate(host), state), "start corosync-qnetd", manual)


def _listens_elsewhere(host: QnetdReport, port: int) -> Finding | None:
    own = [listener for listener in host.listeners or () if listener.process == "corosync-qnetd"]
    wanted = parse_address(host.host)
    is_own_address = any(address.ip == wanted for interface in host.interfaces for address in interface.addresses)

    def accepts(text: str) -> bool:
        address = parse_address(text)
        if address is None:
            return True
        return address == wanted if is_own_address else not address.is_loopback

    if not own or any(listener.port == port and accepts(listener.address) for listener in own):
        return None
    sockets = joined([f"{listener.address} port {listener.port}" for listener in own])
    return _cause(
        f"corosync-qnetd listens on {sockets}, but the nodes connect to {host.host} port {port}.",
        (Evidence(f"corosync-qnetd: {sockets}", source=f"ss -ltnp on {host.host}"),),
        "correct the address and port of qnetd",
        f"On {host.host}, correct -l and -p in COROSYNC_QNETD_OPTIONS (/etc/default/corosync-qnetd or "
        "/etc/sysconfig/corosync-qnetd), then run `systemctl restart corosync-qnetd`.",
    )


def _firewall(context: DiagnosisContext, host: QnetdReport, devices: Sequence[QdeviceReport]) -> Finding | None:
    port = devices[0].port
    names = {device.node for device in devices}
    interfaces = [interface for interface in host.interfaces if not interface.loopback]
    networks = [address.network for interface in interfaces for address in interface.addresses]
    sources = [
        address.ip for node in context.nodes if node.name in names for _, address in node.facts.routable_addresses()
    ]
    nearby = [ip for ip in sources if any(ip in network for network in networks)]
    packet = Packet(port, tuple(nearby or sources), (), frozenset(item.name for item in interfaces), protocol="tcp")
    for firewall in host.firewalls:
        if not firewall.active or firewall.tool in FRONT_ENDS:
            continue
        for outcome in filter_packet(firewall.tool, firewall.rules, packet):
            if not outcome.is_refused or not firewall.is_whole:
                continue
            chain, rule = outcome.refusals[0]
            place = " ".join((firewall.tool, *chain))
            return _cause(
                f"The firewall on {host.host} blocks qnetd's TCP port {port} for the nodes' addresses ({place}).",
                (Evidence(rule, source=f"{place} on {host.host}"),),
                f"open TCP port {port} on {host.host}",
                f"Allow TCP port {port} from the nodes in {place}. With firewalld, run `firewall-cmd --permanent "
                f"--add-port={port}/tcp` and `firewall-cmd --reload`. With ufw, run `ufw allow {port}/tcp`.",
            )
    return None
