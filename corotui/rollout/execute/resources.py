"""Takes care of Pacemaker's resources around a rollout: ends maintenance mode and verifies the result."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace

from corotui.cluster.limits import joined
from corotui.errors import CorotuiError
from corotui.rollout.execute.maintenance import end_maintenance
from corotui.rollout.execute.run import RolloutRun
from corotui.rollout.execute.settling import pacemaker_nodes
from corotui.rollout.execute.verification import History, find_differences, read_history
from corotui.rollout.history.journal import RunState
from corotui.rollout.model import Outcome, RolloutStatus
from corotui.ssh.remote_script import RemoteScript

_MAX_SENTENCES = 8


async def remove_from_pacemaker(run: RolloutRun, names: Sequence[str]) -> None:
    """Delete removed nodes from Pacemaker, which would otherwise list them as offline permanently.

    Deleting a node that is still online would prevent its Pacemaker from stopping, so the script waits until the node
    is offline. A failure is only reported, because the cluster itself is healthy.
    """
    new = {setup.node for setup in run.plan.additions.setups}
    staying = [name for name in pacemaker_nodes(run) if name in run.shells.ok and name not in new]
    if not names or not staying:
        return
    arguments: list[str] = []
    for name in names:
        node_id = _unused_node_id(run, name)
        arguments += ("" if node_id is None else str(node_id), name)
    result = await _REMOVE_NODES.run(run.shells.shell(staying[0]), *arguments)
    if not result.ok:
        run.note(f"Pacemaker still lists {joined(names)}. Run `corotui status` for removal instructions.", staying[0])


def _unused_node_id(run: RolloutRun, name: str) -> int | None:
    """Return the ID of a node that has left, or None if the ID is unknown or now belongs to another node."""
    listed = {label: node_id for node_id, label in run.plan.node_names.items()}
    leaving = run.plan.removed_ids
    if run.is_rolling_back:
        node_id = listed.get(name)
        in_use = leaving.values()
    else:
        node_id = leaving.get(name)
        in_use = listed.values()
    return None if node_id in in_use else node_id


# `crm_node -l` may lack a node that has been down since Pacemaker started, or its name. The CIB has both.
_REMOVE_NODES = RemoteScript(
    """\
while [ $# -gt 0 ]; do
  id=$1 name=$2
  shift 2
  known=$(limit 10 crm_node -l) || exit 1
  if [ -n "$id" ]; then
    name=$(printf '%s\\n' "$known" | awk -v id="$id" '$1 == id && $2 != "(null)" { print $2; exit }')
    if [ -z "$name" ]; then
      nodes=$(limit 10 cibadmin --query --scope nodes) || exit 1
      name=$(printf '%s\\n' "$nodes" | grep -F " id=\\"$id\\"" | sed -n 's/.*<node.* uname="\\([^"]*\\)".*/\\1/p')
    fi
  elif ! printf '%s\\n' "$known" | cut -d ' ' -f 2 | grep -qxF -- "$name"; then
    name=
  fi
  [ -n "$name" ] || continue
  tries=0
  while limit 5 crm_node -p | tr ' ' '\\n' | grep -qxF -- "$name"; do
    [ $tries -lt 20 ] || exit 1
    tries=$((tries + 1))
    sleep 1
  done
  limit 30 crm_node -R "$name" --force >&2 || exit 1
done
""",
    timeout=120.0,
)
"""Script that deletes nodes from Pacemaker, once each has left the membership.

The arguments are pairs of a node ID and corotui's name. The name is used only if the ID is "".
"""


async def with_resources(run: RolloutRun, work: Callable[[], Awaitable[Outcome]]) -> Outcome:
    """Run `work`, end Pacemaker's maintenance mode whether or not it succeeded, and compare the result with the plan.

    If `work` raises an error before the end of the run is recorded, the run stays unfinished for `recover`.
    """
    try:
        with run.journal.left_open_on_error(run.run_id):
            history = await read_history(run)
            outcome = await work()
    except (CorotuiError, ExceptionGroup):
        if hold := await end_maintenance(run):
            run.note(f"{hold.sentence} {hold.next_step}")
        raise
    if hold := await end_maintenance(run):
        return replace(
            outcome,
            status=RolloutStatus.FAILED,
            what=f"{outcome.what} {hold.sentence}",
            next_step=hold.next_step,
            prevented_actions=hold.actions,
        )
    return await _verified(run, outcome, history) if outcome.status is RolloutStatus.DONE else outcome


async def _verified(run: RolloutRun, outcome: Outcome, history: History) -> Outcome:
    differences = await find_differences(run, history)
    if not differences:
        return outcome
    run.end(RunState.FAILED)
    sentences = " ".join(difference.sentence for difference in differences[:_MAX_SENTENCES])
    return replace(
        outcome,
        status=RolloutStatus.FAILED,
        what=f"{outcome.what} However, the result differs from the plan. {sentences}",
        next_step="Run `corotui doctor` to check the resources. The change itself is in effect.",
        differences=differences,
    )
