"""Checks the fixes that depend on a node being off, or on the state of its data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from corotui.changes.config.plan.returning_data import refuse_fatal_start
from corotui.classes import dataclass
from corotui.cluster.finding import DECLARED_DEAD, PacemakerChange, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.resets.consequences import StackRisk
from corotui.engine.approve.refusal import Refusal
from corotui.engine.guard import CHECK_FAILED
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.resets import stack_of
from corotui.engine.predict.situation import Situation
from corotui.errors import AuthenticationError, HostKeyError
from corotui.monitor.data_at_stake import data_at_stake
from corotui.monitor.model import RingEvent
from corotui.monitor.resources import STILL_RUNNING_RISK
from corotui.ssh.fanout import Shells, gather_or_raise, on_nodes
from corotui.ssh.remote_script import RemoteScript
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.power.devices import configured_devices
from corotui.stack.power.matrix import PowerCell, PowerState
from corotui.stack.power.query import query_one_target
from corotui.stack.replication.repair import DataDamage, data_problems
from corotui.stack.replication.stored import StoredData, query_stored

_PING = RemoteScript(
    'shift\nfor address; do ping -n -c 2 -w 3 -- "$address" >/dev/null 2>&1 && echo "$address" & done\nwait\n',
    timeout=15.0,
    name="ping",
)
_POWER_LIMIT = 20.0
"""Seconds for a fence device. That of a dead machine often does not answer, and the service is down meanwhile."""


@dataclass(frozen=True, slots=True)
class FixChecks:
    """What the checks add to the plan of a fix."""

    refusals: tuple[Refusal, ...] = ()
    risks: tuple[StackRisk, ...] = ()
    data: tuple[DataImpact, ...] = ()


async def check_remedies(
    remedies: Sequence[Remedy], situation: Situation, shells: Shells, assumed: Assumptions, history: Sequence[RingEvent]
) -> FixChecks:
    """Query the nodes again, because the diagnosis may be old. Changes nothing."""
    dead = nodes_of(remedies, PacemakerChange.CONFIRM_DEAD)
    released = nodes_of(remedies, PacemakerChange.REMOVE_CONSTRAINT)
    rebuilds = [remedy for remedy in remedies if remedy.rebuilds]
    if not (dead or released or rebuilds):
        return FixChecks()
    stored = await query_stored(shells, assumed.databases, assumed.all_names)
    fatal = [item for item in data_problems(stored) if item.causes_fencing and item.data.node in released]
    refusals = [*map(refuse_fatal_start, fatal), *_refuse_rebuilds(rebuilds, stored, assumed)]
    data = [
        DataImpact(remedy.rebuilds, DataEffect.UNKNOWN, f"the rebuild may delete writes that only {remedy.node} has")
        for remedy in rebuilds
    ]
    if not dead:
        return FixChecks(tuple(refusals), data=tuple(data))
    names = [assumed.own_name(name) for name in dead]
    cells = await _power_states(names, shells, assumed)
    signs = signs_of_life(names, situation, shells, cells, await _answered_pings(names, situation, shells))
    for name, sign in signs.items():
        next_step = "Power the node off or bring it back into the cluster. Then run `corotui doctor` again."
        refusals.append(Refusal("node-alive", f"{name} is not dead, because {sign}.", next_step=next_step))
    stack = stack_of(situation.inputs.snapshots)
    if stack.status is not None and stack.cib is not None:
        data += data_at_stake(stack.status, stack.cib, stored, history)
    return FixChecks(tuple(refusals), (_declared_dead(names, cells),), tuple(data))


def nodes_of(remedies: Sequence[Remedy], change: PacemakerChange) -> tuple[str, ...]:
    """Return the nodes that the remedies with this change concern, by their Pacemaker names."""
    return tuple(node for remedy in remedies if remedy.pacemaker_change is change for node in remedy.pacemaker_nodes)


def _refuse_rebuilds(
    rebuilds: Sequence[Remedy], stored: Sequence[StoredData], assumed: Assumptions
) -> Iterator[Refusal]:
    """A rebuild must never replace data that is in use, or that has become the best copy."""
    copied = (DataDamage.DIVERGED, DataDamage.MISSING)
    diverged = [problem.data for problem in data_problems(stored) if problem.damage in copied and problem.primary]
    needed = [(data.database.resource, assumed.own_name(data.node)) for data in diverged]
    for remedy in rebuilds:
        if (remedy.rebuilds, remedy.node) not in needed:
            what = f"{remedy.rebuilds} on {remedy.node} is no longer a stopped instance that needs the primary's data."
            yield Refusal(CHECK_FAILED, what, next_step="Run `corotui doctor` again.")


async def _power_states(names: Sequence[str], shells: Shells, assumed: Assumptions) -> list[PowerCell]:
    """Return what the fence devices report about these nodes."""
    askers = shells.for_nodes(assumed.pacemaker_names)
    copy = next(iter((await on_nodes(askers, fetch_cib)).ok.values()), None)
    if copy is None:
        return []
    devices = configured_devices(copy, assumed.pacemaker)
    nodes = {name: name for name in names} | assumed.all_names
    queries = [query_one_target(askers, nodes, devices, copy.config, name, _POWER_LIMIT) for name in names]
    return [cell for cells in await gather_or_raise(queries) for cell in cells]


async def _answered_pings(names: Sequence[str], situation: Situation, shells: Shells) -> dict[str, str]:
    """Return an address of each of these nodes that answers one of the others."""
    expected = situation.current.expected
    owners = {}
    for node_id, links in situation.inputs.target_summary.addresses.items():
        name = expected.names.get(node_id, "") if expected else ""
        if name in names:
            owners.update(dict.fromkeys(links.values(), name))
    if not owners:
        return {}
    results = await on_nodes(shells.for_nodes(situation.inputs.names), lambda shell: _PING.run(shell, *owners))
    answered = [address for result in results.ok.values() for address in result.text.split()]
    return {owners[address]: address for address in answered if address in owners}


def signs_of_life(
    names: Sequence[str], situation: Situation, shells: Shells, cells: Sequence[PowerCell], pings: Mapping[str, str]
) -> dict[str, str]:
    """Return a clause for each of these nodes that is seen running. Any one sign outweighs all others. Pure."""
    signs = {}
    for name in names:
        if name in shells.ok or isinstance(shells.errors.get(name), AuthenticationError | HostKeyError):
            signs[name] = "it answers over SSH"
        elif name in pings:
            signs[name] = f"{pings[name]} answers a ping"
        for view in situation.current.nodes:
            is_linked = any(link.peer == name and link.connected for link in view.links)
            if view.is_responding and (name in view.members or is_linked):
                signs[name] = f"corosync on {view.name} reaches it"
        for cell in cells:
            if cell.target == name and cell.state is PowerState.ON:
                signs[name] = f"its fence device {cell.device} reports that its power is on"
    return signs


def _declared_dead(names: Sequence[str], cells: Sequence[PowerCell]) -> StackRisk:
    off = [name for name in names if any(cell.target == name and cell.state is PowerState.OFF for cell in cells)]
    unverified = [name for name in names if name not in off]
    sentences = []
    if off:
        sentences.append(f"The fence device reports {format_list(off)} as off.")
    if unverified:
        sentences.append(f"No fence device reports {format_list(unverified)} as off, so check that yourself.")
    sentences.append(STILL_RUNNING_RISK)
    advice = f"Make sure that nothing powers {format_list(names)} on while the network is broken."
    return StackRisk(DECLARED_DEAD, Severity.ERROR, " ".join(sentences), advice)
