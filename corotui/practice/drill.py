"""Drills: corotui injects a hidden fault into a practice cluster, and the user identifies it."""

import secrets
import time
from dataclasses import replace
from pathlib import Path

from corotui.classes import dataclass
from corotui.cluster.commands import quote
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.directory.directory import Directory
from corotui.errors import RefusedError, UsageError
from corotui.practice import instances, lifecycle
from corotui.practice.faults import FAULTS_BY_NAME
from corotui.practice.injection import heal, inject, ring_views
from corotui.practice.instances import ActiveFault, Drill, InstanceRecord
from corotui.practice.model import DEFAULT_NAME, name_flag

DRILL_FAULTS = (
    "host-firewall",
    "host-firewall-out",
    "security-group",
    "packet-loss-heavy",
    "route-missing",
    "address-gone",
    "node-off",
    "authkey-differs",
    "authkey-missing",
    "port-differs",
    "own-address-wrong",
    "conf-refused",
    "node-id-twice",
    "name-on-loopback",
    "log-directory-missing",
    "state-dir-read-only",
    "shm-full-at-start",
    "library-missing",
    "daemon-stopped",
    "daemon-hung",
    "already-running",
    "unit-masked",
)
"""The faults that a drill can inject.

Each fault affects one node, has a visible effect on the cluster, and can be distinguished from the others.
"""
_CHOICES = 6  # number of faults offered as possible answers
_JOIN_LIMIT = 30.0  # seconds to wait for a node to join the cluster after booting


@dataclass(frozen=True, slots=True)
class Answer:
    """The result of answering a drill."""

    drill: Drill
    seconds: float
    """Seconds since the drill began."""
    right_fault: bool
    """True if the user identified the correct fault."""
    right_node: bool
    """True if the user identified the correct node."""

    @property
    def is_right(self) -> bool:
        """True if both the fault and the node are correct."""
        return self.right_fault and self.right_node


def begin(*, name: str = DEFAULT_NAME, report: EventSink = ignore_event) -> Drill:
    """Heal all active faults, boot nodes that are powered off, and inject one random fault without revealing it.

    Nodes that are not in cluster.toml are ignored. Raises RefusedError if a drill is already in progress or if the
    nodes in cluster.toml are not all members of one cluster.
    """
    record = lifecycle.load_running(name)
    if record.drill is not None:
        raise RefusedError(
            f"A drill is already in progress on {name}.",
            next_step=f"To end it, run: corotui practice drill{name_flag(name)} --reveal",
        )
    heal(name=name, report=report)
    healed = lifecycle.load_running(name)
    hosts = {node.host for node in Directory(Path(record.directory)).read_cluster().nodes}
    members = [node.name for node in record.nodes if node.host in hosts]
    was_booted = healed.processes != record.processes
    if not _wait_for_full_membership(healed, members, limit=_JOIN_LIMIT if was_booted else 0.0):
        raise RefusedError(
            f"A drill requires all nodes of {name} to be members of a running cluster.",
            next_step=f"To start the cluster, run: corotui apply {quote(record.directory)} --yes",
        )
    report(Note(text="Injecting a fault."))
    rng = secrets.SystemRandom()
    refusal: RefusedError | None = None
    for fault in rng.sample(DRILL_FAULTS, len(DRILL_FAULTS)):
        others = rng.sample([other for other in DRILL_FAULTS if other != fault], _CHOICES - 1)
        choices = tuple(rng.sample([fault, *others], _CHOICES))
        try:
            inject(fault, rng.choice(members), name=name, choices=choices)  # passing choices starts the drill
        except RefusedError as error:  # this cluster does not meet the fault's requirements
            refusal = error
        else:
            return current(name)
    assert refusal is not None
    raise refusal


def current(name: str = DEFAULT_NAME) -> Drill:
    """Return the drill in progress. Raises RefusedError if there is none."""
    return _drill(lifecycle.load_running(name))


def answer(fault: str, node: str, *, name: str = DEFAULT_NAME) -> Answer:
    """Check an answer against the injected fault. A correct answer ends the drill but does not heal the fault.

    Raises UsageError for an unknown fault or node.
    """
    if fault not in FAULTS_BY_NAME:
        raise UsageError(f"Unknown fault {fault!r}.", changed="")
    with instances.lock(f"instance-{name}", wait=False):
        record = lifecycle.load_running(name)
        record.to_practice().node(node)  # raises UsageError for an unknown node
        drill = _drill(record)
        result = Answer(drill, time.time() - drill.began, fault == drill.fault.fault, node == drill.fault.node)
        remaining = None if result.is_right else replace(drill, wrong_answers=drill.wrong_answers + 1)
        instances.save(replace(record, drill=remaining))
    return result


def reveal(*, name: str = DEFAULT_NAME) -> ActiveFault:
    """End the drill and return its fault. The fault stays active."""
    with instances.lock(f"instance-{name}", wait=False):
        record = lifecycle.load_running(name)
        drill = _drill(record)
        instances.save(replace(record, drill=None))
    return drill.fault


def _wait_for_full_membership(record: InstanceRecord, members: list[str], *, limit: float) -> bool:
    """Wait up to `limit` seconds for all nodes in `members` to join the same membership. Return True if they do."""
    deadline = time.monotonic() + limit
    while True:
        views = ring_views(record)
        if all(views[member].members >= len(members) for member in members):
            return bool(members)
        if time.monotonic() >= deadline:
            return False
        time.sleep(0.1)


def _drill(record: InstanceRecord) -> Drill:
    if record.drill is None:
        raise RefusedError(
            f"No drill is in progress on {record.name}.",
            next_step=f"To start a drill, run: corotui practice drill{name_flag(record.name)}",
        )
    return record.drill
