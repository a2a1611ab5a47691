"""Checks whether clients can use a started service: its probe, its ports and addresses, and the nodes' firewalls."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.basis import REPORTED, SEEN, inferred
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.cluster.subject import Part, Subject
from corotui.conf.host import parse_address
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, pacemaker_view
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence, pacemaker_name
from corotui.diagnosis.doctor.collect.listeners import TcpListener
from corotui.monitor.model import ClientAttempt
from corotui.monitor.pacemaker_checks.disabled_addresses import with_disabled_address
from corotui.monitor.pacemaker_checks.obstacles import DELIBERATE, start_obstacles
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.monitor.services.checks import check_findings
from corotui.monitor.services.probes import probe_findings
from corotui.setup.prerequisites.filter_rules import Packet, filter_packet
from corotui.setup.prerequisites.firewalls import FRONT_ENDS, Opening
from corotui.stack.facts.model import IpAddress
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import DependencyKind

PORT_CLOSED = "service-port-closed"


def failed_probes(context: DiagnosisContext) -> Iterator[Finding]:
    """Yield the findings of the checks, and `service-probe-failed`, as an error if it counts.

    For a probe, `status` only warns, because it cannot look for the cause.
    """
    findings = list(check_findings(result for node in context.nodes for result in node.checks))
    attempts = _attempts(context)
    for finding in probe_findings(attempts):
        severity = Severity.ERROR if attempts[finding.place].is_outage else finding.severity
        findings.append(replace(finding, severity=severity))
    view = pacemaker_view(context)
    for finding in findings:
        yield finding if view is None else with_disabled_address(view, finding)


def _attempts(context: DiagnosisContext) -> dict[str, ClientAttempt]:
    return {service: attempt for node in context.nodes for service, attempt in node.clients.items()}


def _as_outage(context: DiagnosisContext, finding: Finding, service: str) -> Finding:
    """Return a finding that keeps clients from a service, or a risk if the service's probe shows that it does not."""
    attempt = _attempts(context).get(service)
    if attempt is not None and not attempt.error:
        why = f"The probe of {service} succeeds, so this probably affects only clients that connect in another way."
        return replace(finding, severity=Severity.WARNING, why=why, is_dormant=True)
    return replace(finding, breaks=(Subject(Part.SERVICE, service),))


def closed_ports(context: DiagnosisContext) -> Iterator[Finding]:
    """`service-port-closed`: a firewall drops the connections of all clients.

    A port that is closed on every node can be private. It counts only if a service with an address has no open port.
    """
    view = pacemaker_view(context)
    if view is None:
        return
    nodes = {pacemaker_name(node, view.state): node for node in context.nodes if node.facts.root}
    for service in view.state.services:
        everywhere = []
        has_open_port = False
        virtual = virtual_addresses(view, service.resources)
        for resource in service.resources:
            hosts = [nodes[name] for name in resource.serving if name in nodes]
            for port in listening_ports(view, resource, hosts):
                able = [nodes[name] for name in _able_nodes(view, resource) if name in nodes]
                rules = [rule for node in able if (rule := _dropping_rule(node, hosts, port, virtual))]
                if len(rules) == len(able):
                    everywhere.append(_finding(context, service.name, resource, port, rules, hosts))
                    continue
                has_open_port = True
                if rules:
                    yield _finding(context, service.name, resource, port, rules, hosts)
        if not has_open_port and any(traits_of(resource.agent).is_address for resource in service.resources):
            yield from everywhere[:1]


def unused_addresses(context: DiagnosisContext) -> Iterator[Finding]:
    """`service-not-listening`: a resource that depends on a virtual IP has TCP ports, but none on that address."""
    view = pacemaker_view(context)
    if view is None or view.state.in_transition:
        return
    listeners = {pacemaker_name(node, view.state): node.listeners for node in context.nodes}
    sockets: dict[str, list[tuple[str, TcpListener]]] = {}
    for resource in view.state.service_resources:
        config = view.config(resource)
        local = [(node, item) for node in resource.serving for item in listeners.get(node, ())]
        if own := [(node, item) for node, item in local if item.belongs_to(resource.name, config)]:
            sockets[resource.name] = own
    public = {node for own in sockets.values() for node, item in own if not item.is_local}
    for address in view.state.service_resources:
        # Any other resource on the address's node can be a proxy.
        if not traits_of(address.agent).is_address or not address.serving or public.intersection(address.serving):
            continue
        if address.is_misplaced:  # `resource-misplaced` reports the cause
            continue
        for name, own in sockets.items():
            if _belongs_to_address(view, view.members(name)[0], address):
                beside = [(node, item) for node, item in own if node in address.serving]  # a clone has several nodes
                finding = _unused_address(name, address, *(beside or own)[0])
                yield _as_outage(context, finding, view.state.service_of(address).name)
                break


def _belongs_to_address(view: PacemakerView, resource: Resource, address: Resource) -> bool:
    if address.service != address.name:
        return resource.service == address.service
    return any(
        item.kind is DependencyKind.ORDER and item.needed == address.name for item in view.dependencies(resource)
    )


def _unused_address(name: str, address: Resource, node: str, listener: TcpListener) -> Finding:
    if node in address.serving:
        what = f"{name} listens only on the loopback interface (TCP port {listener.port}), not on {address.name}."
        # The doctor does not see UDP sockets, nor those that systemd or the kernel holds for the resource.
        basis = inferred(f"Run `ss -lntup` on {node}. It is confirmed if the service has no other socket.")
        remedy = Remedy(f"let {name} listen on that address", manual="Change the program's configuration on all nodes.")
    else:
        what = f"{name} runs on {node}, but {address.name} runs on {format_list(address.serving, most=4)}."
        basis = REPORTED
        remedy = Remedy("keep them together", manual="Add a colocation constraint, or put both in one group.")
    why = f"Clients cannot reach {name} at that address, unless a proxy or a NAT rule forwards them."
    return Finding(Severity.WARNING, "service-not-listening", what, why=why, remedies=(remedy,), basis=basis)


def listening_ports(view: PacemakerView, resource: Resource, hosts: Sequence[NodeEvidence]) -> list[int]:
    config = view.config(resource)
    own = [item for node in hosts for item in node.listeners if item.belongs_to(resource.name, config)]
    return sorted({listener.port for listener in own if not listener.is_local})


def _able_nodes(view: PacemakerView, resource: Resource) -> Iterator[str]:
    for node in view.ordinary_nodes:
        is_banned = any(obstacle.kind in DELIBERATE for obstacle in start_obstacles(view, resource, node))
        if node.name in resource.serving or not is_banned:
            yield node.name


def virtual_addresses(view: PacemakerView, resources: Sequence[Resource]) -> list[IpAddress]:
    texts = [view.config(item).parameters.get("ip", "") for item in resources if traits_of(item.agent).is_address]
    return [ip for ip in map(parse_address, texts) if ip is not None]


def _dropping_rule(
    node: NodeEvidence, hosts: Sequence[NodeEvidence], port: int, virtual: Sequence[IpAddress]
) -> Evidence | None:
    """Return the rule that drops a new connection from any client.

    Clients use the service's `virtual` addresses. Without any, they may use every address of the node or of `hosts`.
    """
    addresses = virtual or [address.ip for host in (node, *hosts) for _, address in host.facts.routable_addresses()]
    destinations = [ip for ip in addresses if ip.version == 4] or addresses
    interfaces = frozenset(interface.name for interface, _ in node.facts.routable_addresses())
    packet = Packet(port, (), tuple(destinations), interfaces, protocol="tcp")
    for firewall in node.facts.firewalls:
        if not firewall.active or not firewall.is_whole or firewall.tool in FRONT_ENDS:
            continue
        for outcome in filter_packet(firewall.tool, firewall.rules, packet):
            if outcome.is_refused:
                chain, rule = outcome.refusals[-1]
                return Evidence(rule, node.name, Opening(node.name, node.facts, firewall.tool, chain).location)
    return None


def _finding(
    context: DiagnosisContext,
    service: str,
    resource: Resource,
    port: int,
    rules: Sequence[Evidence],
    hosts: Sequence[NodeEvidence],
) -> Finding:
    closed = [rule.node or "" for rule in rules]
    names = format_list(closed, most=4)
    serving = [node.name for node in hosts if node.name in closed]
    why = "Clients could not connect to that port after a failover."
    if serving:
        why = f"Clients cannot connect to that port on {format_list(serving, most=4)}, where the resource is running."
    manual = f"Allow it for the clients in {rules[0].source}, and make the rule permanent."
    finding = Finding(
        Severity.ERROR if serving else Severity.WARNING,
        PORT_CLOSED,
        f"{resource.name} listens on TCP port {port}, which the firewall of {names} blocks.",
        why=why,
        evidence=tuple(rules),
        remedies=(Remedy(f"open TCP port {port} on {names}", manual=manual),),
        basis=SEEN,
    )
    return _as_outage(context, finding, service) if serving else replace(finding, is_dormant=True)
