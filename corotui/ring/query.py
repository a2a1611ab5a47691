"""Asks all nodes for their view of the ring at once, one round trip each."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress

from corotui.cluster.events import Purpose
from corotui.errors import CorotuiError
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import merge_views
from corotui.ring.model import ErrorReason, NodeView, Ring
from corotui.ring.node_report import NodeReport, make_view, parse_report
from corotui.ring.pacemaker import Pacemaker, Standing, ask_pacemaker
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.remote_script import FramedScript
from corotui.ssh.shell import Shell

# With -i corosync-quorumtool prints addresses of members instead of names. Nothing needs those names, and a resolver
# would be asked for each, even a dead one: a ring of 16 costs 35 ms of CPU instead of 51 (3.1.7). All releases since
# 1.4.0 have the option.
#
# The script sends only the statistics that somebody reads: the whole map has 40 lines for each link and peer. Each of
# corosync's tools costs a node 20 ms of CPU. So corosync-cfgtool is asked only if the statistics have no links of knet.
SCRIPT = FramedScript(
    r"""
section version limit 2 corosync -v
corosync_map
links=
statistics() {
    found=$(ask corosync-cmapctl -m stats) || return
    case $found in *stats.knet.*) links=known ;; esac
    printf '%s\n' "$found" | grep -E \
        -e '^stats\.knet\.node[0-9]+\.link[0-9]+\.(enabled|connected|latency_ave|mtu|down_count|up_count) ' \
        -e '^stats\.knet\.node[0-9]+\.link[0-9]+\.(rx_p[io]ng_packets|tx_ping_(packets|retries)|[rt]x_pmtu_packets) ' \
        -e '^stats\.srp\.(mcast_retx|operational_token_lost|gather_entered|operational_entered) ' \
        -e '^stats\.schedmiss\.'
}
section stats statistics
[ -n "$links" ] || section cfgtool ask corosync-cfgtool -s
section quorumtool ask corosync-quorumtool -s -i
! command -v pacemakerd >/dev/null || section pacemaker true
""",
    name="ring",
    reuse_shell=True,
)

_MAP_SCRIPT = FramedScript("corosync_map\n", name="map", reuse_shell=True)


async def query_ring(
    shells: Shells,
    expected: ExpectedRing,
    *,
    purpose: Purpose = Purpose.WORK,
) -> Ring:
    """Returns the ring as all nodes of `shells` see it now. A node that fails has a view with its error."""
    results = await on_nodes(shells, lambda shell: fetch_report(shell, purpose))
    reports = [
        unreachable_view(node, result) if isinstance(result, CorotuiError) else result
        for node, result in results.by_node.items()
    ]
    return merge_views(named_views(reports, expected.names), expected)


async def fetch_report(shell: Shell, purpose: Purpose = Purpose.WORK) -> NodeReport:
    """Returns the report of one node.

    Raises what `Shell.run` raises (NodeUnreachableError, CommandTimeoutError, AuthenticationError), and WorkError where
    the node's sh did not run the script.
    """
    sections = await SCRIPT.run(shell, purpose=purpose)
    return parse_report(shell.node, sections, time.time())


async def fetch_map(shell: Shell) -> NodeReport:
    """Returns a report with only the daemon's map, for about half the node's CPU time. Raises like `fetch_report`."""
    return parse_report(shell.node, await _MAP_SCRIPT.run(shell), time.time())


def named_views(reports: Sequence[NodeReport | NodeView], names: Mapping[int, str]) -> list[NodeView]:
    """Returns views with the names of members. `names`: node id -> name, for nodes that do not report their id.

    If two nodes report the same id, it belongs to the node that `names` has for it.
    """
    claims: dict[int, list[str]] = {}
    for item in reports:
        if isinstance(item, NodeReport) and item.node_id is not None:
            claims.setdefault(item.node_id, []).append(item.node)
    own = {node_id: nodes[0] for node_id, nodes in claims.items() if len(nodes) == 1}
    reporting = set(own.values())
    known = {node_id: name for node_id, name in names.items() if name not in reporting} | own
    return [make_view(item, known) if isinstance(item, NodeReport) else item for item in reports]


def unreachable_view(name: str, error: CorotuiError) -> NodeView:
    """Returns the view of a node that could not be reached."""
    return NodeView(name, reachable=False, taken_at=time.time(), error=error.what, error_reason=ErrorReason.UNREACHABLE)


async def query_pacemaker(
    ring: Ring, shell: Callable[[str], Awaitable[Shell]], purpose: Purpose = Purpose.WORK
) -> Pacemaker | None:
    """Returns the state of Pacemaker as one node tells it, if possible a member of the ring; None without an answer.

    If Pacemaker does not run on that node, the next one is asked.
    """
    views = [view for view in ring.nodes if view.has_pacemaker and view.answers]
    found: Pacemaker | None = None
    for view in sorted(views, key=lambda view: view.name not in ring.members):
        with suppress(CorotuiError):
            found = await ask_pacemaker(await shell(view.name), purpose) or found
        if found is not None and found.standing in (Standing.KNOWN, Standing.STARTING):
            break
    return found
