"""Query all nodes in parallel for their view of the cluster, with one round trip per node."""

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace

from corotui.cluster.events import Purpose
from corotui.cluster.gap_log import note_gaps
from corotui.cluster.gaps import Topic
from corotui.errors import CorotuiError, NodeUnreachableError
from corotui.monitor.changes.record import SECTION
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views, with_peers_quorum
from corotui.monitor.model import ErrorReason, NodeView, Ring
from corotui.monitor.node_report import OWN_GAPS, NodeReport, make_view, parse_report
from corotui.ssh.fanout import Shells, gather_or_raise, on_nodes
from corotui.ssh.remote_script import FramedScript
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.partitions import with_partitions
from corotui.stack.pacemaker.query import fetch_state_and_cib
from corotui.stack.pacemaker.status import Pacemaker, PacemakerStatus, QueryProblem

# With -i, corosync-quorumtool prints addresses instead of names. The names are not needed, and each would need a
# lookup, even if the resolver is down. With 16 nodes this takes 35 ms of CPU instead of 51 (3.1.7). All releases since
# 1.4.0 have the option.
#
# The script sends only the statistics that corotui uses, because the full map has 40 lines per link and peer. Each
# corosync tool costs the node 20 ms of CPU, so corosync-cfgtool runs only if the statistics have no knet links.
# With 16 nodes, reading the statistics takes more CPU time than the rest of the script.
SCRIPT = FramedScript(
    r"""
# Without the package, the missing program is the answer.
command -v corosync-cfgtool >/dev/null && absent= || absent=127
section version accepting "$absent" program_version 2 corosync -v
silent= # that call does not wait for the daemon
corosync_map
links=
statistics() {
    found=$(ask corosync-cmapctl -m stats) || return
    case $found in *stats.srp.*) ;; *) return 0 ;; esac
    printf '%s\n' "$found" | answer_of 2 grep -E \
        -e '^stats\.knet\.node[0-9]+\.link[0-9]+\.(enabled|connected|latency_(ave|samples)|mtu|down_count|up_count) ' \
        -e '^stats\.knet\.node[0-9]+\.link[0-9]+\.(rx_p[io]ng_packets|tx_ping_(packets|retries)|[rt]x_pmtu_packets) ' \
        -e '^stats\.srp\.(mcast_retx|operational_token_lost|gather_entered|operational_entered) ' \
        -e '^stats\.schedmiss\.' || return 1
    case $found in *stats.knet.*) links=known ;; esac
}
if [ "$2" != without-links ]; then
    section stats statistics
    [ -n "$links" ] || section cfgtool ask corosync-cfgtool -s
fi
is_answered=
quorum_status() { ask corosync-quorumtool -s -i && is_answered=yes; }
section quorumtool quorum_status
# The tools print the same error for a stopped daemon and for one that drops their connection. The socket tells these
# apart, and it does not exist while the daemon starts or exits.
if [ -z "$is_answered$links" ] && [ -n "$corosync_pids" ] && trying limit 2 grep -q '[@/]cmap' /proc/net/unix; then
    section listening true
fi
! command -v pacemakerd >/dev/null || section pacemaker true
if is_proxmox; then
    check_basics 'grep .' 'head -n 1' 'sed -n p' 'tr x y'
    section pmxcfs pmxcfs_state
fi
section change change_state
""",
    name="ring",
    topics={**OWN_GAPS, "version": Topic.VERSION, "stats": Topic.LINKS, SECTION: Topic.CHANGES},
    optional_topics={"pmxcfs": Topic.PROXMOX},
    checks_basics=False,
    reuse_shell=True,
)

_MAP_SCRIPT = FramedScript("corosync_map\n", name="map", topics=OWN_GAPS, checks_basics=False, reuse_shell=True)


async def query_ring(
    shells: Shells,
    expected: ExpectedRing,
    *,
    purpose: Purpose = Purpose.WORK,
    with_links: bool = True,
) -> Ring:
    """Return the current cluster state from all nodes in `shells`. The view of a failed node contains its error.

    Without `with_links`, only the membership and quorum are valid, and not the links or the findings.
    """
    results = await on_nodes(shells, lambda shell: fetch_report(shell, purpose, with_links=with_links))
    reports = [
        unreachable_view(node, result) if isinstance(result, CorotuiError) else result
        for node, result in results.by_node.items()
    ]
    return merge_views(named_views(reports, expected.names), expected)


async def fetch_report(shell: Shell, purpose: Purpose = Purpose.WORK, *, with_links: bool = True) -> NodeReport:
    """Return the report of one node.

    Raises the errors of `Shell.run` (NodeUnreachableError, CommandTimeoutError, AuthenticationError), and WorkError if
    the node's shell did not run the script.
    """
    words = () if with_links else ("without-links",)
    sections = await SCRIPT.run(shell, *words, purpose=purpose)
    report = parse_report(shell.node, sections, time.time())
    note_gaps(shell.node, "corosync's tools", report.gaps)
    return replace(report, gaps=(*report.gaps, *SCRIPT.gaps(shell.node, sections)))


async def fetch_map(shell: Shell) -> NodeReport:
    """Like `fetch_report`, but fetch only the configuration map, which takes about half the CPU time on the node."""
    return parse_report(shell.node, await _MAP_SCRIPT.run(shell), time.time())


def named_views(reports: Sequence[NodeReport | NodeView], names: Mapping[int, str]) -> list[NodeView]:
    """Return views with member names. `names` maps node IDs to names for nodes that do not report their own ID."""
    known = known_names(reports, names)
    return with_peers_quorum([make_view(item, known) if isinstance(item, NodeReport) else item for item in reports])


def known_names(reports: Iterable[NodeReport | NodeView], names: Mapping[int, str]) -> dict[int, str]:
    """Return the name of each node ID. If two nodes report the same ID, `names` decides which node it belongs to."""
    claims: dict[int, list[str]] = {}
    for item in reports:
        if isinstance(item, NodeReport) and item.node_id is not None:
            claims.setdefault(item.node_id, []).append(item.node)
    own = {node_id: nodes[0] for node_id, nodes in claims.items() if len(nodes) == 1}
    reporting = set(own.values())
    return {node_id: name for node_id, name in names.items() if name not in reporting} | own


def unreachable_view(name: str, error: CorotuiError) -> NodeView:
    """Return the view of a node that could not be reached."""
    return as_unreachable(NodeView(name, reachable=False, taken_at=time.time()), error)


def as_unreachable(view: NodeView, error: CorotuiError) -> NodeView:
    """Return the view marked as unreachable because of the error."""
    stage = error.stage if isinstance(error, NodeUnreachableError) else ""
    return replace(
        view,
        reachable=False,
        error=error.what,
        error_reason=ErrorReason.UNREACHABLE,
        login_failed=stage == "authenticate",
        sudo_advice=error.next_step if stage == "sudo" else "",
        needs_password=isinstance(error, NodeUnreachableError) and error.needs_password,
        is_connecting=False,
    )


PacemakerQueries = Mapping[str, asyncio.Task[tuple[Pacemaker | None, CibCopy | None]]]
"""Running queries by node."""


@asynccontextmanager
async def early_pacemaker_query(shells: Shells, purpose: Purpose = Purpose.WORK) -> AsyncIterator[PacemakerQueries]:
    """Query Pacemaker on the first reachable node while the membership is read. Usually, that node is a member."""
    started = {
        name: asyncio.create_task(fetch_state_and_cib(shells.shell(name), purpose)) for name in list(shells.ok)[:1]
    }
    try:
        yield started
    finally:
        for task in started.values():
            task.cancel()
        await asyncio.gather(*started.values(), return_exceptions=True)


async def query_pacemaker_and_cib(
    ring: Ring,
    shell: Callable[[str], Awaitable[Shell]],
    purpose: Purpose = Purpose.WORK,
    *,
    started: PacemakerQueries | None = None,
) -> tuple[Pacemaker | None, CibCopy | None]:
    """Return the Pacemaker state and the CIB from one node, preferably a member; None if no node has Pacemaker.

    If Pacemaker does not answer there, query the next node. The state includes what the other partitions run.
    """
    views = [view for view in ring.nodes if view.has_pacemaker and view.is_responding]
    state, cib = await _query_first(views, ring, shell, purpose, started)
    if state is None or state.standing is not PacemakerStatus.KNOWN:
        return state, cib
    own = next((view.members for view in views if view.name == state.asked), ())
    partitions: dict[tuple[str, ...], list[NodeView]] = {}
    for view in views:
        if view.members and set(view.members).isdisjoint(own):
            partitions.setdefault(view.members, []).append(view)
    answers = await gather_or_raise([_query_first(part, ring, shell, purpose, started) for part in partitions.values()])
    return with_partitions(state, [other for other, _ in answers if other is not None]), cib


async def _query_first(
    views: Sequence[NodeView],
    ring: Ring,
    shell: Callable[[str], Awaitable[Shell]],
    purpose: Purpose,
    started: PacemakerQueries | None,
) -> tuple[Pacemaker | None, CibCopy | None]:
    found: Pacemaker | None = None
    without_cib: Pacemaker | None = None
    # While packets pass in one direction only, the others can still count a node that is alone by its own view.
    for view in sorted(views, key=lambda view: (view.name not in ring.members, not view.quorate)):
        try:
            if started and view.name in started:
                state, cib = await started[view.name]
            else:
                state, cib = await fetch_state_and_cib(await shell(view.name), purpose)
        except CorotuiError:
            state = Pacemaker(PacemakerStatus.UNKNOWN, view.name, time.time(), query_problem=QueryProblem.NO_RESPONSE)
            cib = None
        if state is not None and state.cib_problem is QueryProblem.NO_RESPONSE and view.name in ring.members:
            without_cib = without_cib or state  # another member has the same CIB
            continue
        if without_cib is not None and (state is None or state.is_unread or view.name not in ring.members):
            continue
        if state is not None and state.standing in (PacemakerStatus.KNOWN, PacemakerStatus.STARTING):
            return state, cib
        # A stopped Pacemaker on one node does not show that it is stopped on a node that could not be read.
        if found is None or found.standing is not PacemakerStatus.UNKNOWN:
            found = state or found
    return without_cib or found, None
