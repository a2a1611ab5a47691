"""Deletes removed nodes from Pacemaker, and announces addresses again after a split."""

from collections.abc import Sequence
from contextlib import suppress

from corotui.changes.config.execute.run import RolloutRun
from corotui.changes.config.execute.waiting import pacemaker_nodes
from corotui.cluster.limits import joined
from corotui.engine.observe.deviations import DeviationKind
from corotui.errors import CorotuiError
from corotui.ssh.remote_script import RemoteScript

# With that parameter, the monitor of IPaddr2 sends gratuitous ARP (ip_monitor, resource-agents 4.1 and later).
_ANNOUNCE = RemoteScript(
    'limit 20 crm_resource --force-check --resource "$2" arp_count_refresh=3 </dev/null >/dev/null 2>&1\n',
    name="announce-address",
)


async def announce_addresses(run: RolloutRun, addresses: Sequence[tuple[str, str]]) -> None:
    """Make each node announce an address resource. A failure is only reported, because ARP entries expire anyway."""
    for node, resource in addresses:
        is_done = False
        with suppress(CorotuiError):
            is_done = (await _ANNOUNCE.run(run.shells.shell(node), resource)).ok
        if not is_done:
            run.note(f"{resource} could not be announced. Some clients may not reach it for a few minutes.", node)


async def remove_from_pacemaker(run: RolloutRun, names: Sequence[str]) -> None:
    """Delete removed nodes from Pacemaker, which would otherwise list them as offline permanently.

    Deleting a node that is still online would prevent its Pacemaker from stopping, so the script waits until the node
    is offline. A failure is only reported, because the cluster itself is healthy.
    """
    new = {setup.node for setup in run.plan.additions.setups}
    unusable = new | run.supervisor.nodes_with(DeviationKind.NODE_LOST, DeviationKind.NODE_UNREACHABLE)
    staying = [name for name in pacemaker_nodes(run) if name in run.shells.ok and name not in unusable]
    if not names or not staying:
        return
    arguments: list[str] = []
    for name in names:
        node_id = _unused_node_id(run, name)
        arguments += ("" if node_id is None else str(node_id), name)
    result = await _REMOVE_NODES.run(run.shells.shell(staying[0]), *arguments)
    if not result.ok:
        run.note(
            f"Pacemaker still lists {joined(names)}. Run `corotui status -v` for removal instructions.", staying[0]
        )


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
