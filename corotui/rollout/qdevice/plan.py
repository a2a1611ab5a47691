"""What adding or removing a quorum device does: to corosync.conf, to the votes, step by step. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum

from corotui.cluster.commands import ServiceManager
from corotui.cluster.dataclass_json import encode
from corotui.cluster.limits import joined
from corotui.cluster.model import Node
from corotui.cluster.phrasing import format_count
from corotui.conf import edit
from corotui.conf.constants import QNETD_PORT
from corotui.conf.document import Document, conf_nodes, option_value, parse
from corotui.conf.effects import QuorumConfig, compute_quorum
from corotui.conf.version import Version
from corotui.errors import RefusedError
from corotui.facts.gather import PROXMOX
from corotui.facts.interface_stack import is_host_internal
from corotui.facts.model import IpAddress, NodeFacts
from corotui.ring.model import Ring
from corotui.ring.qdevice import Certificate, QdeviceReport
from corotui.rollout.approval import Fingerprint, gate_json
from corotui.rollout.impact import NO_IMPACT, Impact, Rollback
from corotui.rollout.model import Plan
from corotui.rollout.overrides import Override, Refusal

PACKAGE = "corosync-qnetd"
DEVICE_PACKAGE = "corosync-qdevice"
PREPARE, CERTIFICATES, CONFIGURATION, SERVICE, VOTE = STEPS = (
    "qnetd",
    "certificates",
    "configuration",
    "service",
    "vote",
)
"""The steps of adding a device, as journal and events name them."""


@dataclass(frozen=True, slots=True)
class QdeviceStep:
    """One step of the plan."""

    step: str
    """One of STEPS."""
    where: str
    """The nodes, or the host of qnetd."""
    what: str
    """What happens, one sentence."""
    command: str
    """The command that does it, as an administrator would type it."""
    risk: str
    """What it can do to the ring."""
    undo: str
    """How it is undone."""


@dataclass(frozen=True, slots=True)
class DeviceRequest:
    """A request to add or remove the quorum device."""

    host: Node | None = None
    """The qnetd host to add, or None to remove the device."""
    algorithm: Algorithm | None = None
    """None selects the algorithm by the number of nodes."""


@dataclass(frozen=True, slots=True)
class QdevicePlan:
    """What adding or removing a quorum device does."""

    action: str
    """"add" or "remove"."""
    cluster_name: str
    """totem.cluster_name, under which qnetd knows the cluster."""
    host: str
    """Address of qnetd as the nodes use it."""
    nodes: tuple[str, ...]
    """Names of all nodes."""
    conf: bytes = field(repr=False)
    """The new corosync.conf."""
    algorithm: str = ""
    """How qnetd gives votes, one of `Algorithm`."""
    reason: str = ""
    """Why this algorithm was chosen."""
    quorum: tuple[str, ...] = ()
    """What happens to the quorum, in numbers, a sentence each."""
    steps: tuple[QdeviceStep, ...] = ()
    """The steps in their order."""
    notes: tuple[str, ...] = ()
    """What else the operator should know."""
    packages_missing: tuple[str, ...] = ()
    """Nodes that get the package corosync-qdevice."""
    is_done: bool = False
    """Whether nothing has to be done."""
    stops_first: bool = True
    """Whether corosync-qdevice is stopped before the configuration changes: the nodes have quorum without its votes."""
    replaces: bool = False
    """Whether corosync.conf has this device already, so that only what is missing around it is done."""
    request: DeviceRequest = DeviceRequest()
    rollout: Plan | None = None
    """The plan of the step that rolls out `conf`, or None if nothing has to be done."""

    @property
    def impact(self) -> Impact:
        """The impact of the rollout. The other steps do not affect quorum, nodes or resources."""
        if self.rollout is None:
            return NO_IMPACT
        # A removal that fails after its rollout can only be finished.
        rollback = Rollback.AUTOMATIC if self.action == "add" else Rollback.NONE
        return replace(self.rollout.impact, rollback=rollback)

    @property
    def failed_checks(self) -> tuple[Refusal, ...]:
        """The refusals of the rollout, except for findings: only the device changes, so these existed before."""
        checks = () if self.rollout is None else self.rollout.failed_checks
        return tuple(refusal for refusal in checks if refusal.override is not Override.FINDING)

    @property
    def fingerprint(self) -> Fingerprint:
        """Everything that the plan depends on and does."""
        rollout = {} if self.rollout is None else self.rollout.fingerprint
        return {**rollout, "the quorum device": (self.host, self.algorithm, self.steps, self.is_done, self.replaces)}

    def to_json(self) -> dict[str, object]:
        """The plan as a JSON object, without the file."""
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
    """Its name in messages."""
    facts: NodeFacts
    """What it reports about itself."""
    installed: bool = False
    """Whether there is a service corosync-qnetd."""
    active: bool = False
    """Whether the service runs."""
    enabled: bool = False
    """Whether it starts with the machine."""
    ca: Certificate | None = None
    """The certificate of its authority, None if it has none yet."""
    tls: str = ""
    """Whether the running daemon takes TLS, as it prints it; "" if it does not run."""
    clients: tuple[str, ...] = ()
    """Addresses of the nodes that are connected under this cluster's name."""


def steps_of_adding(host: QnetdHost, plan: QdevicePlan, after: QuorumConfig) -> Iterator[QdeviceStep]:
    """Yields the steps in the order that keeps quorum: certificates, configuration with a reload, then the service.

    A service that starts before its certificates or its configuration are there only fails.
    """
    everywhere = joined(plan.nodes)
    todo = [
        *([] if host.installed else [f"{PACKAGE} is installed"]),
        *([] if host.ca is not None else ["its certificate authority is made"]),
        *([] if host.active and host.enabled else ["it is started, now and with the machine"]),
    ]
    yield QdeviceStep(
        PREPARE,
        host.name,
        f"{', '.join(todo) if todo else 'corosync-qnetd runs already'}; then TCP port {QNETD_PORT} is tried from "
        f"every node.",
        "corosync-qnetd-certutil -i -G; chgrp -R coroqnetd /etc/corosync/qnetd/nssdb; "
        "systemctl enable --now corosync-qnetd",
        "none: nothing of the ring is touched",
        "it stays; other clusters may use it",
    )
    if plan.packages_missing:
        yield QdeviceStep(
            PREPARE,
            joined(plan.packages_missing),
            f"The package {DEVICE_PACKAGE} is installed; it stays stopped.",
            f"install {DEVICE_PACKAGE}",
            "none",
            "it stays",
        )
    yield QdeviceStep(
        CERTIFICATES,
        everywhere,
        f"{plan.nodes[0]} makes the key of the cluster, {host.name} signs its certificate, and the other nodes get "
        "both through memory.",
        "corosync-qdevice-net-certutil -i, -r, -M, -m; corosync-qnetd-certutil -s",
        "none: corosync does not read them",
        "the earlier certificates are put back",
    )
    yield QdeviceStep(
        CONFIGURATION,
        everywhere,
        f"corosync.conf gets the device ({plan.algorithm} on {plan.host}), and corosync reads it by a reload.",
        "corosync-cfgtool -R",
        f"quorum is kept while {after.quorum} votes are there",
        "the earlier file is rolled out again",
    )
    yield QdeviceStep(
        SERVICE,
        everywhere,
        "corosync-qdevice is started, now and with the machine.",
        "systemctl enable --now corosync-qdevice",
        "none: it can only add votes",
        "it is stopped and disabled",
    )
    yield QdeviceStep(
        VOTE,
        everywhere,
        "Every node must be connected to qnetd and count the device's vote.",
        "corosync-qdevice-tool -s; corosync-quorumtool -s",
        "none",
        "all of the above is undone if it does not vote",
    )


def steps_of_removing(plan: QdevicePlan, after: QuorumConfig) -> Iterator[QdeviceStep]:
    """Yields the steps.

    If corosync-qdevice loses its configuration while it runs, it ends without telling corosync, which then shows it as
    registered until the next restart (3.0.3 with 3.1.7). So it is stopped first, unless the nodes need its votes.
    """
    everywhere = joined(plan.nodes)
    configuration = QdeviceStep(
        CONFIGURATION,
        everywhere,
        "The device goes out of corosync.conf, and corosync reads it by a reload.",
        "corosync-cfgtool -R",
        f"quorum is kept while {after.quorum} of {after.expected} votes are there",
        "the earlier file is rolled out again",
    )
    service = QdeviceStep(
        SERVICE,
        everywhere,
        "corosync-qdevice is stopped and does not start with the machine any more.",
        "systemctl disable --now corosync-qdevice",
        "quorum is kept: the nodes have enough votes by themselves",
        "it is started again",
    )
    yield from (service, configuration) if plan.stops_first else (configuration, service)
    yield QdeviceStep(
        CERTIFICATES,
        everywhere,
        "The certificates and the private key of the device are removed. The qnetd host is not touched.",
        "rm -r /etc/corosync/qdevice/net/nssdb",
        "none",
        "`corotui qdevice add` makes new ones",
    )


class Algorithm(StrEnum):
    """How qnetd gives votes (corosync-qdevice(8), MODEL NET ALGORITHMS)."""

    FFSPLIT = "ffsplit"
    """One vote, for the larger part of a split ring, or for the half that the tie breaker chooses."""
    LMS = "lms"
    """As many votes as nodes less one, for the last node that still sees qnetd."""


@dataclass(frozen=True, slots=True)
class DeviceConf:
    """A corosync.conf that was changed for a quorum device."""

    data: bytes
    """The new file."""
    notes: tuple[str, ...] = ()
    """What else was changed in it, a sentence each."""


def choose_algorithm(node_count: int) -> tuple[Algorithm, str]:
    """Returns the algorithm for a number of nodes, and why.

    corosync-qdevice(8), 3.0.3: ffsplit makes sense only for an even number of nodes.
    """
    if node_count % 2 == 0:
        return (
            Algorithm.FFSPLIT,
            f"{node_count} nodes can split into equal halves, and its one vote decides which goes on",
        )
    return Algorithm.LMS, f"{node_count} nodes have no equal halves; with its votes even the last node goes on"


def with_device(conf: bytes, host: str, algorithm: Algorithm) -> DeviceConf:
    """Returns the file with a quorum device. A device that it has already moves to `host` and keeps its other settings.

    Raises RefusedError if the file uses what votequorum does not allow beside a device (exec/votequorum.c, 3.1.7), and
    UsageError if it cannot be edited.
    """
    document = parse(conf)
    _raise_if_impossible(document, algorithm)
    notes = []
    if option_value(document, "quorum.device.model") != "net":
        document = edit.remove_sections(document, "quorum.device").document
    for key, why in (
        ("two_node", "it excludes a quorum device"),
        ("expected_votes", "nodelist and device say how many votes there are"),
    ):
        if option_value(document, f"quorum.{key}") is not None:
            document = edit.remove_option(document, f"quorum.{key}").document
            notes.append(f"The line {key} goes out: {why}.")
    options = [("model", "net")]
    if algorithm is Algorithm.FFSPLIT:
        options.append(("votes", "1"))
    else:  # qnetd says how many
        document = edit.remove_option(document, "quorum.device.votes").document
    options += [("net.tls", "required"), ("net.host", host), ("net.algorithm", algorithm.value)]
    for name, value in options:
        document = edit.set_option(document, f"quorum.device.{name}", value).document
    return DeviceConf(document.data, tuple(notes))


def without_device(conf: bytes) -> DeviceConf:
    """Returns the file without a quorum device. A ring of two gets `two_node`: else neither node could go on alone.

    Raises UsageError if the file cannot be edited.
    """
    document = edit.remove_sections(parse(conf), "quorum.device").document
    if len(conf_nodes(document)) != 2 or option_value(document, "quorum.two_node") is not None:
        return DeviceConf(document.data)
    document = edit.set_option(document, "quorum.two_node", "1").document
    note = "two_node: 1 is set: without a device the survivor of two nodes goes on only with it. It needs fencing."
    return DeviceConf(document.data, (note,))


def device_host(conf: bytes) -> str:
    """Returns the host of the quorum device of a file, "" if it has none."""
    document = parse(conf)
    if not option_value(document, "quorum.device.model"):
        return ""
    return option_value(document, "quorum.device.net.host") or "?"


def only_device_differs(conf: bytes, other: bytes) -> bool:
    """Whether two files are the same but for a quorum device, what it replaces, and their config_version."""

    def rest(data: bytes) -> bytes:
        document = edit.remove_sections(parse(data), "quorum.device").document
        for key in ("quorum.two_node", "quorum.expected_votes", "totem.config_version"):
            document = edit.remove_option(document, key).document
        return document.data

    return conf == other or rest(conf) == rest(other)


def quorum_of(conf: bytes, release: Version, node_count: int) -> QuorumConfig:
    """Returns votes and quorum of a file. Raises RefusedError without votequorum, which alone knows quorum devices."""
    quorum = compute_quorum(parse(conf).cmap(release), release, node_count)
    if quorum is None or release.major < 2:
        raise RefusedError(
            "corosync.conf has no quorum with votequorum, so there is nothing that a quorum device could vote in.",
            next_step="Set provider: corosync_votequorum in quorum first.",
        )
    return quorum


def _raise_if_impossible(document: Document, algorithm: Algorithm) -> None:
    for key in ("auto_tie_breaker", "last_man_standing"):
        if option_value(document, f"quorum.{key}") not in (None, "0"):
            raise RefusedError(
                f"corosync.conf sets quorum.{key}, which corosync does not allow beside a quorum device.",
                next_step=f"Take {key} out first, and roll that out.",
            )
    votes = {node.votes for node in conf_nodes(document)}
    if algorithm is Algorithm.FFSPLIT and votes != {1}:
        raise RefusedError(
            "ffsplit needs nodes with one vote each (corosync-qdevice(8)); quorum_votes gives some another number.",
            next_step="Take the quorum_votes lines out, or choose --algorithm lms.",
        )


_CLUSTER_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def count_votes(ring: Ring) -> int:
    """Returns the votes of the members, without those of a device."""
    return sum(view.votes or 0 for view in ring.nodes if view.name in ring.members)


def raise_if_refused(
    cluster_name: str, facts: Mapping[str, NodeFacts], reports: Sequence[QdeviceReport], ring: Ring
) -> None:
    """Raises RefusedError where a quorum device cannot be added or removed at all."""
    if not _CLUSTER_NAME.fullmatch(cluster_name):
        raise RefusedError(
            f"A quorum device needs a cluster_name of letters, digits, '.', '_' and '-', not {cluster_name!r}."
            if cluster_name
            else "A quorum device needs totem.cluster_name; corosync.conf has none.",
            next_step="Set it in totem, and roll that out.",
        )
    proxmox = [name for name, each in facts.items() if PROXMOX in each.managers]
    if proxmox:
        raise RefusedError(
            f"Proxmox VE manages the cluster of {joined(proxmox)}, and its corosync.conf is not written by others.",
            next_step="Use `pvecm qdevice setup HOST` and `pvecm qdevice remove` there.",
        )
    other = [name for name, each in facts.items() if each.service_manager is not ServiceManager.SYSTEMD]
    if other:
        raise RefusedError(f"corosync-qdevice is started by systemd here, and {joined(other)} has none.")
    silent = [report.node for report in reports if report.error]
    missing = sorted({report.node for report in reports} - set(ring.members))
    if silent or missing:
        raise RefusedError(
            f"{joined(silent or missing)} {'does not answer' if silent else 'is not in the ring'}; a quorum device is "
            "added and removed while all nodes are in the ring.",
            next_step="`corotui doctor` says why.",
        )


def _outer_addresses(facts: NodeFacts) -> set[IpAddress]:
    """Addresses by which other machines may know a node. Those of networks inside a host are the same on many hosts."""
    return {address.ip for interface, address in facts.routable_addresses() if not is_host_internal(interface)}


def raise_if_host_refused(host: QnetdHost, facts: Mapping[str, NodeFacts], cluster_name: str) -> None:
    """Raises RefusedError if the host cannot serve this cluster as an arbiter."""
    hostnames = {each.hostname: name for name, each in facts.items() if each.hostname}
    own = _outer_addresses(host.facts)
    known = {name: _outer_addresses(each) for name, each in facts.items()}
    holders = Counter(ip for each in known.values() for ip in each)  # an address of several nodes identifies none
    by_address = [name for name, each in known.items() if any(holders[ip] == 1 for ip in own & each)]
    if host.facts.hostname in hostnames or by_address:
        node = by_address[0] if by_address else hostnames[host.facts.hostname]
        raise RefusedError(
            f"{host.name} is {node}, a node of this cluster; qnetd must be outside of it to see who is left.",
            next_step="Name another host.",
        )
    if host.facts.service_manager is not ServiceManager.SYSTEMD:
        raise RefusedError(f"{host.name} has no systemd; corotui starts corosync-qnetd by it.")
    addresses = {str(item.ip) for each in facts.values() for _, item in each.addresses()}
    strangers = sorted(set(host.clients) - addresses)
    if strangers:
        raise RefusedError(
            f"qnetd on {host.name} serves a cluster named {cluster_name} already, with nodes at {joined(strangers)}.",
            next_step="Two clusters of one name cannot use the same qnetd: give this one another cluster_name.",
        )
    if host.tls.startswith("Unsupported"):
        raise RefusedError(
            f"qnetd on {host.name} runs without TLS, so that anybody could vote in this cluster.",
            next_step="Take `-s off` out of COROSYNC_QNETD_OPTIONS there.",
        )


def describe_quorum(before: QuorumConfig, after: QuorumConfig, present: int, ring: Ring) -> tuple[str, ...]:
    """Returns what adding or removing a device does to the quorum. Raises RefusedError if the ring would lose it.

    `present`: votes of the nodes that are in the ring now, without those of the device.
    """
    if ring.quorate and present < after.quorum:
        raise RefusedError(
            f"The ring would lose its quorum: its nodes have {format_count(present, 'vote')}, and {after.quorum} of "
            f"{after.expected} are needed then.",
            next_step="Bring all nodes into the ring first.",
        )
    now = f"Now: {before.quorum} of {before.expected} votes needed; {_may_fail(before)}."
    without = f"{present} of {after.expected} votes, {after.quorum} needed"
    if not after.device_votes:
        return now, f"Without the device: {without}; {_may_fail(after)}."
    voting = f"{present + after.device_votes} of {after.expected} votes, {after.quorum} needed"
    return (
        now,
        f"After the reload and before the device votes: {without}.",
        f"With the device: {voting}; {_may_fail(after)}.",
    )


def _may_fail(quorum: QuorumConfig) -> str:
    nodes = format_count(quorum.may_fail, "node") if quorum.may_fail else "no node"
    return f"{nodes} may fail{quorum.note}"
