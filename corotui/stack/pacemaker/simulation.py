"""Predicts what Pacemaker will do after a supposed change, by running `crm_simulate` on a node.

The tools work on a temporary copy of the CIB. They do not connect to the cluster and run no agent.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Mapping
from xml.etree import ElementTree as ET

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.gaps import Topic, cause_of
from corotui.errors import WorkError
from corotui.ssh.remote_script import RemoteScript, with_basics_check
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.stack.pacemaker.graph import Action, ActionKind, GraphReader, scheduled_shutdowns
from corotui.stack.pacemaker.query import OUTPUT_LIMIT, STATUS
from corotui.stack.pacemaker.scenario import (
    Scenario,
    with_scenario,
    with_stopped_nodes,
    with_unfenced_nodes,
    without_fenced_guests,
)
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.stack.pacemaker.status_xml import parse_status
from corotui.stack.pacemaker.values import parse_xml

ON_COPY = """\
dir=$(trying limit 2 mktemp -d /run/corotui-simulation.XXXXXX)
[ -n "$dir" ] || dir=$(answer_of 5 mktemp -d -p "${XDG_RUNTIME_DIR:-/tmp}") || exit 1
cd "$dir" || exit 1
trap 'trying limit 5 rm -rf "$dir"' EXIT
trap 'exit 1' HUP INT PIPE TERM
unset CIB_shadow CIB_port CIB_server
export CIB_shadow_dir="$dir" CIB_file="$dir/cib.xml"
"""
"""Shell code that points Pacemaker's tools to cib.xml in a private directory, which is in memory if possible."""

_MAX_TRANSITIONS = 5
_BASE_LIMIT = 30  # seconds for one transition of a small cluster
_STATUS_LIMIT = 60  # seconds for the other tools and the transfer
_OPERATIONS_PER_SECOND = 3
"""A low estimate of the speed of `crm_simulate --simulate`, which searches the whole CIB for each result it records."""

_SIMULATE = RemoteScript(
    with_basics_check(
        STATUS
        + ON_COPY
        + r"""
cat >input
sed -n 1p input >cib.xml
! grep -q . cib.xml || pacemaker_status || exit 1
sed -n 2p input >cib.xml
limit "$2" crm_simulate -Q -S -x cib.xml -G graph.xml -O next.xml >/dev/null || exit
[ -s next.xml ] || { tell_corotui "failed crm_simulate 0 "; exit 1; }
CIB_file=$PWD/next.xml
printf '\0' && cat graph.xml && printf '\0' && pacemaker_status && printf '\0' && cat next.xml
"""
    ),
    limit=2 * OUTPUT_LIMIT,
    name="simulate",
    reuse_shell=True,
)
"""Script that simulates one transition, within the seconds in its argument.

It reads the current CIB, which may be empty, and the supposed CIB, one per line. It prints the current status, the
transition graph, the resulting status and the resulting CIB, separated by NUL.
"""


@dataclass(frozen=True, slots=True)
class Simulation:
    """What Pacemaker does in one scenario."""

    actions: tuple[Action, ...]
    before: Pacemaker
    """The state before the scenario. Only its nodes and resources are meaningful."""
    after: Pacemaker
    """The state after all actions. A node that cannot be fenced is still unclean, and still has its resources."""
    cib: CibCopy
    """The resulting CIB, which can be the input of a further scenario."""
    probed: tuple[str, ...] = ()
    """The nodes on which the state of some resource is still unknown. The simulation assumes that it is stopped."""
    fencing_delays: Mapping[str, int] = frozendict()
    """The seconds for which priority-fencing-delay holds back the fencing of a node."""
    blocked_shutdowns: Mapping[str, tuple[str, ...]] = frozendict()
    """The nodes on which Pacemaker cannot finish its shutdown, with the resources that it cannot stop there.

    A block that Pacemaker resolves in a later transition, for example after a promotion, does not count.
    """

    @property
    def fenced(self) -> tuple[str, ...]:
        """The nodes that Pacemaker fences."""
        return tuple(action.node for action in self.actions if action.kind is ActionKind.FENCE)

    @property
    def outages(self) -> tuple[str, ...]:
        """The resources that provide their service before the scenario, but not afterwards."""
        lost = {resource.name for resource in self.after.needed_resources if not resource.is_serving}
        return tuple(item.name for item in self.before.needed_resources if item.is_serving and item.name in lost)


@dataclass(frozen=True, slots=True)
class _Transition:
    before: Pacemaker | None
    graph: ET.Element
    after: Pacemaker
    cib: CibCopy


async def simulate(shell: Shell, cib: CibCopy, scenario: Scenario) -> Simulation:
    """Return what Pacemaker would do in the scenario. Takes one round trip for each transition.

    Remote nodes and bundles need several transitions, because their resources are placed after the connection is up.
    So does a shutdown that waits for the result of another action.
    Raises WorkError if the simulation fails, and the errors of `Shell.run`.
    """
    now = time.time()
    current = await asyncio.to_thread(with_scenario, cib, Scenario(), now)
    supposed = await asyncio.to_thread(with_scenario, cib, scenario, now)
    limit = _BASE_LIMIT + len(cib.config.resources) * len(cib.config.node_names) // _OPERATIONS_PER_SECOND
    transition = await _run_transition(shell, current, supposed, limit)
    before = transition.before
    assert before is not None
    reader = GraphReader(before, transition.after)
    actions = reader.read(transition.graph)
    for _ in range(_MAX_TRANSITIONS - 1):
        if not actions or not (cib.config.remote_nodes or _blocked_shutdowns(transition)):
            break
        supposed = await asyncio.to_thread(without_fenced_guests, transition.cib, actions)
        supposed = await asyncio.to_thread(with_unfenced_nodes, supposed, actions, now)
        transition = await _run_transition(shell, None, supposed, limit)
        actions = reader.read(transition.graph)
    settled = await asyncio.to_thread(with_unfenced_nodes, transition.cib, actions, now)
    settled = await asyncio.to_thread(with_stopped_nodes, settled, scenario.stopping, reader.locks, now)
    blocked = _blocked_shutdowns(transition)
    return Simulation(
        tuple(reader.actions), before, transition.after, settled, reader.probed, reader.fencing_delays, blocked
    )


def _blocked_shutdowns(transition: _Transition) -> dict[str, tuple[str, ...]]:
    """Return the nodes that still wait for their shutdown after the transition, with the resources that keep them."""
    scheduled = scheduled_shutdowns(transition.graph)
    blocked = {}
    for node in transition.after.members:
        if not node.shutting_down or node.unclean or node.name in scheduled:
            continue
        active = [resource for resource in transition.after.resources if node.name in resource.nodes]
        # Pacemaker leaves an unmanaged resource running, unless a failure has blocked it.
        names = [resource.name for resource in active if resource.blocked]
        names += [resource.name for resource in active if resource.managed and not resource.blocked]
        if names:
            blocked[node.name] = tuple(names)
    return blocked


async def _run_transition(shell: Shell, current: CibCopy | None, supposed: CibCopy, limit: int) -> _Transition:
    lines = [b"" if current is None else current.xml, supposed.xml]
    request = b"".join(line.replace(b"\n", b" ") + b"\n" for line in lines)
    seconds = limit + _STATUS_LIMIT
    result = await _SIMULATE.query(
        shell, Topic.PACEMAKER, str(limit), data=request, purpose=Purpose.SECRET, timeout=seconds
    )
    transition = None
    if result.output.ok and not result.gaps:
        transition = await asyncio.to_thread(_parse, result.output.stdout, current)
    if transition is None:
        cause = cause_of(result.gaps, Topic.PACEMAKER) or "crm_simulate failed"
        raise WorkError(
            f"Cannot predict what Pacemaker will do, because {cause}.",
            node=shell.node,
            next_step="Run `crm_simulate --live-check --simulate` on the node to see the reason.",
        )
    return transition


def _parse(output: bytes, current: CibCopy | None) -> _Transition | None:
    """Parse the output of the simulation script. Return None if it is incomplete or invalid."""
    parts = output.split(b"\0")
    if len(parts) != 4:
        return None
    graph = parse_xml(parts[1])
    cib = parse_cib(parts[3])
    if cib is None or graph is None or graph.tag != "transition_graph":
        return None
    before = None if current is None else _parse_placement(parts[0], current)
    after = _parse_placement(parts[2], cib)
    if after is None or (before is None and current is not None):
        return None
    return _Transition(before, graph, after, cib)


def _parse_placement(data: bytes, cib: CibCopy) -> Pacemaker | None:
    status = parse_status(data, time.time(), cib)
    return status if status is not None and status.standing is PacemakerStatus.KNOWN else None


Simulate = Callable[[CibCopy, Scenario], Awaitable[Simulation]]
"""A function that runs Pacemaker's scheduler on a copy of the CIB."""
