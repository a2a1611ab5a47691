"""Checks a declaration of death: any step after which the cluster no longer waits for a node that it cannot reach.

The doctor's fix confirms the node's fencing, and a removal deletes the node from the CIB and from the votes. After
both, Pacemaker starts the node's resources elsewhere, so both have the same refusals and need the same flags.
"""

import asyncio
from collections.abc import Callable, Iterator, Mapping, Sequence

from corotui.classes import dataclass
from corotui.cluster.finding import DECLARED_DEAD, Severity
from corotui.cluster.phrasing import format_list
from corotui.conf.summary import ConfSummary
from corotui.diagnosis.doctor.collect.life_probes import QnetdQuery, probe_missing, query_devices, query_qnetd_of
from corotui.engine.approve.refusal import Refusal
from corotui.engine.guard import CHECK_FAILED
from corotui.engine.predict.assumptions import Assumptions
from corotui.monitor.data_at_stake import data_at_stake, data_without_state
from corotui.monitor.liveness import LifeState, Liveness, Survivors, liveness_of
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.pacemaker_checks.codes import WRITES_BLOCKED
from corotui.monitor.pacemaker_checks.nodes import STILL_RUNNING_RISK
from corotui.monitor.quorum_device.qnetd import QnetdReport
from corotui.resets.consequences import StackRisk
from corotui.resets.model import Stack
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.data_loss import DataImpact
from corotui.stack.replication.postgresql import lacks_synchronous_standbys
from corotui.stack.replication.repair import running_primary
from corotui.stack.replication.stored import StoredData, query_stored, read_copies

NODE_ALIVE = "node-alive"
_POWER_LIMIT = 20.0
"""Seconds for a fence device. That of a dead machine often does not answer, and the service is down meanwhile."""


@dataclass(frozen=True, slots=True)
class OtherSources:
    """How to read what is not on the nodes."""

    read_history: Callable[[], Sequence[RingEvent]]
    query_qnetd: QnetdQuery


async def _skip_qnetd(host: str, _cluster_name: str) -> QnetdReport:
    return QnetdReport(host, "no login is known")


ONLY_NODES = OtherSources(tuple, _skip_qnetd)
"""The sources of a caller that has no cluster directory."""


@dataclass(frozen=True, slots=True)
class Remainder:
    """The part of the cluster that continues without the nodes that are declared dead."""

    ring: Ring
    stack: Stack
    conf: ConfSummary
    """The corosync.conf that still lists those nodes."""
    assumed: Assumptions


@dataclass(frozen=True, slots=True)
class Declaration:
    """What a declaration of death adds to a plan."""

    refusals: tuple[Refusal, ...] = ()
    risks: tuple[StackRisk, ...] = ()
    data: tuple[DataImpact, ...] = ()


async def check_declaration(
    node_ids: Mapping[str, int | None], remainder: Remainder, shells: Shells, sources: OtherSources
) -> Declaration:
    """Look for signs of life of these nodes, and for data that only they may have. Changes nothing."""
    others = shells.for_nodes(name for name in shells.by_node if name not in node_ids)
    assumed = remainder.assumed
    lives, readings = await asyncio.gather(
        _check_lives(node_ids, remainder, shells, sources), query_stored(others, assumed.databases, assumed.all_names)
    )
    stored = read_copies(readings)
    data = await check_takeover(remainder.stack, stored, sources)
    staying = [name for node, name in assumed.all_names.items() if node not in node_ids]
    refusals = [_refuse_declaration(life) for life in lives if not life.may_be_declared_dead]
    return Declaration(tuple(refusals), (_declared_dead(lives), *_hanging_writes(stored, staying)), data)


async def _check_lives(
    node_ids: Mapping[str, int | None], remainder: Remainder, shells: Shells, sources: OtherSources
) -> list[Liveness]:
    views = remainder.ring.nodes
    links = remainder.conf.addresses
    cib = remainder.stack.cib
    addresses = {}
    pacemaker_names = remainder.assumed.all_names
    for name, node_id in node_ids.items():
        addresses[name] = list(links.get(node_id or 0, {}).values())
        if cib is not None and node_id is not None and node_id in cib.node_names:
            pacemaker_names[name] = cib.node_names[node_id]
    probes, devices, qnetd = await asyncio.gather(
        probe_missing(addresses, shells, pacemaker_names, remainder.assumed.pacemaker, _POWER_LIMIT),
        query_devices(shells, views),
        query_qnetd_of(views, sources.query_qnetd),
    )
    survivors = Survivors(views, len(links), devices, qnetd)
    return [liveness_of(name, node_id, probes[name], survivors) for name, node_id in node_ids.items()]


async def check_takeover(stack: Stack, stored: Sequence[StoredData], sources: OtherSources) -> tuple[DataImpact, ...]:
    """Return what the replicated services can lose if the present nodes continue without the missing ones."""
    if stack.cib is None:
        return ()
    if stack.status is None:
        return tuple(data_without_state(stack.cib))
    history = await asyncio.to_thread(sources.read_history)
    return tuple(data_at_stake(stack.status, stack.cib, stored, history))


def _hanging_writes(stored: Sequence[StoredData], staying: Sequence[str]) -> Iterator[StackRisk]:
    """Yield a warning for each database that keeps too few synchronous standbys. The agent `pgsql` adapts itself."""
    for database in dict.fromkeys(data.database for data in stored):
        if not database.is_paf:
            continue
        primary = running_primary(stored, database.resource)
        # If the primary is among the dead nodes, any remaining instance may be promoted.
        candidates = [primary] if primary else [data for data in stored if data.database == database]
        lacking = []
        for data in candidates:
            standbys = [node for node in staying if node != data.node]
            if lacks_synchronous_standbys(data.synchronous_names, standbys):
                lacking.append(data.node)
        if lacking:
            message = (
                f"Writes to {database.resource} on {format_list(lacking)} will hang afterwards, because "
                "synchronous_standby_names requires more standbys than the remaining nodes have."
            )
            advice = f"Add a standby, or run `corotui doctor --fix {WRITES_BLOCKED}` once writes hang."
            yield StackRisk(WRITES_BLOCKED, Severity.WARNING, message, advice)


def _refuse_declaration(life: Liveness) -> Refusal:
    if life.state is LifeState.UNREAD:
        return Refusal(CHECK_FAILED, life.objection, next_step="Fix that, and try again.")
    next_step = "Power the node off or bring it back into the cluster. Then run `corotui doctor`."
    return Refusal(NODE_ALIVE, life.objection, next_step=next_step)


def _declared_dead(lives: Sequence[Liveness]) -> StackRisk:
    names = [life.node for life in lives]
    off = [life.node for life in lives if life.state is LifeState.OFF]
    unverified = [name for name in names if name not in off]
    sentences = []
    if off:
        sentences.append(f"The fence device reports {format_list(off)} as off.")
    if unverified:
        sentences.append(f"You must power off {format_list(unverified)} first. corotui cannot do or verify that.")
    sentences.append(STILL_RUNNING_RISK)
    advice = f"Make sure that nothing powers {format_list(names)} on while the network is broken."
    return StackRisk(DECLARED_DEAD, Severity.ERROR, " ".join(sentences), advice)
