"""Collects evidence from all nodes concurrently: facts, cluster state and the output of the doctor's own script.

The script is read-only. It runs `corosync -t` only if corosync is stopped, and keeps the test out of the node's logs.
The parsers in this module ignore output that they do not understand and never raise an exception.
"""

import asyncio
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace

from corotui.cluster.cib_secrets import remember_secrets
from corotui.cluster.gap_log import note_gaps
from corotui.cluster.gaps import FailureKind, QueryGap, Topic
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import excerpt
from corotui.cluster.reading import Unread
from corotui.cluster.text import lines_of
from corotui.conf.document import conf_nodes
from corotui.conf.document import parse as parse_conf
from corotui.diagnosis.doctor.collect.daemon_runs import RUNS_SECTION, parse_daemon_runs
from corotui.diagnosis.doctor.collect.evidence import ConfTest, NodeEvidence, resolved
from corotui.diagnosis.doctor.collect.injected_fault import FAULT_SECTION, parse_injected_fault, without_test_rules
from corotui.diagnosis.doctor.collect.listeners import LISTENERS_SECTION, parse_listeners
from corotui.diagnosis.doctor.collect.loaded_files import LOADED_SECTION, parse_loaded_files
from corotui.diagnosis.doctor.collect.network_state import NETWORK_SECTIONS, outgoing_interfaces, parse_network_state
from corotui.errors import CorotuiError, HostKeyError, NodeUnreachableError
from corotui.logs.messages.explain import matches_entry
from corotui.logs.messages.start_reasons import causal_lines
from corotui.monitor.expected import names_from_conf
from corotui.monitor.node_report import KnetCounters, NodeReport, counter, knet_counters, make_view
from corotui.monitor.query import fetch_report, named_views, unreachable_view
from corotui.monitor.quorum_device.qdevice import QDEVICE_SECTIONS, QDEVICE_TOPICS
from corotui.monitor.quorum_device.qdevice import parse_report as parse_qdevice
from corotui.monitor.stability.ring_log import READ_RECENT, RING_LOG_FUNCTION, parse_ring_log
from corotui.past.ring.model import RECENT
from corotui.past.ring.node_log import NodeLog
from corotui.patterns import regex
from corotui.setup.network.probing.observe import SizeTrial, try_full_size
from corotui.ssh.connections import wait_until_done_or_late
from corotui.ssh.fanout import Shells, all_or_first_error, on_nodes
from corotui.ssh.remote_script import (
    MISSING_SECTION,
    RECENT_LOG,
    FramedScript,
    OutputSection,
    RemoteScript,
    describe_limits,
    gap_from,
    read_text,
)
from corotui.ssh.shell import Shell
from corotui.stack.facts.gather import facts_script, gather_facts
from corotui.stack.facts.model import NodeFacts

Sleep = Callable[[float], Awaitable[object]]
"""A function that waits for a number of seconds, like asyncio.sleep."""
PartialCallback = Callable[[tuple[NodeEvidence, ...]], Coroutine[object, object, None]]
"""A callback that receives partial evidence while some nodes have not responded yet."""
EvidenceQueries = Mapping[str, asyncio.Task[NodeEvidence | CorotuiError]]
"""Running queries by node."""
INTERVAL = 4.0
"""Seconds between the first two samples of knet's counters. knet sends about one ping per second on each link."""
_MAX_ROUTE_LOOKUPS = 64  # maximum number of nodes whose routes are looked up
_SAMPLE_TIMEOUT = 6.0
"""Timeout in seconds for each additional sample of a node's state. Querying a hung corosync takes 5 seconds."""


@asynccontextmanager
async def early_evidence(shells: Shells, cluster: Cluster, conf: bytes | None) -> AsyncIterator[EvidenceQueries]:
    """Start the queries of all nodes. Pass them to `gather`, which waits for them."""
    to_resolve = _names_to_resolve(cluster, conf)
    started = {node.name: asyncio.create_task(_try_node(shells, node.name, to_resolve)) for node in cluster.nodes}
    try:
        yield started
    finally:
        for task in started.values():
            task.cancel()
        await asyncio.gather(*started.values(), return_exceptions=True)


async def _try_node(shells: Shells, name: str, to_resolve: Sequence[str]) -> NodeEvidence | CorotuiError:
    try:
        return await _collect_node(shells.shell(name), to_resolve)
    except CorotuiError as error:
        return error


async def gather(
    shells: Shells,
    *,
    cluster: Cluster,
    conf: bytes | None,
    on_partial: PartialCallback | None = None,
    started: EvidenceQueries | None = None,
) -> tuple[NodeEvidence, ...]:
    """Return the evidence from all nodes, in cluster order. A failure is recorded in the node's `error` field.

    If some nodes are slow, `on_partial` receives the evidence collected so far, with the slow nodes marked as pending.
    The callback is cancelled as soon as all nodes have responded.
    """
    to_resolve = _names_to_resolve(cluster, conf)
    names = names_from_conf(conf, cluster.nodes)

    async def collect(name: str) -> NodeEvidence | CorotuiError:
        if started and name in started:
            return await started[name]
        return await _try_node(shells, name, to_resolve)

    async with asyncio.TaskGroup() as group:
        tasks = {node.name: group.create_task(collect(node.name)) for node in cluster.nodes}
        if on_partial is not None and await wait_until_done_or_late(tasks.values()):
            found = (_evidence(name, task.result()) if task.done() else _pending(name) for name, task in tasks.items())
            early = group.create_task(on_partial(_with_views(found, names)))
            await asyncio.wait(tasks.values())
            early.cancel()
    return _with_views((_evidence(name, task.result()) for name, task in tasks.items()), names)


def _evidence(name: str, result: NodeEvidence | CorotuiError) -> NodeEvidence:
    if isinstance(result, NodeEvidence):
        return result
    node = NodeEvidence(name, unreachable_view(name, result), error=result.what, next_step=result.next_step)
    return replace(node, is_rejected=isinstance(result, HostKeyError))


def _pending(name: str) -> NodeEvidence:
    error = NodeUnreachableError("The node has not responded yet.", node="", stage="connect")
    return replace(_evidence(name, error), is_pending=True)


def _with_views(nodes: Iterable[NodeEvidence], names: Mapping[int, str]) -> tuple[NodeEvidence, ...]:
    """Rebuild the view of each node from its latest report. `names` maps node IDs to node names."""
    evidence = tuple(nodes)
    views = named_views([node.report or node.view for node in evidence], names)
    return tuple(replace(node, view=view) for node, view in zip(evidence, views, strict=True))


async def past_logs(shells: Shells, since: float, until: float) -> Mapping[str, tuple[str, ...]]:
    """Return each node's journal lines about corosync between two Unix times.

    Nodes that are unreachable or have no journal are omitted.
    """
    now = time.time()
    ages = [str(max(0, round((now - moment) * 1000))) for moment in (since, until)]
    results = await on_nodes(shells, lambda shell: RECENT_LOG.run(shell, ages[0], "short-iso", ages[1]))
    return {node: lines for node, done in results.ok.items() if (lines := daemon_log(OutputSection(done.text, 0)))}


async def sample_again(
    shells: Shells, nodes: Sequence[NodeEvidence], names: Mapping[int, str], *, after: float, sleep: Sleep
) -> tuple[NodeEvidence, ...]:
    """Take another sample of the cluster state, `after` seconds after the last one, and return the updated evidence.

    `names` maps node IDs to node names. The evidence is left unchanged for a node that is hung or times out.
    """
    sampled_at = {node.name: node.view.taken_at for node in nodes if node.reachable and not node.view.hung}
    await sleep(max(0.0, max(sampled_at.values(), default=0.0) + after - time.time()))
    reports = (await on_nodes(shells.for_nodes(sampled_at), _fetch_with_timeout)).ok
    # The pings to a daemon that has started meanwhile went unanswered until then, which is not packet loss.
    starts_over = any(_has_restarted(node, reports.get(node.name)) for node in nodes)
    return _with_views((_with_report(node, reports.get(node.name), starts_over=starts_over) for node in nodes), names)


async def _fetch_with_timeout(shell: Shell) -> NodeReport | None:
    try:
        async with asyncio.timeout(_SAMPLE_TIMEOUT):
            return await fetch_report(shell)
    except TimeoutError:
        return None


def _has_restarted(node: NodeEvidence, report: NodeReport | None) -> bool:
    if report is None or node.report is None:
        return False
    return _counters_were_reset(node.counters, knet_counters(report.stats))


def _with_report(node: NodeEvidence, report: NodeReport | None, *, starts_over: bool) -> NodeEvidence:
    """Add another sample to a node's evidence. `report` is None if the node did not respond."""
    if report is None or node.report is None:
        return node
    later = knet_counters(report.stats)
    if starts_over:
        return replace(node, report=report, counters=later, counters_later=None, seconds_between=0.0)
    return replace(
        node,
        report=report,
        counters_later=later,
        is_forming=is_forming(node.report, report),
        sent_again=_increase(node.report, report, "mcast_retx"),
        seconds_between=node.seconds_between + report.taken_at - node.report.taken_at,
    )


def is_forming(before: NodeReport, after: NodeReport) -> bool:
    """True if the node started a membership change between two reports and has not completed it.

    corosync's tools still list the previous members during that time. The counters track totem's state transitions
    (totemsrp.c, 3.1).
    """
    return _increase(before, after, "gather_entered") > 0 and _increase(before, after, "operational_entered") == 0


def _increase(before: NodeReport, after: NodeReport, name: str) -> int:
    return (counter(after, name) or 0) - (counter(before, name) or 0)


def _counters_were_reset(before: KnetCounters, after: KnetCounters) -> bool:
    """True if knet's counters were reset since the first sample, or if a new link has appeared."""
    return any(
        key not in before or links.get("tx_ping_packets", 0) < before[key].get("tx_ping_packets", 0)
        for key, links in after.items()
    )


async def try_large_packets(
    shells: Shells, nodes: Sequence[NodeEvidence], trials: Mapping[str, Sequence[SizeTrial]]
) -> tuple[NodeEvidence, ...]:
    """Send full-size test packets and add the results to the evidence. `trials` lists the packets by sending node."""
    results = (await on_nodes(shells.for_nodes(trials), lambda shell: try_full_size(shell, trials[shell.node]))).ok
    return tuple(replace(node, large_packets=results.get(node.name, {})) for node in nodes)


async def _collect_node(shell: Shell, names: Sequence[str]) -> NodeEvidence:
    """Collect the evidence from one node. The node's view lists the members under the names that this node uses."""
    async with all_or_first_error() as group:
        report_task = group.create_task(fetch_report(shell))
        script_task = group.create_task(_run_script(shell))
        facts = await _facts(shell, names)
        links = _links(facts)
        routes, route_gaps = await _routes(shell, links)
    addresses = [address for link in links for address in link]
    report = report_task.result()
    sections, ring_log = script_task.result()

    def section(name: str) -> OutputSection:
        return sections.get(name, MISSING_SECTION)

    remember_secrets(section("cib-settings").text)
    hung, left_out = describe_limits(sections)
    if any(gap.failure.kind is FailureKind.TIMED_OUT for gap in route_gaps):
        hung += ("`ip route get` did not respond",)
    processes = facts.corosync.processes
    return NodeEvidence(
        shell.node,
        make_view(report, {}),
        facts=without_test_rules(facts),
        injected=parse_injected_fault(sections, facts),
        report=report,
        unit=facts.corosync.service,
        processes=processes,
        journal=daemon_log(section("journal")),
        ring_log=ring_log,
        log=daemon_log(section("log")),
        stack_log=log_lines(section("stack-log")),
        loaded=parse_loaded_files(sections),
        runs=parse_daemon_runs(sections),
        network=parse_network_state(sections, routes),
        listeners=parse_listeners(section("listeners").text),
        refused_logs=log_lines(section("log-refused")),
        drop_ins=log_lines(section("drop-ins")),
        awaited_units=awaited_units(section("awaited")),
        conf_test=conf_test(section("test")),
        directories=directories(section("directories")),
        counters=knet_counters(report.stats),
        routes=refused_routes(routes, addresses),
        ways=outgoing_interfaces(routes),
        neighbours={ip: mac for ip, mac in match_lines(_NEIGHBOUR, routes).items() if ip in addresses},
        queues=queues(section("queues")),
        filtered=tuple(_FILTERED.findall(section("queues").text)),
        has_ipsec="\tdir out " in section("ipsec").text,
        scheduling_policy=next((process.scheduling_policy for process in processes), None),
        qdevice=parse_qdevice(shell.node, sections),
        hung=tuple(dict.fromkeys((*facts.hung, *hung))),
        gaps=(*facts.gaps, *SCRIPT.gaps(shell.node, sections), *route_gaps),
        left_out=(*facts.left_out, *left_out),
    )


async def _run_script(shell: Shell) -> tuple[Mapping[str, OutputSection], NodeLog | None]:
    """The ring's log is the last section, so that its reading of the node's clock is close to the response."""
    began = time.time()
    sections = await SCRIPT.run(shell)
    text = read_text(sections, "ring-log")
    return sections, None if isinstance(text, Unread) else parse_ring_log(shell.node, text, RECENT, began, time.time())


async def _facts(shell: Shell, names: Sequence[str]) -> NodeFacts:
    """Return the node's facts, or empty facts on failure, so that the remaining evidence can still be used."""
    try:
        return await gather_facts(shell, names=names)
    except CorotuiError as error:
        topics = dict.fromkeys(facts_script().topics.values())
        gaps = tuple(gap_from(error, shell.node, topic) for topic in topics if topic)
        if not isinstance(error, NodeUnreachableError):  # that is a finding of its own
            note_gaps(shell.node, "facts", gaps)
        return NodeFacts("", 0.0, gaps=gaps)


def _links(facts: NodeFacts) -> list[list[str]]:
    """Return the resolved addresses from the node's corosync.conf, grouped by link and IP version."""
    links: dict[tuple[int, int], list[str]] = {}
    for node in conf_nodes(parse_conf(facts.corosync.conf_bytes))[:_MAX_ROUTE_LOOKUPS]:
        for link, text in node.addresses.items():
            for ip in resolved(facts, text):
                links.setdefault((link, ip.version), []).append(str(ip))
    return [*links.values()]


async def _routes(shell: Shell, links: Iterable[Sequence[str]]) -> tuple[str, tuple[QueryGap, ...]]:
    """Look up the node's routes to the link addresses, and return the output and the gap after a failure.

    A failure does not affect the remaining evidence.
    """
    try:
        done = await _ROUTES.query(shell, Topic.ROUTES, *map(" ".join, links))
    except CorotuiError as error:
        return "", (gap_from(error, shell.node, Topic.ROUTES),)
    return "" if done.gaps else done.output.text, done.gaps


def _names_to_resolve(cluster: Cluster, conf: bytes | None) -> tuple[str, ...]:
    """Return the names that every node must resolve: the node names and all addresses in corosync.conf."""
    names = [node.name for node in cluster.nodes]
    for node in conf_nodes(parse_conf(conf)) if conf is not None else ():
        names += node.addresses.values()
    return tuple(dict.fromkeys(names))


LOG_FUNCTIONS = r"""
# beginning FILE: prints the first MiB of a regular file. Other files are skipped, because a FIFO could block forever.
beginning() { [ -f "$1" ] && head -c 1048576 "$1"; }
configured() {
    beginning /etc/corosync/corosync.conf | sed -n "s/^[[:space:]]*$1[[:space:]]*:[[:space:]]*//p" | tail -n 1
}
# log_of FILE...: prints the end of the first log file that only root can write. Another user could forge a log, or use
# a symbolic link to make root read any file. Skipped files are listed in `refused`, with the reason.
log_of() {
    refused=
    for file; do
        case $file in /*) [ -f "$file" ] || continue ;; *) continue ;; esac
        open=$(stat -L -c '%u %g %A %n' "${file%/*}/" "$file" |
            grep -vE '^0 (0 .{8}|[0-9]+ .{5}[^w]..)[^w]. ' | head -n 1)
        if [ -L "$file" ]; then why="the file is a symbolic link"
        elif [ -n "$open" ]; then why="users other than root can write to /${open#*/}"
        else
            tail -n 100 "$file" | cut -c 1-600
            return
        fi
        refused="$refused$file: $why
"
    done
}
logfile=$(configured logfile)
logs() { log_of "$logfile" /var/log/corosync/corosync.log /var/log/cluster/corosync.log; }
"""
"""Shell functions that read corosync's log file."""

SCRIPT = FramedScript(
    LOG_FUNCTIONS
    + r"""
# Read 30 minutes if corosync is running. Otherwise read 30 days, to include the last start attempt.
journal() {
    [ ! -d /run/systemd/system ] || journal_responds || return 125
    most_lines=150 age=2592000000
    [ -z "$corosync_pids" ] || age=1800000
    recent_log $age short-iso | tail -n 150
}
# Any user can log with any tag, so accept the daemons' tags only from root and from Pacemaker's user. The scheduler's
# notices separate its runs.
stack_log() {
    [ -d /run/systemd/system ] || return 127
    journal_responds || return 125
    users="_UID=0 _UID=$(user_id hacluster)"
    levels='PRIORITY=0 PRIORITY=1 PRIORITY=2 PRIORITY=3 PRIORITY=4' tags=
    for tag in pacemakerd pacemaker-attrd pacemaker-based pacemaker-controld pacemaker-execd pacemaker-fenced sbd \
        dlm_controld pmxcfs pve-ha-crm pve-ha-lrm watchdog-mux corosync-qnetd; do
        tags="$tags SYSLOG_IDENTIFIER=$tag"
    done
    newest_entries 200 journal_entries 5 --since=-30min $tags $users $levels \
        + SYSLOG_IDENTIFIER=pacemaker-schedulerd $users + _TRANSPORT=kernel $levels
}
if_journal_responds() { journal_responds || return 125; "$@"; }
directories() {
    # corosync opens the log file even if to_logfile is off.
    log_directory= written=
    case $logfile in /*) log_directory=${logfile%/*} ;; esac
    [ -z "$log_directory" ] || case $(configured to_logfile) in yes | on) written=$log_directory ;; esac
    for path in /var/lib/corosync /etc/corosync "$log_directory"; do
        [ -n "$path" ] || continue
        if [ ! -d "$path" ]; then echo "missing $path"
        elif [ ! -w "$path" ]; then echo "read-only $path"
        elif [ "$path" = "$written" ] && answer_of 3 df -Pk "$path" | grep -q ' 0 *100% '; then echo "full $path"
        else echo "ok $path"
        fi
    done
}
# The test needs root. Other users cannot open the key or the log file, so the test would report a false error.
test_conf() {
    [ -z "$corosync_pids" ] || return 125
    [ "$(answer_of 3 id -u)" = 0 ] || return 125
    [ -f /etc/corosync/corosync.conf ] || return 125
    case $(accepting 127 program_version 5 corosync -v 2>/dev/null) in
    *"'3."*) how=option ;;
    *"'2.4"* | *"'2.3.4'"* | *"'2.3.5'"* | *"'2.3.6'"*) how=variable ;;
    *) return 125 ;;
    esac
    test_config 10 /etc/corosync/corosync.conf "$how" corosync
}
# Print "UNIT SECONDS" for each unit that is still starting and that corosync's queued start is ordered after.
awaited() {
    [ -z "$corosync_pids" ] && [ -d /run/systemd/system ] || return 0
    queued=$(limit 3 systemctl list-jobs --no-legend --full)
    echo "$queued" | grep -q ' corosync\.service  *start  *waiting' || return 0
    earlier=$(limit 5 systemctl list-dependencies --after --plain --full corosync.service | tr -d ' ')
    echo "$queued" | grep ' start  *running' | head -n 20 | while read -r _ name _; do
        echo "$earlier" | grep -qxF -e "$name" || continue
        began=$(export TZ=UTC; limit 3 systemctl show -p InactiveExitTimestamp -- "$name" | sed 's/.*=//')
        began=$(date -d "$began" +%s) && echo "$name $(($(date +%s) - began))"
    done
}
section test test_conf
section awaited awaited
section directories directories
section drop-ins drop_ins
section ipsec accepting any limit 3 ip xfrm policy
section cib-settings cib_settings
section journal journal
section stack-log stack_log
section log logs
section log-refused printf %s "$refused"
"""
    + RUNS_SECTION
    + FAULT_SECTION
    + LISTENERS_SECTION
    + LOADED_SECTION
    + NETWORK_SECTIONS
    + QDEVICE_SECTIONS
    + RING_LOG_FUNCTION
    + f"section ring-log if_journal_responds {READ_RECENT}\n",
    name="evidence",
    topic=Topic.LOGS,
    topics={
        "test": Topic.CONF,
        "awaited": Topic.SYSTEM,
        "directories": Topic.DISKS,
        "drop-ins": Topic.FILES,
        "loaded": Topic.FILES,
        "listeners": Topic.PORTS,
        "queues": Topic.QUEUES,
        "filters": Topic.QUEUES,
        **dict.fromkeys(("ipsec", "kernel-network", "injected-fault"), Topic.NETWORK),
        **QDEVICE_TOPICS,
        "ring-log": Topic.LOGS,
    },
)
_ROUTES = RemoteScript(
    r"""shift
own=$(answer_of 2 ip -o addr) || exit
{
    echo neigh
    for link; do
        from=
        for address in $link; do
            case $own in *" inet $address"[/\ ]* | *" inet6 $address"[/\ ]*) from="from $address" ;; esac
        done
        for address in $link; do echo "route get $address $from"; done
    done
    echo rule
} | accepting 1 limit 3 ip -force -batch - 2>&1
""",
    timeout=6.0,
    name="routes",
    reuse_shell=True,
)
"""`routes LINK…` prints the neighbor table, the route to each address, and the policy rules.

A successful lookup prints the address, and a failed lookup prints its line number in the batch. The lookup uses the
node's own address on the link as the source, as corosync does, because `ip rule` may select another table for that
source.
"""


_MAX_LINE_LENGTH = 400  # characters
_LOGGED_BY = regex(r"\bcorosync\[(\d{1,10})\]:|\[(\d{1,10})\] \S+ corosync\b")
_STARTUP_MESSAGES = ("starting-up", "migrate-to-nodelist")
"""Message dictionary keys of the messages that `corosync -t` logs before it exits."""
_NO_ROUTE = regex(r"^RTNETLINK answers: (.{1,80})\nCommand failed -:(\d{1,3})$", re.MULTILINE)
_NEIGHBOUR = regex(r"([0-9A-Fa-f:.]{2,45}) .*\blladdr ([0-9a-f:]{17}).*")
_QUEUE = regex(
    r"^qdisc \S+ \S+ dev (\S{1,15}) root .*\n Sent \d+ bytes (\d{1,19}) pkt \(dropped (\d{1,19}),", re.MULTILINE
)
_AWAITED = regex(r"([!-~]{1,255}) (-?[0-9]{1,10})")
_FILTERED = regex(r"^qdisc (?:ingress|clsact) \S+ dev (\S{1,15})", re.MULTILINE)


def log_lines(section: OutputSection) -> tuple[str, ...]:
    """Return the non-empty lines of a section of script output, each truncated to a maximum length."""
    lines = (excerpt(line, _MAX_LINE_LENGTH).strip() for line in lines_of(section.text))
    return tuple(line for line in lines if line)


def daemon_log(section: OutputSection) -> tuple[str, ...]:
    """Return the lines of a log, excluding runs of `corosync -t`, which log "exiting normally" like a daemon.

    A test run logs only the version and build features, and exits before any service starts (exec/main.c).
    """
    lines = log_lines(section)
    by_pid: dict[str, list[str]] = {}
    for line in lines:
        if match := _LOGGED_BY.search(line):
            by_pid.setdefault(match[1] or match[2], []).append(line)
    tests = {
        line
        for run in by_pid.values()
        if matches_entry(run[-1], "exiting-normally")
        and all(matches_entry(line, *_STARTUP_MESSAGES) for line in run[:-1])
        for line in run
    }
    return tuple(line for line in lines if line not in tests)


def conf_test(section: OutputSection) -> ConfTest | None:
    """Return the result of `corosync -t`, or None if the test did not run or timed out.

    Exit code 125 means that the test was skipped: corosync is running, the release has no test mode, or the user is not
    root. Exit code 127 means that corosync is not installed.
    """
    if not section.is_complete or section.exit_code in (None, 125, 127):
        return None
    lines = log_lines(section)
    return ConfTest(section.exit_code, " ".join(causal_lines(lines) if section.exit_code else lines))


def directories(section: OutputSection) -> dict[str, str]:
    """Parse "STATE PATH" lines and return the state of each path."""
    pairs = (line.split(" ", 1) for line in lines_of(section.text))
    return {pair[1]: pair[0] for pair in pairs if len(pair) == 2 and pair[0] in ("ok", "missing", "read-only", "full")}


def awaited_units(section: OutputSection) -> dict[str, int]:
    """Parse "UNIT SECONDS" lines and return the seconds for each unit."""
    return {name: int(seconds) for name, seconds in match_lines(_AWAITED, section.text).items()}


def refused_routes(text: str, addresses: Sequence[str]) -> dict[str, str]:
    """Return the kernel's error for each address without a route. The lookups start on line 2 of the batch."""
    refused = {int(match[2]): match[1] for match in _NO_ROUTE.finditer(text)}
    return {address: refused[line] for line, address in enumerate(addresses, 2) if line in refused}


def queues(section: OutputSection) -> dict[str, tuple[int, int]]:
    """Parse `tc -s qdisc` and return the numbers of sent and dropped packets for each interface."""
    return {match[1]: (int(match[2]), int(match[3])) for match in _QUEUE.finditer(section.text)}


def match_lines(pattern: re.Pattern[str], text: str) -> dict[str, str]:
    """Return a mapping from the first to the second capture group of `pattern`, for each line that matches in full."""
    return {match[1]: match[2].strip() for line in lines_of(text) if (match := pattern.fullmatch(line))}
