"""`corotui facts`, `corotui check` and `corotui network`: facts of the nodes, and what prevents a ring."""

from __future__ import annotations

import argparse
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from ipaddress import ip_network

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.session import open_workflow
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Severity, worst_severity
from corotui.cluster.phrasing import format_count
from corotui.conf.document import parse
from corotui.conf.semantic_diff import diff_documents
from corotui.console.render.findings import system_summary
from corotui.console.render.network import render_network
from corotui.errors import CorotuiError, UsageError
from corotui.facts.interface_stack import InterfaceStack, format_speed, stack_of
from corotui.facts.model import Interface, IpNetwork, NodeFacts, describe_state, to_json
from corotui.workflow.state import Step, WorkflowState
from corotui.workflow.workflow import Workflow


async def facts(args: argparse.Namespace, out: Output) -> int:
    """Asks the nodes and prints their facts. Returns the exit code."""
    async with open_workflow(args, out, show_waiting=True) as workflow:
        names = [workflow.local.node(name).name for name in dict.fromkeys(args.node or workflow.state.node_names)]
        await workflow.nodes.discover(names)
        errors = {name: error for name, error in workflow.unreached_nodes.items() if name in names}
        nodes = {name: workflow.state.facts[name] for name in names if name not in errors}
    out.document({"nodes": {name: to_json(facts) for name, facts in nodes.items()} | errors})
    for name in names:
        lines = facts_lines(nodes[name]) if name in nodes else [str(errors[name])]
        out.lines([name, *(f"  {line}" for line in lines)])
    return _exit_code(errors.values())


def _exit_code(errors: Iterable[CorotuiError]) -> int:
    """The exit code for these errors of nodes: UNREACHABLE outweighs all others; DONE without errors."""
    codes = {error.exit_code for error in errors}
    return exit_codes.UNREACHABLE if exit_codes.UNREACHABLE in codes else max(codes, default=exit_codes.DONE)


def facts_lines(facts: NodeFacts) -> list[str]:
    """A key and its value a line; empty values are left out."""
    return [f"{key:11} {value}".rstrip() for key, value in _pairs(facts) if value]


def _pairs(facts: NodeFacts) -> Iterator[tuple[str, str]]:
    yield "system", ", ".join(filter(None, (system_summary(facts), facts.os.arch, facts.service_manager)))
    root = ("" if facts.uid == 0 else ", root through sudo") if facts.root else ", not root"
    yield "user", f"{facts.user}{root}"
    yield "name", f"{facts.hostname} = {', '.join(map(str, facts.own_name)) or 'nothing'}"
    yield "pacemaker", "runs" if facts.pacemaker_running else ""
    key = "interfaces"
    stack = stack_of(facts)
    for interface in facts.interfaces:
        if not interface.loopback:
            yield key, _interface(interface, stack)
            key = ""
    yield "route", facts.default_route
    activity = {True: "filters", False: "open", None: "unknown"}
    yield "firewall", ", ".join(f"{wall.tool} {activity[wall.active]}" for wall in facts.firewalls)
    if facts.clock is not None:
        state = {True: "synchronised", False: "not synchronised", None: ""}[facts.clock.synchronised]
        offset = f"{facts.clock.offset / 1000:+.3f} s ± {facts.clock.uncertainty / 1000:.3f} s"
        yield "clock", ", ".join(filter(None, (offset, state)))
    fullest = min((disk for disk in facts.disks if disk.total), key=lambda disk: disk.free, default=None)
    yield "least room", f"{fullest.path} {fullest.free >> 20} MiB" if fullest else ""
    if facts.cloud is not None:
        yield "cloud", " ".join((facts.cloud.provider, facts.cloud.instance_id, facts.cloud.instance_type))
    yield "unread", ", ".join(facts.not_understood)


def _interface(interface: Interface, stack: InterfaceStack) -> str:
    addresses = " ".join(f"{each.ip}/{each.prefix}" for each in interface.addresses if each.scope != "link")
    parts = [f"mtu {interface.mtu or '?'}", describe_state(interface.enabled, interface.carrier, interface.up)]
    speed = stack.speed(interface.name)
    parts += [format_speed(speed)] if speed else []
    parts += filter(None, (stack.describe(interface.name), interface.switch and f"switch {interface.switch}"))
    return f"{interface.name:8} {addresses or 'no address'}  {'  '.join(parts)}"


async def check(args: argparse.Namespace, out: Output) -> int:
    """Asks the nodes and prints all findings. Returns the exit code."""
    state, failed = await _examine(args, out)
    out.document({"findings": state.findings, "links": state.links, "probe": state.probe, "failed": failed})
    out.findings(state.findings)
    is_proved = state.probe is None or state.probe.ok
    is_harmless = worst_severity(state.findings).rank > Severity.WARNING.rank  # a graver severity has a lower rank
    if is_harmless and is_proved and not failed:
        out.data(f"{out.mark('ok')} Nothing prevents a ring of {format_count(len(state.nodes), 'node')}.")
    return _conclude(state.findings, failed, out)


async def _examine(
    args: argparse.Namespace, out: Output, networks: list[IpNetwork] | None = None
) -> tuple[WorkflowState, Mapping[str, CorotuiError]]:
    """Asks the nodes, uses `networks` as links, and probes with --prove. Returns the state, and nodes that failed."""
    async with open_workflow(args, out, show_waiting=True) as workflow:
        await workflow.nodes.discover()
        if networks is not None:
            await _use(workflow, networks, out)
        if args.prove:
            await workflow.nodes.probe()
        return workflow.state, workflow.unreached_nodes


def _conclude(findings: tuple[Finding, ...], failed: Mapping[str, CorotuiError], out: Output) -> int:
    """Says why nodes did not answer. Returns the exit code."""
    for error in failed.values():
        out.important(str(error))
    found = exit_codes.FAILED if worst_severity(findings) is Severity.ERROR else exit_codes.DONE
    return _exit_code(failed.values()) or found


async def network(args: argparse.Namespace, out: Output) -> int:
    """Asks the nodes and prints the links with their reasons. Returns the exit code."""
    state, failed = await _examine(args, out, _networks(args.use))
    findings = state.findings_of(Step.NETWORK)
    chosen = state.chosen_links or [link.network for link in state.conf_links.values()]
    out.document(
        {
            "used": [str(link.network) for link in state.selected_links.values()],
            "chosen": [str(network) for network in chosen],
            "names": {
                node: {name: [str(ip) for ip in answers] for name, answers in facts.resolves.items()}
                for node, facts in state.facts.items()
            },
            "findings": findings,
            "links": state.links,
            "probe": state.probe,
            "failed": failed,
        }
    )
    page = render_network(replace(state, findings_by_step={}), out.context())
    out.lines([row.line.plain.rstrip() for row in page])
    out.findings([finding for finding in findings if finding.severity is not Severity.OK], title="")
    return _conclude(findings, failed, out)


async def _use(workflow: Workflow, networks: list[IpNetwork], out: Output) -> None:
    """Chooses links, and writes them into corosync.conf if there is one. Without `networks`: the recommended links."""
    before = workflow.state.conf
    if before is not None and not networks:
        networks = [link.network for link in workflow.state.links if link.recommended]
    workflow.edit.choose_links(networks)
    await workflow.evaluated()
    if before is None:
        return
    conf = workflow.edit.propose_conf()
    workflow.edit.save_conf(conf, [before])
    await workflow.evaluated()
    for change in diff_documents(parse(before), parse(conf)).changes:
        out.info(f"corosync.conf: {change.sentence}")
    if conf != before:
        out.info(f"Roll it out: {command('corotui', 'apply', workflow.state.directory)}")


def _networks(texts: list[str] | None) -> list[IpNetwork] | None:
    """The networks of `--use`: an empty list for `recommended`, None without the option. Raises UsageError."""
    if texts == ["recommended"]:
        return []
    try:
        return [ip_network(text, strict=False) for text in texts] if texts else None
    except ValueError as error:
        raise UsageError(f"{error}", next_step="Write a network as 10.0.0.0/24.") from error
