"""Three machines and a cluster directory, as in the tests of a rollout."""

from __future__ import annotations

import pytest

from corotui.directory import Directory
from corotui.workflow.workflow import Workflow
from tests.support.command_line import run
from tests.support.open_workflow import opened, rolled_out
from tests.support.rollout.fixtures import directory, machines
from tests.support.rollout.machines import Machine

__all__ = ["directory", "machines", "run"]


@pytest.fixture
def workflow(directory: Directory, machines: dict[str, Machine]) -> Workflow:
    """A workflow on the machines, on which nothing runs yet."""
    return opened(directory, machines)


@pytest.fixture
async def ring(workflow: Workflow) -> Workflow:
    """The same after its first rollout."""
    assert (await rolled_out(workflow)).healthy
    return workflow
