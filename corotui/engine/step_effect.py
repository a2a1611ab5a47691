"""Finds out what a step would do now, from Pacemaker's simulation, the replication and the operator's commands."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.phrasing import last_part
from corotui.cluster.reading import Unread
from corotui.cluster.text import one_line
from corotui.engine.approve.harms import DATA_HARMS, Harm, HarmKind, service_harms
from corotui.engine.observe.deviations import DeviationKind
from corotui.engine.observe.supervision import Supervisor
from corotui.engine.obstacle import Ground, StepObstacle
from corotui.engine.predict.assumptions import Assumptions
from corotui.engine.predict.data import data_impacts, nodes_to_check, with_replicas_of
from corotui.engine.predict.impact import ServiceEffect
from corotui.engine.predict.sample import Sample
from corotui.engine.predict.service_impacts import simulated_impacts
from corotui.engine.predict.stages import Stage
from corotui.errors import CommandTimeoutError, CorotuiError
from corotui.monitor.health import UNKNOWN_STATE
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.data_loss import DataImpact, describe_data
from corotui.stack.pacemaker.graph import Action
from corotui.stack.pacemaker.query import fetch_cib
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.services import is_connection
from corotui.stack.pacemaker.simulation import Simulation, simulate
from corotui.stack.replication.query import with_replication
from corotui.stack.replication.repair import describe_fatal_start, fatal_starts, promoted_nodes, unchecked_starts
from corotui.stack.replication.stored import query_stored, read_copies

_READY_LIMIT = 30.0  # seconds
_MAX_OUTPUT = 200  # characters
_CHECK = RemoteScript(
    """\
export "$@"
set -- "$(cat)"
cd /
eval "set --; $1" </dev/null 2>&1
""",
    limit=64 << 10,
)


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of the operator's check on one node."""

    exit_code: int | None
    output: str

    @property
    def cannot_run(self) -> bool:
        """True if the shell did not find the command or could not execute it, which waiting does not change."""
        return self.exit_code in (126, 127)

    def describe(self, nodes: str) -> str:
        """Return a phrase such as "exited with status 1 on node2"."""
        output = one_line(last_part(self.output.strip(), _MAX_OUTPUT).replace("\n", " | "))
        phrase = f"exited with status {self.exit_code} on {nodes}"
        return f"{phrase} ({output})" if output else phrase


async def run_check(shell: Shell, line: str, variables: Mapping[str, str], timeout: float) -> CheckResult:
    """Run the operator's check as root, with these environment variables. Raises the errors of `Shell.run`."""
    words = [f"{name}={value}" for name, value in {"COROTUI_NODE": shell.node, **variables}.items()]
    result = await _CHECK.run(shell, *words, data=line.encode(), timeout=timeout, purpose=Purpose.POLL)
    return CheckResult(result.exit_code, result.text)


@dataclass(frozen=True, slots=True)
class Outlook:
    """Pacemaker's current state, and what it would do next."""

    cib: CibCopy
    simulation: Simulation
    missing: tuple[NodeAttribute, ...]
    """The transient attributes that have not returned since the restart."""

    @property
    def sample(self) -> Sample:
        """The current state, without the prediction."""
        return Sample(self.simulation.before, self.cib)

    @property
    def is_busy(self) -> bool:
        """True while probes or other operations are scheduled or running."""
        return bool(self.simulation.probed) or self.cib.history.has_pending_operations


async def observe_first(shells: Shells, names: Sequence[str], scenario: Scenario) -> Outlook | None:
    """Simulate a scenario on the live state of the first node that responds. Return None if no node does."""
    for name in names:
        with suppress(CorotuiError):
            shell = shells.shell(name)
            cib = await fetch_cib(shell, live_only=True)
            return Outlook(cib, await simulate(shell, cib, scenario), ())
    return None


_HARM_TEXTS = {
    HarmKind.OUTAGE: "no node would take {} over",
    HarmKind.INTERRUPTION: "{} would be interrupted once more",
    HarmKind.WAITING_WRITES: "writes to {} could wait, because no other synchronous standby is known to be connected",
    HarmKind.RESET: "Pacemaker would fence {}",
    HarmKind.UNKNOWN: "the outcome for {} is unknown",
}


@dataclass(frozen=True, slots=True)
class StepEffect:
    """What one step would do."""

    harms: tuple[Harm, ...] = ()
    data: tuple[DataImpact, ...] = ()
    unplanned_stops: tuple[Action, ...] = ()
    """The interruptions of resources that the plan leaves alone."""
    next_hosts: tuple[tuple[str, str], ...] = ()
    """Each working service with a node that takes it over."""
    remaining_standbys: tuple[tuple[str, str], ...] = ()

    def describe(self, harm: Harm) -> str:
        """Return a clause about one of the harms, which was not accepted."""
        if harm.kind in DATA_HARMS:
            return next(describe_data(item) for item in self.data if item.service == harm.subject)
        return f"the plan did not announce that {_HARM_TEXTS[harm.kind].format(harm.subject)}"


def effect_of(simulation: Simulation, assumed: Assumptions, ready_commands: Mapping[str, str]) -> StepEffect:
    """Return the effect of a simulated step whose first state has the replication. Pure."""
    before = {service.name: service for service in simulation.before.services}
    services = []
    for impact in simulated_impacts([Stage()], [simulation]):
        # The services of a remote node keep running while another member takes its connection over.
        if impact.effect is ServiceEffect.SWITCHES_OVER and is_connection(before[impact.service].main):
            continue
        services.append(impact)
    data = data_impacts([simulation], ready_commands)
    resets = [Harm(HarmKind.RESET, assumed.own_name(node)) for node in simulation.fenced]
    protected = {item.name for item in simulation.before.service_resources if item.managed} - assumed.interrupted
    hosts = []
    standbys = []
    for name in sorted(before.keys() & ready_commands.keys()):
        hosts += [(name, node) for node in nodes_to_check(before[name], simulation, checks_standbys=False)]
        standbys += [(name, node) for node in nodes_to_check(before[name], simulation, checks_standbys=True)]
    return StepEffect(
        (*resets, *service_harms(services, data)),
        data,
        tuple(action for action in simulation.actions if action.interrupts and action.resource in protected),
        tuple(hosts),
        tuple(item for item in standbys if item not in hosts),
    )


class LiveCluster:
    """The queries for one check of the guard."""

    def __init__(
        self, shells: Shells, assumed: Assumptions, nodes: Sequence[str], outlook: Outlook | None = None
    ) -> None:
        """`nodes` are queried in order. `outlook` is the step's simulation, if the caller has made it just now."""
        self._shells = shells
        self._assumed = assumed
        self._nodes = nodes
        self._outlook = outlook

    @classmethod
    def of(cls, supervisor: Supervisor, outlook: Outlook | None = None) -> LiveCluster:
        return cls(supervisor.shells, supervisor.assumed, witnesses_of(supervisor), outlook)

    @property
    def runs_pacemaker(self) -> bool:
        return bool(self._nodes)

    async def predict(self, scenario: Scenario, ready_commands: Mapping[str, str]) -> StepEffect | Unread:
        """Return the effect of a scenario, from the first node that can simulate it."""
        now = self._outlook or await observe_first(self._shells, self._nodes, scenario)
        self._outlook = None
        if now is None:
            return Unread(UNKNOWN_STATE.text)
        simulation = now.simulation
        if any(action.interrupts for action in simulation.actions):
            state = await with_replication(simulation.before, now.cib, self._shells, self._assumed.all_names)
            (simulation,) = with_replicas_of(state, [simulation])
        return effect_of(simulation, self._assumed, ready_commands)

    async def without_pending(self, effect: StepEffect, ready_commands: Mapping[str, str]) -> StepEffect:
        """Return the effect without what Pacemaker is about to do in any case."""
        pending = await self.predict(Scenario(), ready_commands)
        if isinstance(pending, Unread):
            return effect
        harms = tuple(harm for harm in effect.harms if harm not in pending.harms)
        stops = tuple(action for action in effect.unplanned_stops if action not in pending.unplanned_stops)
        return replace(effect, harms=harms, unplanned_stops=stops)

    async def find_fatal_start(self, nodes: Sequence[str]) -> StepObstacle | Unread | None:
        """Return why Pacemaker would fence one of these nodes after its start there."""
        readings = await query_stored(self._shells, self._assumed.databases, self._assumed.all_names)
        if fatal := fatal_starts(read_copies(readings), promoted_nodes(self._assumed.pacemaker), nodes):
            return StepObstacle(Ground.DATA, describe_fatal_start(fatal[0]))
        if unchecked := unchecked_starts(readings, nodes):
            return Unread(unchecked[0].describe())
        return None

    async def run_ready_command(self, line: str, service: str, pacemaker_name: str) -> str | None:
        """Return a phrase that says how the command has failed, or None if it has passed."""
        if not line:  # see `runnable_ready_commands`
            return "is not approved (use `corotui status --approve-commands`)"
        node = self._assumed.own_name(pacemaker_name)
        if node not in self._shells.by_node:
            return f"cannot run on {node}, which is not an online node of cluster.toml"
        try:
            result = await run_check(self._shells.shell(node), line, {"COROTUI_SERVICE": service}, _READY_LIMIT)
        except CommandTimeoutError:
            return f"did not finish on {node} within {_READY_LIMIT:.0f} s"
        except CorotuiError as error:
            return f"did not finish on {node} ({error.what})"
        if result.exit_code == 0:
            return None
        return result.describe(node)


def witnesses_of(supervisor: Supervisor) -> list[str]:
    """Return the nodes that can report Pacemaker's state. Those that are away or may be dead come last."""
    failed = supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE, DeviationKind.FENCING)
    return sorted(supervisor.assumed.pacemaker_names, key=lambda name: (name in failed, name in supervisor.away))
