"""A real workflow on fake nodes."""

from collections.abc import Mapping, Sequence

from corotui.changes.quorum_device.request import DeviceRequest
from corotui.cluster.finding import Finding
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.engine.approve.refusal import Override
from corotui.engine.outcome import Outcome
from corotui.ssh.prompts import NonInteractive
from corotui.ssh.shell import Shell
from corotui.workflow.changes.fix_plan import FixPlan
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import FakeConnections, gatherer, probe_without_tools, use
from tests.support.rollout.approved import with_flags
from tests.support.states import facts


def opened(directory: Directory, shells: Mapping[str, Shell] | None = None, **doubles: object) -> Workflow:
    """Return a loaded workflow with healthy nodes, on `shells` or on shells with empty output. See `use`."""
    use(
        **{"connect": FakeConnections(shells), "gather_facts": gatherer(facts), "probe": probe_without_tools, **doubles}
    )
    workflow = Workflow(directory, prompter=NonInteractive())
    workflow.load()
    return workflow


async def planned_setup(workflow: Workflow) -> FixPlan:
    """Return the plan of `corotui apply`."""
    await workflow.connect_all()
    return await workflow.fixes.plan_setup()


async def rolled_out(workflow: Workflow, *allow: Override) -> Outcome:
    """Do what `corotui apply --yes` does."""
    return await workflow.fixes.execute(with_flags(await planned_setup(workflow), allow), refresh=False)


async def applied(workflow: Workflow, *allow: Override) -> Outcome:
    """Plan and run the rollout of the directory's corosync.conf."""
    return await workflow.rollout.execute(with_flags(await workflow.rollout.plan(), allow))


async def restored(workflow: Workflow, generation: int | None = None) -> Outcome:
    plan = await workflow.rollout.plan_request(workflow.rollout.generation(generation))
    return await workflow.rollout.execute(with_flags(plan))


async def recovered(workflow: Workflow, *allow: Override, undo: bool = False) -> Outcome:
    plan = await workflow.recovery.plan(undo=undo)
    return await workflow.recovery.execute(with_flags(plan, {*allow, *plan.inherited.checks}))


async def fixed(workflow: Workflow, findings: Sequence[Finding]) -> Outcome:
    return await workflow.fixes.execute(with_flags(await workflow.fixes.plan(findings)))


async def installed_packages(workflow: Workflow) -> Outcome:
    return await workflow.fixes.execute(with_flags(await workflow.fixes.plan_install()))


async def changed_device(workflow: Workflow, host: Node | None = None) -> Outcome:
    """Add the quorum device on `host`, or remove the device."""
    return await workflow.qdevice.execute(with_flags(await workflow.qdevice.plan(DeviceRequest(host))))
