"""Fixtures with three fake machines and a cluster directory, shared with the rollout tests."""

import pytest

from corotui.directory.directory import Directory
from corotui.workflow.workflow import Workflow
from tests.support.command_line import run
from tests.support.open_workflow import opened, rolled_out
from tests.support.rollout.fixtures import directory, machines
from tests.support.rollout.machines import Machine

__all__ = ["directory", "machines", "run"]


@pytest.fixture
def workflow(directory: Directory, machines: dict[str, Machine]) -> Workflow:
    """Return a workflow on machines that are not running corosync yet."""
    return opened(directory, machines)


@pytest.fixture
async def ring(workflow: Workflow) -> Workflow:
    """Return the workflow after its first rollout."""
    assert (await rolled_out(workflow)).healthy
    return workflow
