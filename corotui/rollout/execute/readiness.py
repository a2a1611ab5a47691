"""Checks the nodes that will take over, directly before a change moves a service."""

from __future__ import annotations

from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.phrasing import last_part
from corotui.cluster.text import one_line
from corotui.errors import CommandTimeoutError, CorotuiError, RefusedError
from corotui.pacemaker.data_loss import describe_data
from corotui.pacemaker.scenario import Scenario
from corotui.replication.query import with_replication
from corotui.ring.health import UNKNOWN_STATE
from corotui.rollout.assumptions import Assumptions
from corotui.rollout.execute.settling import Outlook, observe_first
from corotui.rollout.execute.supervision import Supervisor
from corotui.rollout.plan.data import data_impacts, nodes_to_check, with_replicas_of
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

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


async def find_unready_for(scenario: Scenario, supervisor: Supervisor) -> str:
    """Simulate a scenario, and return the result of `find_unready`."""
    assumed = supervisor.assumed
    nodes = sorted(assumed.pacemaker_names, key=lambda name: name in supervisor.away)
    now = await observe_first(supervisor.shells, nodes, scenario)
    if now is None:
        return UNKNOWN_STATE.text
    return await find_unready(now, supervisor.shells, assumed)


async def find_unready(now: Outlook, shells: Shells, assumed: Assumptions, *, checks_standbys: bool = False) -> str:
    """Return a clause that says why the simulated step must not begin, or "". The replication is checked last."""
    simulation = now.simulation
    for service in simulation.before.services:
        if service.name in assumed.ready_commands:
            for node in nodes_to_check(service, simulation, checks_standbys=checks_standbys):
                if failure := await _run_ready_command(service.name, assumed.own_name(node), shells, assumed):
                    return f"the readiness command of {service.name} {failure}"
    state = await with_replication(simulation.before, now.cib, shells, assumed.pacemaker_names)
    for impact in data_impacts(with_replicas_of(state, [simulation]), assumed.ready_commands):
        if impact.may_lose_data and impact.service not in assumed.accepted_losses:
            return describe_data(impact)
    return ""


async def _run_ready_command(service: str, node: str, shells: Shells, assumed: Assumptions) -> str:
    if node not in assumed.pacemaker_names:
        return f"cannot run on {node}, which is not an online node of cluster.toml"
    line = assumed.ready_commands[service]
    try:
        result = await run_check(shells.shell(node), line, {"COROTUI_SERVICE": service}, _READY_LIMIT)
    except CommandTimeoutError:
        return f"did not finish on {node} within {_READY_LIMIT:.0f} s"
    except CorotuiError as error:
        return f"did not finish on {node} ({error.what})"
    return "" if result.exit_code == 0 else result.describe(node)


def not_ready_error(obstacle: str) -> RefusedError:
    return RefusedError(
        f"The last check before the change failed: {obstacle}.",
        next_step="Fix that, or run the command again to see a new plan. Readiness commands are set in cluster.toml.",
        codes=("check-failed",),
    )
