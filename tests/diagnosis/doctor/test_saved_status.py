"""Saved output of crm_mon, `pcs status` and `crm status` in the model of Pacemaker."""

import pytest

from corotui.diagnosis.doctor.saved.status.reader import read_status
from corotui.diagnosis.doctor.saved.text_parts import check_parts
from corotui.logs.pasted.parts import split_parts

HEAD = "Current DC: a (version 2.1.7) - partition with quorum\nOnline: [ a b ]\n"


def findings(text: str) -> list:
    return check_parts(split_parts("text", text.encode())[0]).pacemaker


@pytest.mark.parametrize(
    ("line", "task", "reason"),
    [
        (
            "* my_db_start_0 on b 'error' (1): call=3, exitreason='it's (very) gone',\n last-rc-change='x'",
            "start",
            "it's (very) gone",
        ),
        (
            "my_db_monitor_0 on b 'not installed' (5): call=3, status=complete, exit-reason='none',",
            "probe",
            "not installed",
        ),
        ("* my_db_stop_0 on b 'unknown error' (1): call=3,\n status=Timed Out, exitreason='',", "stop", "timed out"),
        ("my_db:1_promote_0 (node=b, call=3, rc=6, status=complete): not configured", "promote", "not configured"),
        ("* my_db 10s-interval monitor on b returned 'error' (gone) at Mon May 4 after 2s", "monitor", "gone"),
        ("* my_db start on b could not be executed (Timed Out: too slow) at Mon May 4", "start", "too slow"),
    ],
)
def test_failed_action_of_each_release_is_read(line: str, task: str, reason: str) -> None:
    (part,) = split_parts("text", f"Failed Actions:\n{line}".encode())[0]
    status = read_status(part)
    assert status is not None
    (failure,) = status.state.failures
    assert (failure.resource, failure.node, failure.task) == ("my_db", "b", task)
    assert failure.reason == reason


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (" Master/Slave Set: ms [db]\n     Masters: [ a ]\n     Slaves: [ b ]\n ip (ocf::x:ip): Started a", []),
        ("Master/Slave Set: ms [db]\nMasters: [ a ]\nSlaves: [ b ]\nClone Set: c [p]\nStarted: [ a b ]", []),
        ("* Clone Set: c [db] (promotable):\n  * db (ocf:x:db): Promoted a\n  * db (ocf:x:db): Unpromoted b", []),
        ("* Clone Set: c [db]:\n  * Stopped (disabled): [ a b ]", []),
        ("* Resource Group: g:\n  * x (ocf:x:y): Stopped (disabled)\n  * y (ocf:x:y): Stopped", []),
        ("* x (ocf:x:y): Started a (Monitoring)", []),
        ("* x (ocf:x:y): Started [ a b ]", ["resource-twice"]),
        ("* x (ocf:x:y): Started a (unmanaged)", ["resource-unmanaged"]),
        ("* x (ocf:x:y): Stopped\n* y (ocf:x:y): Stopped", ["resource-stopped"]),
        ("* x (ocf:x:y): Started a\n* x_monitor_1000 on a 'not running' (7): call=1", ["resource-failed-once"]),
        (
            "Node Attributes:\n* Node a:\n + pingd : 100\n* Node b:\n + pingd : 0 : Connectivity is lost",
            ["node-unhealthy"],
        ),
        ("Node Attributes:\n* Node: b (2):\n * hana_x_roles : 1:N:master1::worker:", ["resource-standby-unfit"]),
    ],
)
def test_checks_of_a_running_cluster_apply(text: str, expected: list[str]) -> None:
    assert [finding.code for finding in findings(HEAD + text)] == expected


def test_xml_gives_the_same_finding_as_the_text() -> None:
    xml = """<pacemaker-result><summary><current_dc present="true" name="a" with_quorum="true"/></summary>
        <nodes><node name="a" online="true"/></nodes>
        <resources><resource id="x" resource_agent="ocf:x:y" role="Stopped" managed="true"/></resources>
        <failures><failure op_key="x_start_0" task="start" node="a" exitstatus="error" exitreason="gone"/></failures>
        </pacemaker-result>"""
    text = HEAD.replace("a b", "a") + "* x (ocf:x:y): Stopped\n* x start on a returned 'error' (gone) at noon"
    assert findings(xml) == findings(text) != []


def test_fencing_of_an_online_node_is_never_to_be_confirmed() -> None:
    first = findings(HEAD + "Node c: UNCLEAN (online)")[0]
    assert (first.code, first.remedies) == ("node-unclean", ())


def test_deeply_indented_groups_are_not_nested() -> None:
    assert findings(HEAD + "".join(f"{' ' * depth}Resource Group: g\n" for depth in range(1200))) == []


def test_hidden_instance_has_its_reason_although_a_terminal_has_cut_it() -> None:
    clone = "Master/Slave Set: x-clone [x]\n Masters: [ a ]\n"
    failure = "* x_start_0 on b 'unknown error' (1): call=23, status=complete, exitreason='remove /v\nar/lock',\n"
    first = findings(f"{HEAD}{clone}{failure} last-rc-change='x'")[0]
    assert (first.code, "/var/lock" in first.what) == ("resource-failed", True)
