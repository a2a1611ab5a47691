"""A real workflow whose nodes are doubles."""

from __future__ import annotations

from collections.abc import Mapping

from corotui.directory import Directory
from corotui.rollout.model import Outcome
from corotui.ssh.prompts import NonInteractive
from corotui.ssh.shell import Shell
from corotui.workflow import headless
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.states import facts


def opened(directory: Directory, shells: Mapping[str, Shell] | None = None, **doubles: object) -> Workflow:
    """A loaded workflow with healthy nodes behind `shells`, else behind shells that answer nothing. See `use`."""
    use(**{"connect": FakeConnections(shells), "gather_facts": gatherer(facts), **doubles})
    workflow = Workflow(directory, prompter=NonInteractive())
    workflow.load()
    return workflow


async def rolled_out(workflow: Workflow) -> Outcome:
    """All steps as `corotui apply` does them."""
    return await headless.run(workflow, await headless.preview(workflow))
