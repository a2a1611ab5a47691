"""The causes of the scheduler's decisions, verified with Pacemaker's real tools."""

import asyncio
import bz2
import json
import re
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from corotui.diagnosis.incidents.advice import for_decision
from corotui.diagnosis.incidents.analysis import analyse_index
from corotui.diagnosis.incidents.live.verification import verify_in_files, verify_on_nodes
from corotui.logs.files.log_files import read_logs
from corotui.past.index import EventIndex
from corotui.stack.pacemaker.offline import local_shell
from corotui.stack.pacemaker.values import INFINITY
from tests.support.command_line import CommandLine
from tests.support.incident_logs import START
from tests.support.pacemaker_tools import EACH_RELEASE, for_release, path_with_tools, require_images

pytestmark = pytest.mark.root

NOW = int(START)
PREFERS_B = '<rsc_location id="home" rsc="wiki" node="b" score="100"/>'
BAN = '<rsc_location id="ban" rsc="wiki" node="a" score="-INFINITY"/>'
RULE = '<rsc_location id="rule" rsc="wiki"><rule id="r" score="-INFINITY">{}</rule></rsc_location>'
NEEDS_NET = RULE.format('<expression id="e" attribute="net" operation="eq" value="0"/>')
TIMED_BAN = RULE.format(
    '<expression id="e" attribute="#uname" operation="eq" value="b"/>'
    '<date_expression id="d" operation="lt" end="2026-09-21 14:13:19 Z"/>'
)
FAILED = {"fail-count-wiki#monitor_1000": 1, "last-failure-wiki#monitor_1000": NOW - 101}


def pairs(owner: str, values: dict[str, Any]) -> str:
    return "".join(
        f'<nvpair id="{owner}-{name.replace("#", ".")}" name="{name}" value="{value}"/>'
        for name, value in values.items()
    )


def node_state(number: int, name: str, attributes: dict[str, Any], task: str, code: int, expected: int) -> str:
    key = f"1:1:{expected}:{'0' * 36}"
    return f"""<node_state id="{number}" uname="{name}" in_ccm="true" crmd="online" join="member" expected="member">
<transient_attributes id="{number}"><instance_attributes id="s{name}">{pairs(name, attributes)}</instance_attributes>
</transient_attributes><lrm id="{number}"><lrm_resources>
<lrm_resource id="wiki" class="ocf" provider="pacemaker" type="Dummy">
<lrm_rsc_op id="wiki_last_0" operation_key="wiki_{task}_0" operation="{task}" call-id="1" rc-code="{code}" op-status="0"
 interval="0" transition-key="{key}" transition-magic="0:{code};{key}" last-rc-change="{NOW}"
 op-digest="f2317cad3d54cec5d7d7aa7d0bf35cf8"/></lrm_resource></lrm_resources></lrm></node_state>"""


def cib(constraints: str = "", *, probe: int | None = 7, **settings: dict[str, Any]) -> str:
    """Return an input in which wiki runs on a. `probe` is the result on b, or None if b is offline."""
    meta = {"resource-stickiness": 1, "migration-threshold": 1, "failure-timeout": 100}
    second = '<node_state id="2" uname="b" in_ccm="false" crmd="offline" join="down" expected="down"/>'
    if probe is not None:
        second = node_state(2, "b", settings.get("b", {}), "monitor", probe, 7)
    return f"""<cib validate-with="pacemaker-3.7" crm_feature_set="3.16.2" admin_epoch="0" epoch="1" num_updates="0"
 have-quorum="1" dc-uuid="1" execution-date="DATE"><configuration><crm_config>
<cluster_property_set id="o">{pairs("o", {"stonith-enabled": "false"})}</cluster_property_set></crm_config>
<nodes><node id="1" uname="a"/><node id="2" uname="b"/></nodes>
<resources><primitive id="wiki" class="ocf" provider="pacemaker" type="Dummy">
<meta_attributes id="m">{pairs("m", meta)}</meta_attributes>
<instance_attributes id="p">{pairs("p", settings.get("parameters", {}))}</instance_attributes></primitive></resources>
<constraints>{constraints}</constraints></configuration>
<status>{node_state(1, "a", settings.get("a", {}), "start", 0, 0)}{second}</status></cib>"""


CASES = {
    "ban and harmless attribute": (cib(), cib(BAN, a={"load": 3}), [("configuration", "ban")]),
    "attribute": (cib(NEEDS_NET, a={"net": 1}), cib(NEEDS_NET, a={"net": 0, "load": 3}), [("attribute", "net")]),
    "two sufficient causes": (cib(), cib(BAN + PREFERS_B), [("configuration", "ban"), ("configuration", "home")]),
    "failback": (cib(PREFERS_B, probe=None), cib(PREFERS_B), [("node-joined", "")]),
    "active twice": (cib(), cib(probe=0), [("found-active", "wiki")]),
    "parameter": (cib(), cib(parameters={"code": "hunter2x"}), [("configuration", "wiki")]),
    "expired rule": (cib(PREFERS_B + TIMED_BAN), None, [("rule-expired", "rule")]),
    "expired failure": (cib(PREFERS_B, b=FAILED), None, [("failure-expired", "wiki")]),
}


def write_report(folder: Path, old: str, new: str | None, *, date: int = NOW, count: int = 1) -> None:
    """Write `count` earlier transitions and a move. Without `new`, the scheduler has used the old input again."""
    rows = []
    for number in range(count):
        second = number - count - 59
        path = folder / f"pe-input-{number}.bz2"
        path.touch()
        rows.append((second, "a", f"Calculated transition {number}, saving inputs in {path}"))
    path.write_bytes(bz2.compress(old.replace("DATE", str(NOW - 60)).encode()))
    if new is not None:
        path = folder / "pe-warn-0.bz2"
        path.write_bytes(bz2.compress(new.replace("DATE", str(date)).encode()))
    rows += [
        (0, "a", "Actions: Move wiki ( a -> b )"),
        (0, "a", f"Calculated transition {count}, saving inputs in {path}"),
        (1, "a", "Result of stop operation for wiki on a: ok"),
        (2, "b", "Result of start operation for wiki on b: ok"),
    ]
    lines = (f"{datetime.fromtimestamp(NOW + at, UTC).isoformat()} {node} crmd[1]: {text}\n" for at, node, text in rows)
    (folder / "journal.log").write_text("".join(lines))


@pytest.fixture(autouse=True)
def tools(monkeypatch: pytest.MonkeyPatch) -> None:
    require_images()
    monkeypatch.setenv("PATH", path_with_tools("3.0"))


def decision(run: CommandLine, folder: Path) -> dict[str, Any]:
    output = run("why", "--from", str(folder), "--json").out
    assert "hunter2x" not in output
    return json.loads(output)["incidents"][0]["decisions"][0]


@pytest.mark.parametrize("version", EACH_RELEASE)
@pytest.mark.parametrize("case", CASES)
def test_cause_is_the_difference_without_which_the_action_disappears(
    run: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, case: str, version: str
) -> None:
    monkeypatch.setenv("PATH", path_with_tools(version))
    old, new, causes = CASES[case]
    write_report(tmp_path, for_release(version, old), new and for_release(version, new))
    found = decision(run, tmp_path)
    assert (found["replay"], [(cause["kind"], cause["subject"]) for cause in found["causes"]]) == ("verified", causes)


def test_stop_on_a_node_that_joined_without_quorum_is_due_to_quorum(run: CommandLine, tmp_path: Path) -> None:
    new = cib(probe=None).replace('have-quorum="1"', 'have-quorum="0"')
    write_report(tmp_path, new.replace('crmd="online"', 'crmd="offline"').replace('in_ccm="true"', 'in_ccm="0"'), new)
    log = tmp_path / "journal.log"
    log.write_text(log.read_text().replace("Move wiki ( a -> b )", "Stop wiki ( a ) due to no quorum"))
    assert [(cause["kind"], cause["detail"]) for cause in decision(run, tmp_path)["causes"]] == [("quorum", "lost")]


@pytest.mark.parametrize("is_deleted", [True, False])
def test_outage_ends_if_the_saved_input_lacks_the_resource(run: CommandLine, tmp_path: Path, is_deleted: bool) -> None:
    deleted = re.sub("<resources>.*</resources>", "<resources/>", cib(), flags=re.DOTALL)
    write_report(tmp_path, cib(probe=None), deleted if is_deleted else cib(BAN, probe=None))
    log = tmp_path / "journal.log"
    lines = log.read_text().replace("Move wiki ( a -> b )", "Stop wiki ( a ) due to node availability").splitlines()
    log.write_text("\n".join(lines[:-1]))
    (downtime,) = json.loads(run("why", "--from", str(tmp_path), "--json").out)["incidents"][0]["downtimes"]
    assert (downtime["ending"] == "removed") == is_deleted


def test_failback_has_its_scores_and_advice(tmp_path: Path) -> None:
    write_report(tmp_path, *CASES["failback"][:2])
    index = EventIndex(read_logs([str(tmp_path)]))
    [incident] = verify_in_files([str(tmp_path)], index, analyse_index(index, None).incidents)
    assert (incident.decisions[0].scores, incident.decisions[0].stickiness) == ({"a": 1, "b": 100}, 1)
    assert [measure.kind for measure in incident.prevention] == ["raise-stickiness"]


@pytest.mark.parametrize(
    ("constraints", "advice"),
    [
        (PREFERS_B.replace("100", "INFINITY"), [("raise-stickiness", "INFINITY")]),
        (PREFERS_B, [("raise-stickiness", "100")]),
    ],
)
def test_advice_against_a_failback_has_the_score_to_overcome(
    tmp_path: Path, constraints: str, advice: list[tuple[str, str]]
) -> None:
    write_report(tmp_path, cib(constraints, probe=None), cib(constraints))
    index = EventIndex(read_logs([str(tmp_path)]))
    [incident] = verify_in_files([str(tmp_path)], index, analyse_index(index, None).incidents)
    assert [(measure.kind, measure.detail) for measure in incident.prevention] == advice
    [verified] = incident.decisions
    assert not list(for_decision(replace(verified, scores={"a": -INFINITY, "b": 100}))), "no stickiness lifts a ban"


@pytest.mark.parametrize(
    ("old", "new", "date", "result"),
    [
        (cib(), cib(BAN), NOW + 3600, "input-missing"),
        ("damaged", cib(BAN), NOW, "input-unreadable"),
        (cib(), cib(), NOW, "different"),
        (cib(), cib("<invalid/>"), NOW, "failed"),
        (cib(BAN), cib(BAN, a={"load": 3}), NOW, "unexplained"),
    ],
    ids=["overwritten", "damaged", "no action", "rejected", "unrelated difference"],
)
def test_unverified_decision_has_no_cause(
    run: CommandLine, tmp_path: Path, old: str, new: str, date: int, result: str
) -> None:
    write_report(tmp_path, old, new, date=date)
    found = decision(run, tmp_path)
    assert (found["replay"], found["causes"]) == (result, [])


def test_two_of_4000_inputs_on_a_node_are_read(tmp_path: Path) -> None:
    write_report(tmp_path, cib(), cib(BAN), count=4000)
    index = EventIndex(read_logs([str(tmp_path / "journal.log")]))
    shell = Mock(wraps=local_shell())
    [incident] = asyncio.run(verify_on_nodes(Mock(shell=lambda _: shell), index, analyse_index(index, None).incidents))
    assert incident.decisions[0].replay == "verified"
    reads = [call.args[0] for call in shell.run.call_args_list if str(tmp_path) in call.args[0]]
    assert [Path(line).name for line in reads] == ["pe-warn-0.bz2", "pe-input-3999.bz2"]


def write_series(folder: Path, *inputs: str) -> None:
    """Write successive inputs. The log has only the transition of the last one."""
    write_report(folder, inputs[0], inputs[-1])
    for number, text in enumerate(inputs):
        date = NOW - 86400 * (len(inputs) - 1 - number)
        (folder / f"pe-input-{number}.bz2").write_bytes(bz2.compress(text.replace("DATE", str(date)).encode()))
    log = folder / "journal.log"
    log.write_text(log.read_text().partition("\n")[2].replace("pe-warn-0", f"pe-input-{number}"))


@pytest.mark.parametrize(("epoch", "causes"), [(2, ["ban"]), (40, [])])
def test_input_from_before_the_log_is_used_if_it_is_the_previous_one(run, tmp_path: Path, epoch, causes) -> None:
    write_series(tmp_path, cib(), cib(BAN).replace(' epoch="1"', f' epoch="{epoch}"'))
    assert [cause["subject"] for cause in decision(run, tmp_path)["causes"]] == causes


def test_change_during_maintenance_precedes_the_end_of_maintenance(run: CommandLine, tmp_path: Path) -> None:
    paused = {"a": {"maintenance": "true"}}
    write_series(tmp_path, cib(), cib(**paused), cib(BAN, **paused), cib(BAN))
    assert [cause["subject"] for cause in decision(run, tmp_path)["causes"]] == ["ban", "maintenance"]


@pytest.mark.parametrize(
    ("constraint", "attributes", "kinds"),
    [
        ("", {}, []),
        (BAN.replace('"a"', '"b"'), {}, ["constraint"]),
        ("", {"fail-count-wiki#start_0": 1}, ["fail-count"]),
    ],
)
def test_obstacle_is_what_keeps_a_resource_from_moving(run, tmp_path: Path, constraint, attributes, kinds) -> None:
    write_report(tmp_path, cib(constraint, b=attributes), cib(constraint, a={"standby": "on"}, b=attributes))
    assert [obstacle["kind"] for obstacle in decision(run, tmp_path)["obstacles"]] == kinds
