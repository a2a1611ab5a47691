"""Gathers the evidence, judges it, and asks the nodes again if the first answers do not decide."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from corotui.cluster.finding import NODE_UNREACHABLE, NOT_ANSWERED_YET, PACKET_LOSS, Finding, Severity
from corotui.cluster.model import Cluster
from corotui.cluster.phrasing import format_list
from corotui.doctor.causes.packets import size_trials
from corotui.doctor.causes.quorum import is_settling
from corotui.doctor.context import DiagnosisContext, build_context
from corotui.doctor.diagnose import diagnose, needs_second_look
from corotui.doctor.evidence import NodeEvidence
from corotui.doctor.gather import INTERVAL, Sleep, gather, look_again, try_large_packets
from corotui.doctor.traffic import may_lose
from corotui.ring.expected import names_from_conf
from corotui.ring.query import query_pacemaker
from corotui.ssh.fanout import Shells
from corotui.ssh.shell import Shell

_PAUSE = 2.0  # seconds between two looks at a ring that forms
_LONGER = 7.0  # further seconds, after which lost packets can be told from chance
_MAX_LOOKS = 8  # at a ring that forms: with usual timeouts it has formed, and agrees after a merge, within 15 s
_MAX_SECONDS = 30.0  # for all these looks together, if nodes take long to answer


@dataclass(frozen=True, slots=True)
class Examination:
    """What a look at all nodes brought."""

    findings: tuple[Finding, ...]
    """What is wrong with the ring and why, best first; empty if nothing is."""
    nodes: tuple[NodeEvidence, ...] = ()
    """The evidence of each node from which the findings were concluded."""


def _ignore(_: Examination) -> None:
    """Does nothing with an early result."""


async def examine(
    shells: Shells,
    *,
    cluster: Cluster,
    conf: bytes | None,
    early: Callable[[Examination], None] = _ignore,
    sleep: Sleep = asyncio.sleep,
) -> Examination:
    """Asks all nodes what is wrong with the ring and why.

    That takes one round trip of about two seconds, and four seconds more if only a second look can show which node
    hears which. While a ring forms and nothing else is wrong, the nodes are asked again, for at most 30 s.

    A node that cannot be reached is a finding, not an error. `conf` is the cluster directory's corosync.conf; `sleep`
    waits between two looks. `early` gets what is known before a further look, and what the other nodes show while one
    hangs.
    """
    names = names_from_conf(conf, cluster.nodes)

    async def shell(name: str) -> Shell:
        return shells.shell(name)

    async def judge(nodes: Sequence[NodeEvidence]) -> tuple[DiagnosisContext, tuple[Finding, ...]]:
        """In a thread, since the evidence of large clusters takes long to judge."""
        context = await asyncio.to_thread(build_context, cluster, nodes, conf)
        return context, await asyncio.to_thread(diagnose, context)

    async def judge_later(context: DiagnosisContext, after: float) -> tuple[DiagnosisContext, tuple[Finding, ...]]:
        return await judge(await look_again(shells, context.nodes, names, after=after, sleep=sleep))

    async def conclude(nodes: tuple[NodeEvidence, ...]) -> Examination:
        """Judges the evidence, and looks again where that decides more."""
        context, findings = await judge(nodes)
        if needs_second_look(context, findings):
            early(Examination(_first_words(context, findings), nodes))
            context, findings = await judge_later(context, INTERVAL)
            if may_lose(context) and not any(finding.code == PACKET_LOSS for finding in findings):
                context, findings = await judge_later(context, _LONGER)
            until = time.monotonic() + _MAX_SECONDS
            for _ in range(_MAX_LOOKS):
                if time.monotonic() > until or not is_settling(findings, Severity.ERROR, Severity.WARNING):
                    break
                context, findings = await judge_later(context, _PAUSE)
        nodes = context.nodes
        if trials := size_trials(context):
            nodes = await try_large_packets(shells, nodes, trials)
        if pacemaker := await query_pacemaker(context.ring, shell):
            nodes = tuple(
                replace(node, pacemaker=pacemaker if node.name == pacemaker.asked else None) for node in nodes
            )
        if nodes is not context.nodes:
            context, findings = await judge(nodes)
        return Examination(findings, context.nodes)

    async def show_others(nodes: tuple[NodeEvidence, ...]) -> None:
        found = await conclude(nodes)
        early(replace(found, findings=_without_late(found.findings, nodes)))

    return await conclude(await gather(shells, cluster=cluster, conf=conf, meanwhile=show_others))


def _first_words(context: DiagnosisContext, findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """What is certain at the first look: errors with their cause, or else how the ring is."""
    known = [finding for finding in findings if finding.certain and finding.severity is Severity.ERROR]
    return _without_late(known or context.ring.findings, context.nodes)


def _without_late(findings: Sequence[Finding], nodes: Sequence[NodeEvidence]) -> tuple[Finding, ...]:
    """The findings, with one note instead of all findings that only say that a node has not answered yet."""
    late = [node.name for node in nodes if node.is_pending]
    if not late:
        return tuple(findings)
    has = "has" if len(late) == 1 else "have"
    return (
        *(finding for finding in findings if finding.code != NODE_UNREACHABLE or not _is_only_late(finding, late)),
        Finding(Severity.INFO, NOT_ANSWERED_YET, f"{format_list(late, most=8)} {has} not answered yet."),
    )


def _is_only_late(finding: Finding, late: Sequence[str]) -> bool:
    """Whether none of the nodes that a finding calls unreachable has failed."""
    if finding.node is not None:
        return finding.node in late
    return any(item.node in late for item in finding.evidence)  # a merged finding: its nodes have the same error
