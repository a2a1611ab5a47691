"""Plans adding or removing a quorum device: configuration changes, vote counts and steps. Pure."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.tolerance import TOLERANCE_LOWERED, describe_tolerance
from corotui.changes.quorum_device.request import Algorithm, AlgorithmNeededError, DeviceRequest
from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager, command
from corotui.cluster.dataclass_json import encode
from corotui.cluster.gaps import Topic, cause_of
from corotui.cluster.limits import joined
from corotui.cluster.phrasing import format_count
from corotui.conf import edit
from corotui.conf.constants import QNETD_PORT
from corotui.conf.document import Document, conf_nodes, option_value, parse
from corotui.conf.effects import QuorumConfig, compute_quorum
from corotui.conf.version import Version
from corotui.engine.approve.approval import Fingerprint, gate_json
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.predict.impact import NO_IMPACT, Impact, Rollback
from corotui.engine.predict.unknowns import is_unread
from corotui.errors import RefusedError
from corotui.monitor.model import Ring
from corotui.monitor.quorum_device.qdevice import Certificate, QdeviceReport
from corotui.monitor.quorum_device.qnetd import DATABASE
from corotui.patterns import regex
from corotui.stack.facts.interface_stack import is_host_internal
from corotui.stack.facts.model import IpAddress, NodeFacts

PACKAGE = "corosync-qnetd"
DEVICE_PACKAGE = "corosync-qdevice"
PREPARE, CERTIFICATES, CONFIGURATION, SERVICE, VOTE = STEPS = (
    "qnetd",
    "certificates",
    "configuration",
    "service",
    "vote",
)
"""The steps of adding a device. The names are stored in the journal and appear in events."""


@dataclass(frozen=True, slots=True)
class QdeviceStep:
    """One step of the plan for adding or removing a quorum device."""

    step: str
    """The name of the step, which is one of STEPS."""
    where: str
    """Where the step runs: on the cluster nodes or on the qnetd host."""
    what: str
    """A description of the step, in the imperative mood."""
    command: str
    """The shell command that an operator would run to perform the step manually."""
    risk: str
    """The possible effect on the cluster during the step."""
    undo: str
    """How the step is rolled back."""


@dataclass(frozen=True, slots=True)
class QdevicePlan:
    """The plan for adding or removing a quorum device."""

    action: str
    """The action on the quorum device: "add" or "remove"."""
    cluster_name: str
    """totem.cluster_name, which identifies the cluster to qnetd."""
    host: str
    """The address that the nodes use for qnetd."""
    nodes: tuple[str, ...]
    conf: bytes = field(repr=False)
    """The new corosync.conf."""
    algorithm: str = ""
    """The voting algorithm, a value of `Algorithm`."""
    reason: str = ""
    """Why the voting algorithm was chosen."""
    quorum: tuple[str, ...] = ()
    """Sentences that give the vote counts before, during and after the change."""
    steps: tuple[QdeviceStep, ...] = ()
    notes: tuple[str, ...] = ()
    """Additional information for the operator."""
    packages_missing: tuple[str, ...] = ()
    """The nodes on which corosync-qdevice has to be installed."""
    is_done: bool = False
    """True if the quorum device is already in the requested state, so there is nothing to do."""
    stops_first: bool = True
    """True if corosync-qdevice is stopped before the reload, which is safe if the nodes have quorum without it."""
    replaces: bool = False
    """True if corosync.conf already has this device, so that the plan only completes its setup."""
    previous_name: str = ""
    """The cluster's current name if the plan renames the cluster; otherwise empty."""
    request: DeviceRequest = field(default_factory=DeviceRequest)
    rollout: Plan | None = None
    """The plan of the step that rolls out `conf`, or None if nothing has to be done."""

    @property
    def impact(self) -> Impact:
        """The impact of the corosync.conf rollout. The plan's other steps do not affect quorum, nodes or resources."""
        if self.rollout is None:
            return NO_IMPACT
        # A removal that fails after its rollout can only be finished.
        rollback = Rollback.AUTOMATIC if self.action == "add" else Rollback.NONE
        return replace(self.rollout.impact, rollback=rollback)

    @property
    def failed_checks(self) -> tuple[Refusal, ...]:
        """The refusals of the rollout, except those for `corotui check` findings.

        Only the quorum device changes, so those findings existed before. A lower tolerance is what the operator has
        requested, by the removal or by the choice of an algorithm.
        """
        checks = () if self.rollout is None else self.rollout.failed_checks
        return tuple(check for check in checks if check.override is not Override.FINDING or check.is_diagnosed)

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        rollout = {} if self.rollout is None else self.rollout.fingerprint
        return {**rollout, "the quorum device": (self.host, self.algorithm, self.steps, self.is_done, self.replaces)}

    def to_json(self) -> dict[str, object]:
        """Return the plan as a JSON object, without the contents of corosync.conf."""
        keys = ("action", "cluster_name", "host", "algorithm", "reason", "nodes", "quorum", "notes")
        return {
            **{key: getattr(self, key) for key in keys},
            "steps": encode(self.steps),
            "done": self.is_done,
            **gate_json(self),
        }


@dataclass(frozen=True, slots=True)
class QnetdHost:
    """The host of corosync-qnetd."""

    name: str
    """The name of the qnetd host to show in messages."""
    facts: NodeFacts
    installed: bool = False
    """True if the corosync-qnetd service exists."""
    active: bool = False
    """True if the corosync-qnetd service is running."""
    enabled: bool = False
    """True if the corosync-qnetd service is enabled at boot."""
    ca: Certificate | None = None
    """The CA certificate, or None if the CA has not been created."""
    tls: str = ""
    """The TLS mode that corosync-qnetd reports, or "" if corosync-qnetd is not running."""
    clients: tuple[str, ...] = ()
    """Addresses of the nodes that are connected to qnetd under this cluster's name."""
    has_signed_name: bool = False
    """True if the host has signed a certificate for this cluster's name. pcs, crmsh and pvecm also leave it there."""
    name_holders: tuple[str, ...] = ()
    """Addresses of the nodes that got this certificate. Empty if they were not recorded."""


def steps_to_add(host: QnetdHost, plan: QdevicePlan, after: QuorumConfig) -> Iterator[QdeviceStep]:
    """Yield the steps that add a quorum device without losing quorum: certificates, configuration, then the service.

    The service fails if it starts before its certificates and configuration exist.
    """
    everywhere = joined(plan.nodes)
    actions = []
    if not host.installed:
        actions.append(f"Install {PACKAGE}.")
    if host.ca is None:
        actions.append("Create the certificate authority for qnetd.")
    if not (host.active and host.enabled):
        actions.append("Start corosync-qnetd and enable it at boot.")
    actions.append(f"Check that every node can reach TCP port {QNETD_PORT}.")
    yield QdeviceStep(
        PREPARE,
        host.name,
        " ".join(actions),
        "corosync-qnetd-certutil -i -G; chgrp -R coroqnetd /etc/corosync/qnetd/nssdb; "
        "systemctl enable --now corosync-qnetd",
        "none (the cluster is not changed)",
        "none; qnetd stays installed, because other clusters may use it",
    )
    if plan.packages_missing:
        yield QdeviceStep(
            PREPARE,
            joined(plan.packages_missing),
            f"Install {DEVICE_PACKAGE} without starting it.",
            f"install {DEVICE_PACKAGE}",
            "none",
            "none; the package stays installed",
        )
    yield QdeviceStep(
        CERTIFICATES,
        everywhere,
        f"Create the cluster's private key on {plan.nodes[0]}, sign its certificate on {host.name}, and copy both to "
        "the other nodes without storing them on this machine.",
        "corosync-qdevice-net-certutil -i, -r, -M, -m; corosync-qnetd-certutil -s",
        "none (corosync does not read the certificates)",
        "restore the previous certificates",
    )
    configuration = QdeviceStep(
        CONFIGURATION,
        everywhere,
        f"Add the device ({plan.algorithm} on {plan.host}) to corosync.conf and reload corosync.",
        "corosync-cfgtool -R",
        f"quorum is kept as long as {after.quorum} votes are present",
        "restore the previous file and reload",
    )
    yield _renaming_step(plan) if plan.previous_name else configuration
    yield QdeviceStep(
        SERVICE,
        everywhere,
        "Start corosync-qdevice and enable it at boot.",
        "systemctl enable --now corosync-qdevice",
        "none (the device can only add votes)",
        "stop and disable corosync-qdevice",
    )
    yield QdeviceStep(
        VOTE,
        everywhere,
        "Verify that every node is connected to qnetd and counts the device's vote.",
        "corosync-qdevice-tool -s; corosync-quorumtool -s",
        "none",
        "roll back all previous steps if the device does not vote",
    )


def _renaming_step(plan: QdevicePlan) -> QdeviceStep:
    return QdeviceStep(
        CONFIGURATION,
        joined(plan.nodes),
        f"Write corosync.conf, which renames the cluster from {plan.previous_name} to {plan.cluster_name}, and restart "
        "corosync.",
        "systemctl restart corosync",
        "quorum is lost while the nodes restart",
        "restore the previous file and restart corosync",
    )


def steps_to_remove(plan: QdevicePlan, after: QuorumConfig) -> Iterator[QdeviceStep]:
    """Yield the steps that remove the quorum device.

    If a running corosync-qdevice loses its configuration, it exits without unregistering, and corosync lists it until
    the next restart (3.0.3 with 3.1.7). The service is therefore stopped first, unless the nodes need its votes.
    """
    everywhere = joined(plan.nodes)
    configuration = QdeviceStep(
        CONFIGURATION,
        everywhere,
        "Remove the device from corosync.conf and reload corosync.",
        "corosync-cfgtool -R",
        f"quorum is kept as long as {after.quorum} of {after.expected} votes are present",
        "restore the previous file and reload",
    )
    if plan.previous_name:
        configuration = _renaming_step(plan)
    service = QdeviceStep(
        SERVICE,
        everywhere,
        "Stop corosync-qdevice and disable it at boot.",
        "systemctl disable --now corosync-qdevice",
        "quorum is kept (the nodes have enough votes without the device)",
        "start corosync-qdevice again",
    )
    yield from (service, configuration) if plan.stops_first else (configuration, service)
    yield QdeviceStep(
        CERTIFICATES,
        everywhere,
        "Delete the device's certificates and private key. Leave the qnetd host unchanged.",
        "rm -r /etc/corosync/qdevice/net/nssdb",
        "none",
        "create new certificates with `corotui qdevice add HOST`",
    )


@dataclass(frozen=True, slots=True)
class DeviceConf:
    """A corosync.conf that was changed for a quorum device."""

    data: bytes
    notes: tuple[str, ...] = ()
    """One sentence for each change to corosync.conf other than the quorum device itself."""


def choose_algorithm(node_count: int) -> tuple[Algorithm, str]:
    """Return the qnetd voting algorithm that suits a cluster of this size, and the reason.

    ffsplit is suitable only for an even number of nodes (corosync-qdevice(8), 3.0.3).
    """
    if node_count % 2 == 0:
        return (
            Algorithm.FFSPLIT,
            f"{node_count} nodes can split into equal halves, and the device's vote decides which half keeps quorum",
        )
    return (
        Algorithm.LMS,
        f"{node_count} nodes cannot split evenly, and the device's votes let even a single node keep quorum",
    )


def describe_lower_tolerance(before: QuorumConfig, after: QuorumConfig) -> str:
    """Return a warning if fewer nodes can fail while the new device is down than without a device, or else ""."""
    if after.may_fail_without_device >= before.may_fail_without_device:
        return ""
    return (
        f"While the quorum device is down, {describe_tolerance(after.may_fail_without_device)}. Without a device, "
        f"{format_count(before.may_fail_without_device, 'node')} can."
    )


def algorithm_needed(algorithm: Algorithm, before: QuorumConfig, after: QuorumConfig) -> AlgorithmNeededError:
    """Return the refusal of a default that lowers the tolerance. With an odd number of nodes, both algorithms do."""
    what = (
        f"A cluster of {len(before.node_votes)} nodes needs no quorum device, and would depend on it. "
        f"{describe_lower_tolerance(before, after)} With {algorithm} and a working device, "
        f"{format_count(after.may_fail, 'node')} can."
    )
    next_step = f"To add the device anyway, use --algorithm {algorithm}."
    return AlgorithmNeededError(what, algorithm, next_step=next_step, codes=(TOLERANCE_LOWERED,))


def with_device(conf: bytes, host: str, algorithm: Algorithm) -> DeviceConf:
    """Return corosync.conf with a quorum device. An existing device is moved to `host` and keeps its other settings.

    Raises RefusedError if the file has options that votequorum does not allow with a device (exec/votequorum.c, 3.1.7),
    and UsageError if it cannot be edited.
    """
    document = parse(conf)
    _raise_if_impossible(document, algorithm)
    notes = []
    if option_value(document, "quorum.device.model") != "net":
        document = edit.remove_sections(document, "quorum.device").document
    for key, why in (
        ("two_node", "it is incompatible with a quorum device"),
        ("expected_votes", "the nodelist and the device determine the number of votes"),
    ):
        if option_value(document, f"quorum.{key}") is not None:
            document = edit.remove_option(document, f"quorum.{key}").document
            notes.append(f"Remove {key}, because {why}.")
    options = [("model", "net")]
    if algorithm is Algorithm.FFSPLIT:
        options.append(("votes", "1"))
    else:  # with lms, the number of votes follows from the number of nodes
        document = edit.remove_option(document, "quorum.device.votes").document
    options += [("net.tls", "required"), ("net.host", host), ("net.algorithm", algorithm.value)]
    for name, value in options:
        document = edit.set_option(document, f"quorum.device.{name}", value).document
    return DeviceConf(document.data, tuple(notes))


def without_device(conf: bytes, *, is_proxmox: bool = False) -> DeviceConf:
    """Return corosync.conf without a quorum device. Raises UsageError if the file cannot be edited.

    A two-node cluster gets `two_node`, because otherwise neither node could keep quorum alone. Proxmox VE does
    not, because it relies on the loss of quorum to fence a node.
    """
    document = edit.remove_sections(parse(conf), "quorum.device").document
    if is_proxmox or len(conf_nodes(document)) != 2 or option_value(document, "quorum.two_node") is not None:
        return DeviceConf(document.data)
    document = edit.set_option(document, "quorum.two_node", "1").document
    note = "Set two_node: 1, so that one node keeps quorum if the other fails. This requires fencing."
    return DeviceConf(document.data, (note,))


def kept_algorithm(conf: bytes, requested: Algorithm | None) -> tuple[Algorithm, str] | None:
    """Return the algorithm of an existing device and the reason to use it, or None if it is not one that corotui sets.

    Raises RefusedError if another algorithm was requested, because `qdevice add` keeps the device's settings.
    """
    written = option_value(parse(conf), "quorum.device.net.algorithm") or Algorithm.FFSPLIT  # corosync-qdevice(8)
    if requested is not None and requested != written:
        raise RefusedError(
            f"The quorum device already uses the algorithm {written}, and `qdevice add` cannot change that.",
            next_step=f"Run `corotui qdevice remove`, then add the device with --algorithm {requested}.",
        )
    return next(((known, "as set in corosync.conf") for known in Algorithm if known == written), None)


def only_device_differs(conf: bytes, other: bytes) -> bool:
    """True if two corosync.conf files differ only in the quorum device and in the options that change along with it.

    The cluster name is one of them, because a new name needs new certificates.
    """

    def without_device_settings(data: bytes) -> bytes:
        document = edit.remove_sections(parse(data), "quorum.device").document
        for key in ("quorum.two_node", "quorum.expected_votes", "totem.config_version", "totem.cluster_name"):
            document = edit.remove_option(document, key).document
        return document.data

    return conf == other or without_device_settings(conf) == without_device_settings(other)


def quorum_of(conf: bytes, release: Version, node_count: int) -> QuorumConfig:
    """Return the quorum settings of a corosync.conf. Raises RefusedError if the file does not use votequorum.

    A quorum device requires votequorum.
    """
    quorum = compute_quorum(parse(conf).cmap(release), release, node_count)
    if quorum is None or release.major < 2:
        raise RefusedError(
            "A quorum device requires votequorum, which corosync.conf does not enable.",
            next_step="Set `provider: corosync_votequorum` in the quorum section first.",
        )
    return quorum


def _raise_if_impossible(document: Document, algorithm: Algorithm) -> None:
    for key in ("auto_tie_breaker", "last_man_standing"):
        if option_value(document, f"quorum.{key}") not in (None, "0"):
            raise RefusedError(
                f"corosync.conf sets quorum.{key}, which corosync does not allow together with a quorum device.",
                next_step=f"Remove {key} and run `corotui apply` first.",
            )
    votes = {node.votes for node in conf_nodes(document)}
    if algorithm is Algorithm.FFSPLIT and votes != {1}:
        raise RefusedError(
            "ffsplit requires exactly one vote per node (corosync-qdevice(8)), but quorum_votes sets a different "
            "number.",
            next_step="Remove the quorum_votes lines, or use --algorithm lms.",
        )


_CLUSTER_NAME = regex(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def count_votes(ring: Ring) -> int:
    """Return the members' votes, excluding the device's votes."""
    return sum(view.votes or 0 for view in ring.nodes if view.name in ring.members)


def raise_if_refused(
    cluster_name: str, facts: Mapping[str, NodeFacts], reports: Sequence[QdeviceReport], ring: Ring
) -> None:
    """Raise RefusedError if the state of the cluster does not allow adding or removing a quorum device."""
    if not _CLUSTER_NAME.fullmatch(cluster_name):
        raise RefusedError(
            f"A quorum device needs a cluster_name of letters, digits, '.', '_' and '-', not {cluster_name!r}."
            if cluster_name
            else "A quorum device needs totem.cluster_name, which corosync.conf does not set.",
            next_step="Set cluster_name in the totem section and run `corotui apply` first.",
        )
    other = [name for name, node_facts in facts.items() if node_facts.service_manager is not ServiceManager.SYSTEMD]
    if other:
        raise RefusedError(
            f"corotui needs systemd to manage corosync-qdevice, but systemd is not running on {joined(other)}."
        )
    for view in ring.nodes:
        if cause := cause_of(view.gaps, Topic.QUORUM):
            what = f"The votes on {view.name} are unknown, because {cause}."
            raise RefusedError(what, next_step="Repair that program on the node, then try again.")
    unresponsive = [report.node for report in reports if report.error]
    unresponsive = unresponsive or [view.name for view in ring.nodes if view.running and is_unread(view)]
    missing = sorted({report.node for report in reports} - set(ring.members))
    if unresponsive or missing:
        problem = "not responding" if unresponsive else "not in the cluster"
        raise RefusedError(
            f"All nodes must be members to add or remove a quorum device ({problem}: "
            f"{joined(unresponsive or missing)}).",
            next_step="Run `corotui doctor` to find the cause.",
        )


def _outer_addresses(facts: NodeFacts) -> set[IpAddress]:
    """Return the addresses that identify a machine, omitting host-internal addresses that many machines share."""
    return {address.ip for interface, address in facts.routable_addresses() if not is_host_internal(interface)}


def raise_if_host_refused(host: QnetdHost, facts: Mapping[str, NodeFacts], cluster_name: str) -> None:
    """Raise RefusedError if the host cannot run qnetd for this cluster."""
    hostnames = {node_facts.hostname: name for name, node_facts in facts.items() if node_facts.hostname}
    own = _outer_addresses(host.facts)
    known = {name: _outer_addresses(node_facts) for name, node_facts in facts.items()}
    holders = Counter(ip for ips in known.values() for ip in ips)  # a shared address identifies no node
    by_address = [name for name, ips in known.items() if any(holders[ip] == 1 for ip in own & ips)]
    if host.facts.hostname in hostnames or by_address:
        node = by_address[0] if by_address else hostnames[host.facts.hostname]
        raise RefusedError(
            f"{host.name} is the cluster node {node}. qnetd must run on a host outside the cluster.",
            next_step="Specify another host.",
        )
    if host.facts.service_manager is not ServiceManager.SYSTEMD:
        raise RefusedError(
            f"corotui needs systemd to manage corosync-qnetd, but systemd is not running on {host.name}."
        )
    if not host.facts.root:
        raise RefusedError(
            f"The SSH user on {host.name} is not root, and setting up qnetd requires root.",
            next_step="Use --sudo, or log in as root.",
        )
    addresses = {str(item.ip) for node_facts in facts.values() for _, item in node_facts.addresses()}
    foreign_clients = sorted(set(host.clients) - addresses)
    if foreign_clients:
        raise RefusedError(
            f"qnetd on {host.name} already serves a cluster named {cluster_name}, with nodes at "
            f"{joined(foreign_clients)}.",
            next_step="Clusters that share a qnetd need different names. Change cluster_name in corosync.conf.",
        )
    if host.tls.startswith("Unsupported"):
        raise RefusedError(
            f"qnetd on {host.name} is running without TLS, so any host could vote in this cluster.",
            next_step="Remove `-s off` from COROSYNC_QNETD_OPTIONS on that host.",
        )


def cluster_addresses(facts: Mapping[str, NodeFacts]) -> list[str]:
    """Return the addresses by which a qnetd host remembers the cluster."""
    return sorted({str(ip) for node in facts.values() for ip in _outer_addresses(node)})


def raise_if_name_taken(
    host: QnetdHost,
    facts: Mapping[str, NodeFacts],
    reports: Sequence[QdeviceReport],
    cluster_name: str,
    *,
    has_used_host: bool,
) -> None:
    """Raise RefusedError if a cluster that is not connected now has a certificate for this name."""
    if not host.has_signed_name or host.clients or set(host.name_holders).intersection(cluster_addresses(facts)):
        return
    own_names = {report.certificate.subject for report in reports if report.certificate and report.ca == host.ca}
    if cluster_name in own_names or (has_used_host and not own_names and not host.name_holders):
        return
    holders = f", with nodes at {joined(host.name_holders, most=4)}" if host.name_holders else ""
    raise RefusedError(
        f"qnetd on {host.name} has already issued a certificate to a cluster named {cluster_name}{holders}. If that "
        "cluster connects again, qnetd cannot vote correctly for either.",
        next_step="Change cluster_name in corosync.conf. If no other cluster uses the certificate, run "
        f"`{command('rm', f'{DATABASE}/cluster-{cluster_name}.crt')}` on {host.name} instead.",
    )


def describe_quorum(before: QuorumConfig, after: QuorumConfig, present: int, ring: Ring) -> tuple[str, ...]:
    """Return sentences about the effect of the change on quorum. Raises RefusedError if quorum would be lost.

    `present` is the number of votes of the current members, excluding the device's votes.
    """
    if ring.quorate and present < after.quorum:
        raise RefusedError(
            f"The cluster would lose quorum. Its members have {format_count(present, 'vote')}, but {after.quorum} of "
            f"{after.expected} would be required.",
            next_step="Bring all nodes into the cluster first.",
        )
    now = f"Now: {before.quorum} of {before.expected} votes required; {_may_fail(before)}."
    without = f"{present} of {after.expected} votes, {after.quorum} required"
    if not after.device_votes:
        return now, f"Without the device: {without}; {_may_fail(after)}."
    voting = f"{present + after.device_votes} of {after.expected} votes, {after.quorum} required"
    window = f"After the reload and before the device votes: {without}."
    if present <= after.quorum:
        window += " Quorum is lost if a node stops in those seconds."
        window += " If corotui is killed, the nodes will start the device themselves."
    return (
        now,
        window,
        f"With the device: {voting}; {_may_fail(after)}.",
        f"While the device is down: {without}; {describe_tolerance(after.may_fail_without_device)}.",
    )


def _may_fail(quorum: QuorumConfig) -> str:
    return f"{describe_tolerance(quorum.may_fail)}{quorum.note}"
