"""Collects the evidence: facts, ring view and the doctor's own questions, all nodes at once.

The doctor's script only reads. It runs `corosync -t` only if corosync is stopped, and keeps it out of the node's logs.
The parsers of its answers never raise: what is not understood is left out.
"""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.commands import command
from corotui.cluster.model import Cluster
from corotui.cluster.text import lines_of, one_line
from corotui.conf.document import conf_nodes
from corotui.conf.document import parse as parse_conf
from corotui.doctor.evidence import ConfTest, NodeEvidence, resolved
from corotui.errors import CorotuiError, NodeUnreachableError
from corotui.facts.gather import gather_facts
from corotui.facts.model import NodeFacts
from corotui.messages import says
from corotui.messages.start_reasons import causal_lines
from corotui.network.probing.observe import SizeTrial, try_full_size
from corotui.ring.expected import names_from_conf
from corotui.ring.node_report import KnetCounters, NodeReport, counter, knet_counters, make_view
from corotui.ring.qdevice import QDEVICE_SECTIONS
from corotui.ring.qdevice import parse_report as parse_qdevice
from corotui.ring.query import fetch_report, named_views, unreachable_view
from corotui.ssh.connections import some_are_late
from corotui.ssh.fanout import Shells, all_or_first_error, on_nodes
from corotui.ssh.remote_script import MISSING_SECTION, RECENT_LOG, FramedScript, OutputSection, describe_limits
from corotui.ssh.shell import Shell

Sleep = Callable[[float], Awaitable[object]]
"""Waits for some seconds, as asyncio.sleep does."""
Meanwhile = Callable[[tuple[NodeEvidence, ...]], Coroutine[object, object, None]]
"""Does something with the evidence of some nodes while others have not answered."""
INTERVAL = 4.0
"""Seconds between the first two looks. knet sends a ping on each link about once a second."""
_MAX_WAYS = 64  # nodes to which the way is asked
_PATIENCE = 6.0
"""Seconds that a node has to answer at a further look. The query of a corosync that hangs takes 5."""


async def gather(
    shells: Shells, *, cluster: Cluster, conf: bytes | None, meanwhile: Meanwhile | None = None
) -> tuple[NodeEvidence, ...]:
    """Returns the evidence of all nodes of the cluster, in its order; a node that fails has its error.

    If some nodes take long, `meanwhile` gets the evidence so far, with these nodes marked as pending. It is
    cancelled as soon as they have answered.
    """
    to_resolve, names = _names_to_resolve(cluster, conf), names_from_conf(conf, cluster.nodes)

    async def ask(name: str) -> NodeEvidence | CorotuiError:
        try:
            return await _ask(shells.shell(name), to_resolve)
        except CorotuiError as error:
            return error

    async with asyncio.TaskGroup() as group:
        tasks = {node.name: group.create_task(ask(node.name)) for node in cluster.nodes}
        if meanwhile is not None and await some_are_late(tasks.values()):
            found = (_evidence(name, task.result()) if task.done() else _pending(name) for name, task in tasks.items())
            early = group.create_task(meanwhile(_with_views(found, names)))
            await asyncio.wait(tasks.values())
            early.cancel()
    return _with_views((_evidence(name, task.result()) for name, task in tasks.items()), names)


def _evidence(name: str, answer: NodeEvidence | CorotuiError) -> NodeEvidence:
    if isinstance(answer, NodeEvidence):
        return answer
    return NodeEvidence(name, unreachable_view(name, answer), error=answer.what, next_step=answer.next_step)


def _pending(name: str) -> NodeEvidence:
    error = NodeUnreachableError("It has not answered yet.", node="", stage="connect")
    return replace(_evidence(name, error), is_pending=True)


def _with_views(nodes: Iterable[NodeEvidence], names: Mapping[int, str]) -> tuple[NodeEvidence, ...]:
    """The same evidence with the ring as the last reports of the nodes show it. `names`: node id -> name."""
    known = tuple(nodes)
    views = named_views([node.report or node.view for node in known], names)
    return tuple(replace(node, view=view) for node, view in zip(known, views, strict=True))


async def past_logs(shells: Shells, since: float, until: float) -> Mapping[str, tuple[str, ...]]:
    """What corosync and systemd logged about it between two times, Unix seconds, by node.

    Nodes without a journal or without a connection are left out.
    """
    now = time.time()
    ages = [str(max(0, round((now - moment) * 1000))) for moment in (since, until)]
    results = await on_nodes(shells, lambda shell: RECENT_LOG.run(shell, ages[0], "short-iso", ages[1]))
    return {node: lines for node, done in results.ok.items() if (lines := daemon_log(OutputSection(done.text, 0)))}


async def look_again(
    shells: Shells, nodes: Sequence[NodeEvidence], names: Mapping[int, str], *, after: float, sleep: Sleep
) -> tuple[NodeEvidence, ...]:
    """Asks the nodes for the ring again, `after` seconds after the last look. Returns the evidence with the new views.

    `names`: node id -> name. The evidence of a node whose tools hang, or that does not answer in time, does not change.
    """
    asked = {node.name: node.view.taken_at for node in nodes if node.reachable and not node.view.hung}
    await sleep(max(0.0, max(asked.values(), default=0.0) + after - time.time()))
    reports = (await on_nodes(shells.for_nodes(asked), _report_in_time)).ok
    return _with_views((_with_report(node, reports.get(node.name)) for node in nodes), names)


async def _report_in_time(shell: Shell) -> NodeReport | None:
    try:
        async with asyncio.timeout(_PATIENCE):
            return await fetch_report(shell)
    except TimeoutError:
        return None


def _with_report(node: NodeEvidence, report: NodeReport | None) -> NodeEvidence:
    """The evidence of a node with its report from a further look, None for no answer."""
    if report is None or node.report is None:
        return node
    later = knet_counters(report.stats)
    if _have_restarted(node.counters, later):
        return replace(node, report=report, counters=later, counters_later=None, seconds_between=0.0)
    return replace(
        node,
        report=report,
        counters_later=later,
        is_forming=is_forming(node.report, report),
        sent_again=(counter(report, "mcast_retx") or 0) - (counter(node.report, "mcast_retx") or 0),
        seconds_between=node.seconds_between + report.taken_at - node.report.taken_at,
    )


def is_forming(before: NodeReport, after: NodeReport) -> bool:
    """Whether a node looked for members between two reports, and was not in a new ring at the second one.

    Its tools still name the members of the last ring then. The counters are those of totem's states (totemsrp.c, 3.1).
    """
    gathered, entered = (
        (counter(after, name) or 0) - (counter(before, name) or 0) for name in ("gather_entered", "operational_entered")
    )
    return gathered > 0 and entered == 0


def _have_restarted(before: KnetCounters, after: KnetCounters) -> bool:
    """Whether the counters began anew since the first look, or have a link that was not there then."""
    return any(
        key not in before or links.get("tx_ping_packets", 0) < before[key].get("tx_ping_packets", 0)
        for key, links in after.items()
    )


async def try_large_packets(
    shells: Shells, nodes: Sequence[NodeEvidence], trials: Mapping[str, Sequence[SizeTrial]]
) -> tuple[NodeEvidence, ...]:
    """Sends packets of full size. Returns the evidence with the results. `trials`: sending node -> its packets."""
    seen = (await on_nodes(shells.for_nodes(trials), lambda shell: try_full_size(shell, trials[shell.node]))).ok
    return tuple(replace(node, large_packets=seen.get(node.name, {})) for node in nodes)


async def _ask(shell: Shell, names: Sequence[str]) -> NodeEvidence:
    """The evidence of one node. In its view members have the names that it knows itself."""
    async with all_or_first_error() as group:
        asked = group.create_task(fetch_report(shell))
        answered = group.create_task(SCRIPT.run(shell))
        facts = await _facts(shell, names)
        links = _links(facts)
        routes, unasked = await _routes(shell, links)
    ring = [address for link in links for address in link]
    report, sections = asked.result(), answered.result()

    def section(name: str) -> OutputSection:
        return sections.get(name, MISSING_SECTION)

    hung, left_out = describe_limits(sections)
    processes = facts.corosync.processes
    return NodeEvidence(
        shell.node,
        make_view(report, {}),
        facts=facts,
        report=report,
        unit=facts.corosync.service,
        processes=processes,
        journal=daemon_log(section("journal")),
        log=daemon_log(section("log")),
        refused_logs=log_lines(section("log-refused")),
        drop_ins=log_lines(section("drop-ins")),
        conf_test=conf_test(section("test")),
        directories=directories(section("directories")),
        counters=knet_counters(report.stats),
        routes=refused_routes(routes, ring),
        ways=match_lines(_WAY, routes),
        neighbours={ip: mac for ip, mac in match_lines(_NEIGHBOUR, routes).items() if ip in ring},
        queues=queues(section("queues")),
        filtered=tuple(_FILTERED.findall(section("queues").text)),
        has_ipsec="\tdir out " in section("ipsec").text,
        scheduling_policy=next((process.scheduling_policy for process in processes), None),
        qdevice=parse_qdevice(shell.node, sections),
        hung=tuple(dict.fromkeys((*facts.hung, *hung, *unasked))),
        left_out=(*facts.left_out, *left_out),
    )


async def _facts(shell: Shell, names: Sequence[str]) -> NodeFacts:
    """The facts of a node; empty if they cannot be gathered: what the daemon says can still be judged."""
    try:
        return await gather_facts(shell, names=names)
    except CorotuiError:
        return NodeFacts("", 0.0)


def _links(facts: NodeFacts) -> list[list[str]]:
    """The addresses in a node's corosync.conf as it resolves them, by link and version of IP."""
    links: dict[tuple[int, int], list[str]] = {}
    for node in conf_nodes(parse_conf((facts.corosync.conf or "").encode("latin-1")))[:_MAX_WAYS]:
        for link, text in node.addresses.items():
            for ip in resolved(facts, text):
                links.setdefault((link, ip.version), []).append(str(ip))
    return [*links.values()]


async def _routes(shell: Shell, links: Iterable[Sequence[str]]) -> tuple[str, tuple[str, ...]]:
    """What _ROUTES prints, or a sentence that it gave no answer: all other evidence can still be judged."""
    try:
        done = await shell.run(command("sh", "-s", "routes", *map(" ".join, links)), stdin=_ROUTES, timeout=5.0)
    except CorotuiError:
        return "", ("`ip route get` gave no answer",)
    return done.text, ()


def _names_to_resolve(cluster: Cluster, conf: bytes | None) -> tuple[str, ...]:
    """The names that every node resolves: those of the nodes, and the addresses in the file, which may be names."""
    names = [node.name for node in cluster.nodes]
    for node in conf_nodes(parse_conf(conf)) if conf is not None else ():
        names += node.addresses.values()
    return tuple(dict.fromkeys(names))


LOG_FUNCTIONS = r"""
# beginning FILE: the first MiB of a file; of a FIFO, which nobody may ever write to, nothing.
beginning() { [ -f "$1" ] && head -c 1048576 "$1"; }
configured() {
    beginning /etc/corosync/corosync.conf | sed -n "s/^[[:space:]]*$1[[:space:]]*:[[:space:]]*//p" | tail -n 1
}
# log_of FILE...: the end of the first of these logs that only root can write: any other says what its writer wants, and
# root would read any file through a link. `refused` gets those before it, with the reason.
log_of() {
    refused=
    for file; do
        case $file in /*) [ -f "$file" ] || continue ;; *) continue ;; esac
        open=$(stat -L -c '%u %g %A %n' "${file%/*}/" "$file" |
            grep -vE '^0 (0 .{8}|[0-9]+ .{5}[^w]..)[^w]. ' | head -n 1)
        if [ -L "$file" ]; then why="it is a symbolic link"
        elif [ -n "$open" ]; then why="others than root can write /${open#*/}"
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
# Half an hour of a daemon that runs. Why one does not run stands at its last start, which may be a month ago.
journal() {
    most_lines=150 age=2592000000
    [ -z "$corosync_pids" ] || age=1800000
    recent_log $age short-iso | tail -n 150
}
directories() {
    # corosync opens the file whatever to_logfile says.
    log_directory= written=
    case $logfile in /*) log_directory=${logfile%/*} ;; esac
    [ -z "$log_directory" ] || case $(configured to_logfile) in yes | on) written=$log_directory ;; esac
    for path in /var/lib/corosync /etc/corosync "$log_directory"; do
        [ -n "$path" ] || continue
        if [ ! -d "$path" ]; then echo "missing $path"
        elif [ ! -w "$path" ]; then echo "read-only $path"
        elif [ "$path" = "$written" ] && limit 3 df -Pk "$path" | grep -q ' 0 *100% '; then echo "full $path"
        else echo "ok $path"
        fi
    done
}
# Only as root: who is not can read neither the key nor the log, and the test would say that they are missing.
test_conf() {
    [ -z "$corosync_pids" ] || return 125
    [ "$(id -u)" = 0 ] || return 125
    [ -f /etc/corosync/corosync.conf ] || return 125
    case $(limit 5 corosync -v 2>/dev/null) in
    *"'3."*) how=option ;;
    *"'2.4"* | *"'2.3.4'"* | *"'2.3.5'"* | *"'2.3.6'"*) how=variable ;;
    *) return 125 ;;
    esac
    test_config 10 /etc/corosync/corosync.conf "$how" corosync
}
# What an operator has added to the unit. Only limits and conditions keep their values: others may hold a secret.
drop_ins() {
    limits='Assert|Binds|Capab|Cond|Inacc|IPAddr|Limit|Memory|Network|Private|Protect|ReadO|Requi|Restrict|Tasks|User'
    own='corosync.service.d/*.conf'
    for file in /etc/systemd/system/service.d/*.conf /etc/systemd/system*/$own /run/systemd/system*/$own; do
        [ -f "$file" ] || continue
        echo "$file: $(sed -En "/^[A-Z][A-Za-z]*=/{ /^($limits)/!s/=.*//; p; }" "$file" | paste -sd ' ')"
    done
}
section test test_conf
section directories directories
section drop-ins drop_ins
section queues limit 3 tc -s qdisc
section ipsec limit 3 ip xfrm policy
section journal journal
section log logs
section log-refused printf %s "$refused"
"""
    + QDEVICE_SECTIONS,
    name="evidence",
)
_ROUTES = rb"""shift
own=$(ip -o addr)
{
    echo neigh
    for link; do
        from=
        for address in $link; do case $own in *" $address"[/\ ]*) from="from $address" ;; esac; done
        for address in $link; do echo "route get $address $from"; done
    done
} | ip -force -batch - 2>&1
"""
"""`routes LINK…`: the neighbours, then the way to each address. An answer names its address, a refusal its line.

corosync sends from the node's own address on the link, and `ip rule` may choose another table for that source. The
script runs as any user: sudo would cost the node more than the answer."""


_LINE = 400  # characters kept of a log line
_LOGGED_BY = re.compile(r"\bcorosync\[(\d{1,10})\]:|\[(\d{1,10})\] \S+ corosync\b")
_AT_START = ("starting-up", "migrate-to-nodelist")
"""Keys of the messages that `corosync -t` logs before its end."""
_NO_ROUTE = re.compile(r"^RTNETLINK answers: (.{1,80})\nCommand failed -:(\d{1,3})$", re.MULTILINE)
_NEIGHBOUR = re.compile(r"([0-9A-Fa-f:.]{2,45}) .*\blladdr ([0-9a-f:]{17}).*")
_QUEUE = re.compile(
    r"^qdisc \S+ \S+ dev (\S{1,15}) root .*\n Sent \d+ bytes (\d{1,19}) pkt \(dropped (\d{1,19}),", re.MULTILINE
)
_FILTERED = re.compile(r"^qdisc (?:ingress|clsact) \S+ dev (\S{1,15})", re.MULTILINE)
_WAY = re.compile(r"(?:local )?([0-9A-Fa-f:.]{2,45}) .*?\bdev (\S{1,15}).*")


def log_lines(section: OutputSection) -> tuple[str, ...]:
    """The lines that are not empty, without control characters."""
    lines = (one_line(line, limit=_LINE).strip() for line in lines_of(section.text))
    return tuple(line for line in lines if line)


def daemon_log(section: OutputSection) -> tuple[str, ...]:
    """The lines of a log without those of `corosync -t`, which ends "exiting normally" as a daemon does.

    A test logs that the program starts and what it was built with, and ends before any part of it works (exec/main.c).
    """
    lines = log_lines(section)
    by_pid: dict[str, list[str]] = {}
    for line in lines:
        if match := _LOGGED_BY.search(line):
            by_pid.setdefault(match[1] or match[2], []).append(line)
    tests = {
        line
        for run in by_pid.values()
        if says(run[-1], "exiting-normally") and all(says(line, *_AT_START) for line in run[:-1])
        for line in run
    }
    return tuple(line for line in lines if line not in tests)


def conf_test(section: OutputSection) -> ConfTest | None:
    """The result of `corosync -t`; None if it did not run or did not end.

    Exit code 125: a daemon runs, this version has no test, or the user is not root; 127: there is no corosync.
    """
    if section.timed_out or section.exit_code in (None, 125, 127):
        return None
    lines = log_lines(section)
    return ConfTest(section.exit_code, " ".join(causal_lines(lines) if section.exit_code else lines))


def directories(section: OutputSection) -> dict[str, str]:
    """Parses lines "STATE PATH" to path -> state."""
    pairs = (line.split(" ", 1) for line in lines_of(section.text))
    return {pair[1]: pair[0] for pair in pairs if len(pair) == 2 and pair[0] in ("ok", "missing", "read-only", "full")}


def refused_routes(text: str, asked: Sequence[str]) -> dict[str, str]:
    """Address -> why the kernel sends nothing there. The questions begin in the second line."""
    refused = {int(match[2]): match[1] for match in _NO_ROUTE.finditer(text)}
    return {address: refused[line] for line, address in enumerate(asked, 2) if line in refused}


def queues(section: OutputSection) -> dict[str, tuple[int, int]]:
    """Interface -> how many packets its queue has sent and dropped, as `tc -s qdisc` says."""
    return {match[1]: (int(match[2]), int(match[3])) for match in _QUEUE.finditer(section.text)}


def match_lines(pattern: re.Pattern[str], text: str) -> dict[str, str]:
    """First group -> second group, of each line that a pattern matches whole."""
    return {match[1]: match[2].strip() for line in lines_of(text) if (match := pattern.fullmatch(line))}
