"""`corotui fencing add` and `corotui fencing remove`."""

import argparse
from functools import partial

from corotui.changes.fence_devices.advice import SBD_ADVICE, refuse_agent
from corotui.changes.fence_devices.form import FormProblemKind, form_error
from corotui.changes.fence_devices.model import FencingPlan
from corotui.changes.fence_devices.requests import (
    AddDevicesRequest,
    FencingRequest,
    InstallAgentRequest,
    RemoveDevicesRequest,
    full_agent_name,
)
from corotui.cli import exit_codes
from corotui.cli.fence_form import FormPrompter, parameter_lines, parse_key, parse_values, read_secrets
from corotui.cli.gate import PROCEED, Change, Gate, run_command
from corotui.cli.output import Output, has_terminal
from corotui.cli.plan_output import print_text
from corotui.cli.session import open_workflow, take_directory
from corotui.cluster.short_names import full_name
from corotui.cluster.suggestions import Target
from corotui.engine.outcome import Outcome
from corotui.engine.status import RolloutStatus
from corotui.errors import UsageError
from corotui.workflow.workflow import Workflow


async def add_devices(args: argparse.Namespace, out: Output) -> int:
    if args.password is not None:
        raise UsageError(
            "corotui takes no password as an argument. Other users can read arguments, and the shell saves them.",
            next_step="Use --prompt password or --password-file FILE, and clear your shell's history.",
        )
    words = take_directory(args, args.words)
    out.target = Target(str(args.directory))
    if not words:
        return await _list_agents(args, out)
    agent, *parameters = words
    values = parse_values(words if "=" in agent else parameters)
    if "=" in agent:
        raise UsageError(
            "The agent must come before its parameters.", next_step="Run `corotui fencing add` to list agents."
        )
    agent = full_agent_name(agent)
    if args.prompt and (out.json or not has_terminal()):
        raise UsageError("--prompt needs a terminal, and does not work with --json.", next_step="Use --password-file.")
    request = AddDevicesRequest(agent, values, read_secrets(args.password_file), args.name, args.survivor)
    return await run_command(args, out, partial(_add, args, out, request))


async def remove_devices(args: argparse.Namespace, out: Output) -> int:
    devices = take_directory(args, args.words)
    out.target = Target(str(args.directory))
    if not devices:
        raise UsageError("No device was named.", next_step="Run `corotui fencing status`.")
    request = RemoveDevicesRequest(devices, args.disable_fencing)

    async def work(gate: Gate) -> Outcome:
        await _connect(gate.workflow)
        return await gate.run(partial(_prepare, gate.workflow, out, request))

    return await run_command(args, out, work)


async def _connect(workflow: Workflow) -> None:
    workflow.require_nodes()
    await workflow.nodes.connect()


async def _list_agents(args: argparse.Namespace, out: Output) -> int:
    async with open_workflow(args, out, show_waiting=True, evaluate=False) as workflow:
        await _connect(workflow)
        choices = await workflow.fence_devices.agents()
    out.document({"event": "agents", "proposed": dict(choices.proposed), "installed": list(choices.installed)})
    proposed = [f"  {agent:18} {purpose}" for agent, purpose in choices.proposed.items()]
    out.lines(
        ["Agents for this platform:", *proposed],
        [f"Installed on all nodes: {', '.join(choices.installed) or 'none'}"],
        SBD_ADVICE.lines,
    )
    out.info("Run `corotui fencing add AGENT`. It installs any agent of the distribution.")
    return exit_codes.DONE


async def _add(args: argparse.Namespace, out: Output, request: AddDevicesRequest, gate: Gate) -> Outcome:
    workflow = gate.workflow
    await _connect(workflow)
    request = request.with_full_names(workflow.state.cluster.name_of)
    installation = InstallAgentRequest(request.agent)
    plan = await workflow.fence_devices.plan(installation)
    if not plan.is_empty:
        outcome = await gate.run(partial(_prepare, workflow, out, installation))
        if outcome.status is RolloutStatus.INTERRUPTED or gate.interrupted:
            return outcome
        out.info(outcome.what)
        gate.close()  # Ctrl+C at a prompt ends the command
    if args.parameters:
        form = await workflow.fence_devices.form(request.agent, request.name)
        out.document(
            {"event": "parameters", "agent": request.agent, "fields": [item.to_json() for item in form.fields]}
        )
        out.lines(list(parameter_lines(form)))
        return Outcome(RolloutStatus.NOTHING, "No device was changed.")
    if has_terminal() and not out.json:
        request = await _prompt(workflow, args, out, request)
    return await gate.run(partial(_prepare, workflow, out, request))


async def _prompt(
    workflow: Workflow, args: argparse.Namespace, out: Output, request: AddDevicesRequest
) -> AddDevicesRequest:
    """Return the request with what the operator has entered. Errors in the arguments are reported first."""
    form = await workflow.fence_devices.form(request.agent, request.name)
    if refuse_agent(form.metadata):
        return request

    def name_of(word: str) -> str:
        return full_name(workflow.state.cluster.name_of(word), form.nodes)

    request = request.with_full_names(name_of)
    keys = [parse_key(name).with_full_name(name_of) for name in args.prompt]
    problems = [*form.problems(request), *filter(None, map(form.check_secret, keys))]
    if errors := [problem for problem in problems if problem.kind is not FormProblemKind.MISSING]:
        raise form_error(*errors)
    prompter = FormPrompter(out, form, request)
    await prompter.fill(keys, offers_more=not form.current and not request.values)
    return prompter.request


async def _prepare(workflow: Workflow, out: Output, request: FencingRequest) -> Change[FencingPlan]:
    """Plan a change, and print the plan."""
    plan = await workflow.fence_devices.plan(request)
    out.document({"event": "plan", **plan.to_json()})
    print_text(out, plan.text)
    return Change(plan, workflow.fence_devices.execute, "" if plan.is_empty else PROCEED)
