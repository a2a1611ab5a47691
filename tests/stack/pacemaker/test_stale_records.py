"""Records that stay pending although their operation has ended, as Pacemaker 2.0.5 leaves them."""

import pytest

from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.status_xml import parse_status
from tests.support.cibs import cib, element, primitive

STATUS = """<pacemaker-result><summary><current_dc present="true"/></summary>
<nodes><node name="node1" online="true"/></nodes>
<resources><resource id="db" role="{role}" active="true"><node name="node1"/></resource></resources>
<node_history><node name="node1"><resource_history id="db"><operation_history task="{task}" rc="193" call="-1"/>
</resource_history></node></node_history></pacemaker-result>"""


def record(task: str, at: int, transition: int, status: int = 0, interval: int = 0) -> str:
    key = f"4:{transition}:0:controller"
    return element(
        "lrm_rsc_op", operation=task, last_rc_change=at, op_status=status, interval=interval, transition_key=key
    )


def with_records(*records: str) -> CibCopy:
    history = f'<lrm_resource id="db">{"".join(records)}</lrm_resource></node_state>'
    return CibCopy(cib(primitive("db"), nodes=1).replace("</node_state>", history).encode())


@pytest.mark.parametrize(
    ("completed", "is_pending"),
    [
        pytest.param(record("stop", 103, 8), False, id="later stop"),
        pytest.param(record("stop", 100, 8), False, id="stop in the same second"),
        pytest.param(record("start", 110, 9), False, id="restart"),
        pytest.param(record("monitor", 100, 7, interval=7000), False, id="own result"),
        pytest.param(record("start", 100, 7), True, id="preceding start"),
        pytest.param(record("start", 500, 6), True, id="clock was set back"),
        pytest.param(record("monitor", 103, 8, interval=9000), True, id="other monitor"),
        pytest.param(record("stop", 103, 1).replace("controller", "other"), False, id="later DC"),
        pytest.param(record("start", 90, 50).replace("controller", "other"), True, id="earlier DC"),
    ],
)
def test_monitor_is_pending_until_a_later_operation_completes(completed: str, is_pending: bool) -> None:
    copy = with_records(record("monitor", 100, 7, status=-1, interval=7000), completed)
    assert copy.history.has_pending_operations == is_pending


@pytest.mark.parametrize(("role", "task"), [("Migrating", "migrate_to"), ("Started", "probe")])
@pytest.mark.parametrize(("transition", "is_busy"), [(6, True), (8, False)])
def test_stale_record_is_no_transition(role: str, task: str, transition: int, is_busy: bool) -> None:
    pending = record(task.replace("probe", "monitor"), 100, 7, status=-1)
    state = parse_status(
        STATUS.format(role=role, task=task), 0, with_records(pending, record("start", 100, transition))
    )
    assert state.in_transition == is_busy
