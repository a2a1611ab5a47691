"""Keeps a change from taking a node down unless pmxcfs works on every member.

After each change of members, writes to /etc/pve block on all nodes until every pmxcfs has responded. One hung pmxcfs
and one restart are therefore enough for the HA watchdogs to reset the whole cluster.
"""

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.proxmox.faults import DOWN_STATES
from corotui.changes.config.proxmox.health import pmxcfs_error, supervised_nodes, wait_for_pmxcfs, wait_for_states
from corotui.cluster.phrasing import format_list
from corotui.errors import WorkError
from corotui.monitor.model import Ring
from corotui.ssh.fanout import StopRequest
from corotui.stack.facts.pmxcfs import PmxcfsState


async def halt_if_pmxcfs_fails(run: RolloutRun, ring: Ring) -> bool:
    """Check pmxcfs before a member is taken down. If it does not work, stop the run for `recover` and return True.

    The change is not rolled back, because a rollback would restart members, too.
    """
    members = _members(run, ring)
    faults = (await wait_for_pmxcfs(run, members, quorate=members if ring.quorate else ())).errors
    if not faults:
        return False
    run.pmxcfs_faults = tuple(faults.values())
    run.stop = StopRequest()  # the operator's own request would make this look like Ctrl+C
    run.stop.request()
    return True


async def raise_if_pmxcfs_is_down(run: RolloutRun, ring: Ring, name: str) -> None:
    """Raise WorkError if a rollback must not restart this member, because pmxcfs is dead or hung on any member.

    Writes are not tested, because the change that is being rolled back may be what prevents them.
    """
    if name not in ring.members:
        return
    if down := (await wait_for_pmxcfs(run, _members(run, ring), quorate=())).errors:
        what = f"Did not restart corosync, because pmxcfs is not working on {format_list(list(down))}"
        raise WorkError(what, node=name, changed="")


async def wait_until_reconnected(run: RolloutRun, ring: Ring, name: str) -> None:
    """Wait until a restarted node can write to /etc/pve. Raises WorkError on timeout.

    A dead or hung pmxcfs ends the wait, but is not a failure of the restart. The next check reports it.
    """
    if not ring.quorate or name not in supervised_nodes(run):
        return
    states = await wait_for_states(run, list(dict.fromkeys((name, *_members(run, ring)))), quorate=[name])
    if DOWN_STATES.intersection(states.ok.values()):
        return
    if name in states.errors:
        raise states.errors[name]
    if states.ok[name] is not PmxcfsState.OK:
        raise pmxcfs_error(name, states.ok[name])


def _members(run: RolloutRun, ring: Ring) -> list[str]:
    """Return the supervised nodes that are members and can be queried."""
    responding = {view.name for view in ring.nodes if view.is_responding}
    return [name for name in supervised_nodes(run) if name in responding and name in ring.members]
