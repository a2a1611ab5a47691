"""`corotui recover`: finishes, rolls back or closes an interrupted change."""

import argparse
from functools import partial

from corotui.changes.config.execute.forget import ForgetPlan
from corotui.changes.quorum_device.plan import QdevicePlan
from corotui.changes.quorum_device.request import DeviceRequest
from corotui.cli.commands.qdevice import prepare_device
from corotui.cli.gate import PROCEED, Change, Gate, run_command
from corotui.cli.output import Output
from corotui.cli.plan_output import print_text
from corotui.engine.approve.plan_text import describe_plan
from corotui.engine.approve.recovery_plan import RecoveryAction, RecoveryPlan
from corotui.engine.outcome import Outcome
from corotui.workflow.workflow import Workflow


async def recover(args: argparse.Namespace, out: Output) -> int:
    """Recover the interrupted rollout. If the rollout was part of a quorum device change, recover that change too."""

    async def work(gate: Gate) -> Outcome:
        workflow = gate.workflow
        await workflow.nodes.connect()
        if not args.dry_run:
            await workflow.recovery.catch_up()
        if args.forget:
            return await gate.run(partial(_prepare_forget, workflow, args, out))
        if await workflow.recovery.needs_all_nodes():
            workflow.require_reachable()
        device = workflow.recovery.device_request(undo=args.undo)
        if device is None or workflow.state.interrupted:
            outcome = await gate.run(partial(_prepare_recovery, workflow, args, out))
            if device is None or workflow.state.error:
                return outcome
        return await gate.run(partial(_prepare_device, workflow, args, out, device))

    return await run_command(args, out, work)


async def _prepare_recovery(workflow: Workflow, args: argparse.Namespace, out: Output) -> Change[RecoveryPlan]:
    recovery = workflow.recovery
    plan = await recovery.plan(undo=args.undo)
    if args.dry_run:
        out.document({"event": "plan", **plan.to_json()})
    if plan.action is RecoveryAction.NONE:
        if args.dry_run:
            out.data("Nothing to recover.")
        return Change(plan, recovery.execute, "")
    print_text(out, describe_plan(plan, plan.summary, plan.warnings))
    return Change(plan, recovery.execute, PROCEED, plan.inherited)


async def _prepare_device(
    workflow: Workflow, args: argparse.Namespace, out: Output, request: DeviceRequest
) -> Change[QdevicePlan]:
    return await prepare_device(workflow, out, request, show=args.dry_run or not out.json)


async def _prepare_forget(workflow: Workflow, args: argparse.Namespace, out: Output) -> Change[ForgetPlan]:
    plan = await workflow.recovery.plan_forget()
    execute = partial(workflow.recovery.forget, why=args.why)
    if not plan.title:
        return Change(plan, execute, "")
    show = out.info if args.yes else out.important  # --quiet must not hide what the prompt is about
    show(f"{plan.title} was interrupted. Closing it leaves the nodes in this state:")
    for sentence in plan.sentences:
        show(f"  {sentence}")
    return Change(plan, execute, "Close the change and leave the nodes as they are?")
