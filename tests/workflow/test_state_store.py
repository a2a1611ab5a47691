"""Typed updates of the workflow state, and how an operation reports a failure."""

import ast
import inspect

import pytest

from corotui.cluster.events import Connection
from corotui.errors import CorotuiError, NodeUnreachableError, RefusedError, WorkError, known_errors
from corotui.workflow.state import NodeChanges, NodeStatus, StateChanges, WorkflowState
from corotui.workflow.workflow import Workflow


def annotations_of(cls: type) -> dict[str, str]:
    """Return each field's annotation as source text, because the types are only imported for mypy."""
    [definition] = ast.parse(inspect.getsource(cls)).body
    fields = [node for node in definition.body if isinstance(node, ast.AnnAssign)]
    return {field.target.id: ast.unparse(field.annotation) for field in fields}


@pytest.mark.parametrize(
    ("changes", "target", "fixed"),
    [(StateChanges, WorkflowState, {"steps"}), (NodeChanges, NodeStatus, {"name"})],
)
def test_state_update_types_have_the_same_fields_as_their_dataclasses(
    changes: type, target: type, fixed: set[str]
) -> None:
    expected = {name: annotation for name, annotation in annotations_of(target).items() if name not in fixed}
    assert expected
    assert annotations_of(changes) == expected


@pytest.mark.parametrize(
    "error", [WorkError("failed"), RefusedError("refused"), NodeUnreachableError("down", node="node1", stage="run")]
)
async def test_failed_operation_reraises_error_and_stores_its_message_in_state(
    workflow: Workflow, error: CorotuiError
) -> None:
    with pytest.raises(type(error)):
        async with workflow.busy("working"):
            raise error
    assert (workflow.state.busy, workflow.state.error) == ("", str(error))


async def test_require_reachable_reports_one_error_per_node(workflow: Workflow) -> None:
    workflow.require_reachable()
    workflow.update_node("node1", connection=Connection.LOST)
    workflow.update_node("node2", connection=Connection.LOST)
    with pytest.raises(ExceptionGroup) as raised:
        workflow.require_reachable([WorkError("failed", node="node2")])
    errors = [(type(error), error.node) for error in known_errors(raised.value)]
    assert errors == [(WorkError, "node2"), (NodeUnreachableError, "node1")]
