"""The `corotui facts`, `corotui check` and `corotui network` commands."""

import argparse
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from ipaddress import ip_network

from corotui.cli import exit_codes
from corotui.cli.output import Output
from corotui.cli.session import open_workflow
from corotui.cluster.commands import command
from corotui.cluster.finding import Finding, Severity, without_own_commands, worst_severity
from corotui.cluster.phrasing import format_count
from corotui.conf.document import parse
from corotui.conf.semantic_diff import diff_documents
from corotui.errors import CorotuiError, UsageError
from corotui.stack.facts.interface_stack import InterfaceStack, format_speed, stack_of
from corotui.stack.facts.model import Interface, IpNetwork, NodeFacts, describe_state, to_json
from corotui.views.findings import system_summary
from corotui.views.network import render_network
from corotui.views.prerequisites import render_checks
from corotui.workflow.setup.setup_errors import fixable_errors
from corotui.workflow.state import Step, WorkflowState
from corotui.workflow.workflow import Workflow


async def facts(args: argparse.Namespace, out: Output) -> int:
    """Query the nodes and print their facts. Return the exit code."""
    async with open_workflow(args, out, show_waiting=True) as workflow:
        names = [workflow.local.node(name).name for name in dict.fromkeys(args.node or workflow.state.node_names)]
        await workflow.nodes.discover(names, packages=False)
        errors = {name: error for name, error in workflow.unreachable_nodes.items() if name in names}
        nodes = {name: workflow.state.facts[name] for name in names if name not in errors}
    out.document({"nodes": {name: to_json(facts) for name, facts in nodes.items()} | errors})
    for name in names:
        lines = facts_lines(nodes[name]) if name in nodes else [str(errors[name])]
        out.lines([name, *(f"  {line}" for line in lines)])
    return _exit_code(errors.values())


def _exit_code(errors: Iterable[CorotuiError]) -> int:
    """Return the exit code for the nodes' errors: DONE if there are none, UNREACHABLE if any node is unreachable."""
    codes = {error.exit_code for error in errors}
    return exit_codes.UNREACHABLE if exit_codes.UNREACHABLE in codes else max(codes, default=exit_codes.DONE)


def facts_lines(facts: NodeFacts) -> list[str]:
    """Format a node's facts as one key and value per line, omitting empty values."""
    return [f"{key:11} {value}".rstrip() for key, value in _pairs(facts) if value]


def _pairs(facts: NodeFacts) -> Iterator[tuple[str, str]]:
    yield "system", ", ".join(filter(None, (system_summary(facts), facts.os.arch, facts.service_manager)))
    root = ""
    if not facts.root:
        root = ", not root"
    elif facts.uid != 0:
        root = ", root through sudo"
    yield "user", f"{facts.user}{root}"
    yield "name", f"{facts.hostname} = {', '.join(map(str, facts.own_name)) or 'unresolved'}"
    yield "pacemaker", "running" if facts.pacemaker_running else ""
    key = "interfaces"
    stack = stack_of(facts)
    for interface in facts.interfaces:
        if not interface.loopback:
            yield key, _interface(interface, stack)
            key = ""
    yield "route", facts.default_route
    activity = {True: "filtering", False: "open", None: "unknown"}
    yield "firewall", ", ".join(f"{firewall.tool} {activity[firewall.active]}" for firewall in facts.firewalls)
    if facts.clock is not None:
        state = {True: "synchronised", False: "not synchronised", None: ""}[facts.clock.synchronised]
        offset = f"{facts.clock.offset / 1000:+.3f} s ± {facts.clock.uncertainty / 1000:.3f} s"
        yield "clock", ", ".join(filter(None, (offset, state)))
    fullest = min((disk for disk in facts.disks if disk.total), key=lambda disk: disk.free, default=None)
    yield "lowest free", f"{fullest.path} {fullest.free >> 20} MiB" if fullest else ""
    if facts.cloud is not None:
        yield "cloud", " ".join((facts.cloud.provider, facts.cloud.instance_id, facts.cloud.instance_type))
    yield "unparsed", ", ".join(facts.not_understood)


def _interface(interface: Interface, stack: InterfaceStack) -> str:
    addresses = " ".join(f"{address.ip}/{address.prefix}" for address in interface.addresses if address.scope != "link")
    parts = [f"mtu {interface.mtu or '?'}", describe_state(interface.enabled, interface.carrier, interface.up)]
    speed = stack.speed(interface.name)
    parts += [format_speed(speed)] if speed else []
    parts += filter(None, (stack.describe(interface.name), interface.switch and f"switch {interface.switch}"))
    return f"{interface.name:8} {addresses or 'no address'}  {'  '.join(parts)}"


async def check(args: argparse.Namespace, out: Output) -> int:
    """Query the nodes, and print the table of prerequisites and all findings. Return the exit code."""
    state, failed = await _examine(args, out, tests_new_links=True)
    out.document({"findings": state.findings, "links": state.links, "probe": state.probe, "failed": failed})
    if state.facts:
        out.lines([row.line.plain.rstrip() for row in render_checks(state, out.context())])
    applied = (*fixable_errors(state), *state.packages_missing)
    causes = [finding for finding in state.findings if finding.cause is None]
    brief = [_without_commands(finding, is_applied=finding in applied) for finding in causes]
    out.findings(state.findings if out.verbose else brief, title="")
    out.refer_to_manual(state.findings)
    is_verified = state.probe is None or state.probe.ok
    is_harmless = worst_severity(state.findings).rank > Severity.WARNING.rank  # a higher severity has a lower rank
    if is_harmless and is_verified and not failed:
        nodes = format_count(len(state.nodes), "node")
        out.data(f"{out.mark('ok')} No problems found that would prevent {nodes} from forming a cluster.")
    if state.needs_setup and state.probe is None:
        out.data(f"{out.mark('warning')} The links were not tested.")
    blocked = [status.step.title() for status in state.steps if status.blockers and state.needs_setup]
    if blocked:
        out.data(f"{out.mark('error')} The setup stops at the {blocked[0]} step.")
    return _conclude(state.findings, failed, out) or (exit_codes.FAILED if blocked else exit_codes.DONE)


def _without_commands(finding: Finding, *, is_applied: bool) -> Finding:
    """Return a finding that says what runs its fix, instead of listing the commands."""
    manual = f"{'`corotui apply`' if is_applied else 'The key f in the console'} runs this fix. -v shows its commands."
    remedies = [replace(without_own_commands(remedy), manual=manual) for remedy in finding.chosen_remedies]
    return replace(finding, remedies=tuple(remedies) or finding.remedies)


async def _examine(
    args: argparse.Namespace, out: Output, networks: list[IpNetwork] | None = None, *, tests_new_links: bool = False
) -> tuple[WorkflowState, Mapping[str, CorotuiError]]:
    """Query the nodes, select `networks` as links, and test the links if --prove is set.

    Return the workflow state and the error of each unreachable node.
    """
    async with open_workflow(args, out, show_waiting=True) as workflow:
        await workflow.nodes.discover(packages=tests_new_links)
        if networks is not None:
            await _use(workflow, networks, out)
        if args.prove:
            await workflow.nodes.probe()
        elif tests_new_links and workflow.state.needs_setup:
            await workflow.nodes.probe_if_needed()
        return workflow.state, workflow.unreachable_nodes


def _conclude(findings: tuple[Finding, ...], failed: Mapping[str, CorotuiError], out: Output) -> int:
    """Print the errors of the nodes that failed, and return the exit code."""
    for error in failed.values():
        out.important(str(error))
    found = exit_codes.FAILED if worst_severity(findings) is Severity.ERROR else exit_codes.DONE
    return _exit_code(failed.values()) or found


async def network(args: argparse.Namespace, out: Output) -> int:
    """Query the nodes and print the candidate links with the reasons for their ranking. Return the exit code."""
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
    listed = [finding for finding in findings if finding.severity is not Severity.OK and not finding.cause]
    applied = fixable_errors(state)
    brief = [_without_commands(finding, is_applied=finding in applied) for finding in listed]
    out.findings(listed if out.verbose else brief, title="")
    return _conclude(findings, failed, out)


async def _use(workflow: Workflow, networks: list[IpNetwork], out: Output) -> None:
    """Select the cluster's links and save them to corosync.conf, if that file exists.

    If `networks` is empty, the recommended links are selected.
    """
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
        out.info(f"corosync.conf: {change.past_sentence}")
    if conf != before:
        out.info(f"To apply the change, run: {command('corotui', 'apply', workflow.state.directory)}")


def _networks(texts: list[str] | None) -> list[IpNetwork] | None:
    """Parse the networks given with `--use`.

    Return an empty list for `recommended`, and None if the option is absent. Raises UsageError if the value is invalid.
    """
    if texts == ["recommended"]:
        return []
    try:
        return [ip_network(text, strict=False) for text in texts] if texts else None
    except ValueError as error:
        raise UsageError(f"{error}", next_step="Use CIDR notation, for example 10.0.0.0/24.") from error
