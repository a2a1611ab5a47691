"""Puts a new node that cannot be fenced in standby, after it has joined corosync and before its Pacemaker starts.

An earlier entry in the CIB would describe a node that Pacemaker has never seen, and would have to fence.
"""

from corotui.changes.config.execute.run import RolloutRun
from corotui.engine.nodes.node_plan import NodePlan
from corotui.engine.observe.settling import IDLE_LIMIT, PAUSE
from corotui.errors import CorotuiError, WorkError
from corotui.ssh.fanout import attempts
from corotui.stack.pacemaker.commands import fence_standby_command

_COMMAND_LIMIT = 45.0  # seconds; cibadmin waits for 30 s


def joins_in_standby(run: RolloutRun, node: NodePlan) -> bool:
    return not run.is_rolling_back and node.name in run.plan.additions.in_standby


async def set_standby(run: RolloutRun, node: NodePlan) -> None:
    """Set the standby through a member. Idempotent. Raises WorkError, and HaltedError after Ctrl+C."""
    await run.supervisor.waits.wait(f"Pacemaker to accept the standby of {node.name}", IDLE_LIMIT, _set(run, node))


async def _set(run: RolloutRun, node: NodePlan) -> None:
    node_ids = {name: number for number, name in run.plan.node_names.items()}
    line = fence_standby_command(node.name, node_ids[node.name])
    new = {setup.node for setup in run.plan.additions.setups}
    members = [other.name for other in run.plan.nodes if other.pacemaker and other.name not in new]
    reason = "no member runs Pacemaker"
    async for _ in attempts(IDLE_LIMIT, PAUSE):  # members that have just restarted accept no update without a DC
        for name in members:
            try:
                (await run.shells.shell(name).run(line, privileged=True, timeout=_COMMAND_LIMIT)).expect()
            except CorotuiError as error:
                reason = error.what.rstrip(".")
            else:
                return
    what = f"Pacemaker was not started, because the node could not be put in standby ({reason})"
    raise WorkError(what, node=node.name, changed="corosync is running on the node.")
