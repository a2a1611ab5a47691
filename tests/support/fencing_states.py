"""States of the console's Fencing step."""

from dataclasses import replace
from itertools import permutations

from corotui.cluster.finding import Severity
from corotui.diagnosis.review.model import LastTest, TrialStatus
from corotui.stack.pacemaker.cib import Cib, FenceDevice
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.power.matrix import PowerCell, PowerMatrix, PowerProblem, PowerReason, PowerState
from corotui.workflow.setup.step_status import step_statuses
from corotui.workflow.state import PowerCheck, Step, WorkflowState
from tests.support import overviews, reviews
from tests.support.states import NAMES, NOW

DEVICES = tuple(FenceDevice(f"fence-bmc-{node}", "fence_bmc", (node,)) for node in NAMES)
CIB = Cib(version=(0, 7, 3), devices=DEVICES, node_names=dict(enumerate(NAMES, 1)))


def with_status(state: WorkflowState) -> WorkflowState:
    """Return the state with the status of each step derived from it."""
    return replace(state, steps=step_statuses(state))


def unchecked(cib: Cib = CIB) -> WorkflowState:
    """Return the Fencing step of a running cluster whose devices have not been queried."""
    resources = [Resource(device.name, "stonith:fence_bmc", (NAMES[n - 1],)) for n, device in enumerate(cib.devices)]
    return with_status(replace(overviews.with_services(*resources, cib=cib), step=Step.FENCING))


def without_devices() -> WorkflowState:
    return unchecked(replace(CIB, devices=()))


def matrix() -> PowerMatrix:
    """Return a matrix that passes."""
    cells = [
        PowerCell(node, target, f"fence-bmc-{target}", "fence_bmc", PowerState.ON, address=f"10.0.1.{target[-1]}")
        for node, target in permutations(NAMES, 2)
    ]
    return PowerMatrix(NAMES, NAMES, tuple(cells), cib_version=CIB.version)


def untestable() -> PowerMatrix:
    """Return a matrix that passes, although no device has reported a power state."""
    return replace(matrix(), cells=tuple(replace(cell, state=PowerState.NOT_TESTABLE) for cell in matrix().cells))


def unreachable() -> PowerMatrix:
    """Return a matrix in which node1 cannot reach the BMC of node2."""
    first, *others = matrix().cells
    cell = replace(first, state=PowerState.FAILED, reason=PowerReason.UNREACHABLE, message="No route to host")
    problem = PowerProblem(PowerReason.UNREACHABLE, Severity.ERROR, ("node2",), (cell.device,), (cell,), ("node3",))
    return replace(matrix(), cells=(cell, *others), problems=(problem,))


def checked(
    result: PowerMatrix | None = None, cib: Cib = CIB, status: TrialStatus = TrialStatus.PASSED
) -> WorkflowState:
    """Return the step after a query of the devices. `status` is that of each node's last failover test."""
    review = reviews.review(reviews.cluster())
    test = LastTest(status, None if status is TrialStatus.NEVER else NOW - 600)
    review = replace(review, outcomes=tuple(replace(outcome, last_test=test) for outcome in review.outcomes))
    return with_status(replace(unchecked(cib), power=PowerCheck(result or matrix(), NOW - 30, NAMES), review=review))


def outdated() -> WorkflowState:
    return checked(cib=replace(CIB, version=(0, 8, 0)))


def interrupted() -> WorkflowState:
    return with_status(replace(unchecked(), interrupted="Fencing set-up with fence_bmc"))
