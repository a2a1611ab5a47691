"""Predicts what Pacemaker will do after a supposed change, by running `crm_simulate` on a node.

The tools work on a temporary copy of the CIB and do not connect to the cluster, so nothing is changed.
"""

from __future__ import annotations

import time
from dataclasses import dataclass

from corotui.cluster.events import Purpose
from corotui.errors import WorkError
from corotui.pacemaker.graph import PROBE, Action, ActionKind, derive_actions, graph_operations
from corotui.pacemaker.query import STATUS
from corotui.pacemaker.scenario import CibCopy, Scenario, parse_copy, parse_xml, with_scenario, with_stopped_nodes
from corotui.pacemaker.status import Pacemaker, PacemakerStatus
from corotui.pacemaker.status_xml import parse_status
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

_OUTPUT_LIMIT = 15 << 20
_STORED_CIB = "/var/lib/pacemaker/cib/cib.xml"

_FETCH = RemoteScript(
    """\
if [ -n "$(daemon_pids pacemakerd)" ]; then limit 15 cibadmin -Q; else [ "$2" != live ] && cat "$2"; fi
""",
    limit=_OUTPUT_LIMIT,
    name="fetch-cib",
)

# Remote nodes and bundles need several transitions, because their resources are placed after the connection is up.
_SIMULATE = RemoteScript(
    STATUS
    + r"""
dir=$(mktemp -d /run/corotui-simulation.XXXXXX 2>/dev/null || mktemp -d) && cd "$dir" || exit 1
trap 'rm -rf "$dir"' EXIT
trap 'exit 1' HUP INT PIPE TERM
export CIB_shadow_dir="$dir" CIB_file="$dir/cib.xml"
cat >input
sed -n 1p input >cib.xml
pacemaker_status 2>/dev/null || exit 1
sed -n 2p input >cib.xml
for transition in 1 2 3 4; do
  limit 30 crm_simulate -Q -S -x cib.xml -G graph.xml -O next.xml >/dev/null 2>&1 || exit
  mv next.xml cib.xml
  printf '\0' && cat graph.xml
  grep -q 'type="remote"\|<bundle \|name="remote-node"' cib.xml && grep -q 'operation="start"' graph.xml || break
done
printf '\0' && pacemaker_status 2>/dev/null && printf '\0' && cat cib.xml
""",
    timeout=90.0,
    limit=_OUTPUT_LIMIT,
    name="simulate",
)
"""Script that reads the current and the supposed CIB, one per line. It prints the current status, the transition
graphs, the resulting status and the resulting CIB, separated by NUL."""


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

    @property
    def fenced(self) -> tuple[str, ...]:
        """The nodes that Pacemaker fences."""
        return tuple(action.node for action in self.actions if action.kind is ActionKind.FENCE)

    @property
    def outages(self) -> tuple[str, ...]:
        """The resources that end up without a running instance, or without a promoted instance."""
        after = {resource.name: resource for resource in self.after.service_resources}
        return tuple(
            earlier.name
            for earlier in self.before.service_resources
            if (later := after.get(earlier.name)) is not None
            and ((earlier.nodes and not later.nodes) or (earlier.promoted and not later.promoted))
        )


async def fetch_cib(shell: Shell, *, live_only: bool = False) -> CibCopy:
    """Return the live CIB, or the node's stored CIB if Pacemaker is stopped there and `live_only` is not set.

    Raises WorkError if the CIB cannot be read, and the errors of `Shell.run`.
    """
    result = await _FETCH.run(shell, "live" if live_only else _STORED_CIB, purpose=Purpose.SECRET)
    cib = parse_copy(result.stdout) if result.ok else None
    if cib is None:
        raise WorkError(
            "Cannot read Pacemaker's configuration.",
            node=shell.node,
            next_step="Run `cibadmin --query` on the node to see the reason.",
        )
    return cib


async def simulate(shell: Shell, cib: CibCopy, scenario: Scenario) -> Simulation:
    """Return what Pacemaker would do in the scenario. Takes one round trip.

    Raises WorkError if the simulation fails, and the errors of `Shell.run`.
    """
    result = await _SIMULATE.run(shell, data=simulation_request(cib, scenario), purpose=Purpose.SECRET)
    simulation = parse_simulation(result.stdout, scenario) if result.ok else None
    if simulation is None:
        raise WorkError(
            "Cannot predict what Pacemaker will do, because `crm_simulate` failed.",
            node=shell.node,
            next_step="Run `crm_simulate --live-check --run` on the node to see the reason.",
        )
    return simulation


def simulation_request(cib: CibCopy, scenario: Scenario) -> bytes:
    """Return the input of the simulation script."""
    copies = (with_scenario(cib, Scenario()), with_scenario(cib, scenario))
    return b"".join(copy.xml.replace(b"\n", b" ") + b"\n" for copy in copies)


def parse_simulation(output: bytes, scenario: Scenario) -> Simulation | None:
    """Parse the output of the simulation script. Return None if it is incomplete or invalid."""
    parts = output.split(b"\0")
    if len(parts) < 4:
        return None
    before = _parse_placement(parts[0])
    graphs = [parse_xml(part, "transition_graph") for part in parts[1:-2]]
    after = _parse_placement(parts[-2])
    cib = parse_copy(parts[-1])
    if before is None or after is None or cib is None or any(graph is None for graph in graphs):
        return None
    operations = [operation for graph in graphs if graph is not None for operation in graph_operations(graph)]
    probed = dict.fromkeys(operation.node for operation in operations if operation.task == PROBE)
    actions = derive_actions(before, after, operations)
    return Simulation(actions, before, after, with_stopped_nodes(cib, scenario.stopping), tuple(probed))


def _parse_placement(data: bytes) -> Pacemaker | None:
    status = parse_status(data.decode(errors="replace"), time.time())
    return status if status is not None and status.standing is PacemakerStatus.KNOWN else None
