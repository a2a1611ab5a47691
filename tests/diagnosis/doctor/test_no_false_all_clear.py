"""`doctor --from` calls a cluster healthy only if the input would have shown a failure."""

import json
from collections import Counter
from pathlib import Path

import pytest

from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.from_files import FileDiagnosis, diagnose_files
from corotui.logs.limits import MAX_PARTS
from tests.support.archives import archive
from tests.support.cibs import Tools, cib, edited, monitored, primitive, with_result
from tests.support.command_line import CommandLine, run
from tests.support.damaged_status import FAULTS, violations
from tests.support.pacemaker_tools import RELEASES, path_with_tools, require_images, run_tool, with_release

__all__ = ["run"]


def status(dc: str = "ash", *, offline: str = "", ip: str = "Started ash", at: str = "10:00:05", more: str = "") -> str:
    online = " ".join(node for node in ("ash", "birch") if node != offline)
    return f"""Cluster Summary:
  * Current DC: {dc} (version 2.1.5-a3f44794f94) - partition with quorum
  * Last updated: Wed Mar 11 {at} 2026
  * 2 nodes configured
  * 3 resource instances configured

Node List:
  * Online: [ {online} ]
{f"  * OFFLINE: [ {offline} ]" if offline else ""}
Full List of Resources:
  * ip\t(ocf:heartbeat:IPaddr2):\t {ip}
  * Clone Set: db-clone [db] (promotable):
    * Promoted: [ {dc} ]
    * {"Stopped" if offline else "Unpromoted"}: [ {"birch" if dc == "ash" else "ash"} ]
{more}
"""


def quorum(local: int, *members: int) -> str:
    rows = "".join(f"{number} 1 node{number}{' (local)' * (number == local)}\n" for number in members)
    return f"Quorum information\nQuorate: Yes\n\nMembership information\nNodeid Votes Name\n{rows}"


async def diagnose(tmp_path: Path, *texts: str) -> FileDiagnosis:
    (tmp_path / "ticket.txt").write_text("\n".join(texts))
    return await diagnose_files([str(tmp_path / "ticket.txt")])


def errors(diagnosis: FileDiagnosis) -> dict[str, bool]:
    """Return whether each error is certain, by code."""
    return {finding.code: finding.certain for finding in diagnosis.findings if finding.severity is Severity.ERROR}


def codes(diagnosis: FileDiagnosis) -> list[str]:
    return [finding.code for finding in diagnosis.findings]


async def test_whole_status_proves_health(tmp_path: Path) -> None:
    diagnosis = await diagnose(tmp_path, status())
    assert (diagnosis.findings, diagnosis.limits.is_complete, diagnosis.limits.sentences) == ((), True, ())


@pytest.mark.parametrize(
    "text",
    [
        status().replace(" with quorum", ""),
        status().replace("  * 3 resource instances configured\n", ""),
        status().replace("  * ip\t(ocf:heartbeat:IPaddr2):\t Started ash\n", ""),
        status().replace("ash birch ]", "ash bi"),
        status(ip="Started"),
        status(ip="Sta"),
        "Printing ring status.\nLocal node ID 1\nRING ID 0\n id = 192.0.2.1\n status = ring 0 active with no faults\n",
        "Mar 11 11:15:44 ash pacemakerd[1405]:   notice: Caught 'Terminated' signal\n",
    ],
)
def test_input_that_could_hide_a_failure_gets_no_check_mark(tmp_path: Path, run: CommandLine, text: str) -> None:
    (tmp_path / "ticket.txt").write_text(text)
    document = run.json("doctor", "--from", tmp_path / "ticket.txt")
    assert (document["healthy"], document["findings"]) == (False, [])
    assert document["limits"]
    assert "✓" not in run("doctor", "--from", str(tmp_path / "ticket.txt")).out


@pytest.mark.parametrize(("at", "is_certain"), [("10:00:07", True), ("10:09:00", False)])
async def test_two_sides_with_quorum_are_a_split_brain(tmp_path: Path, at: str, is_certain: bool) -> None:
    sides = status(offline="birch"), status("birch", offline="ash", ip="Started birch", at=at)
    assert errors(await diagnose(tmp_path, *sides)) == {"split-brain": is_certain}


async def test_sides_that_pdsh_has_mixed_are_separated(tmp_path: Path) -> None:
    sides = status(offline="birch"), status("birch", offline="ash", ip="Started birch")
    pairs = zip(*(side.splitlines() for side in sides), strict=True)
    text = "".join(f"10.0.0.1: {first}\n10.0.0.2: {second}\n" for first, second in pairs)
    assert errors(await diagnose(tmp_path, text)) == {"split-brain": True}


async def test_each_node_alone_on_another_day_is_no_split(tmp_path: Path) -> None:
    sides = status(offline="birch"), status("birch", offline="ash", ip="Started birch", at="18:00:00")
    assert errors(await diagnose(tmp_path, *sides)) == {}


@pytest.mark.parametrize("step", [1, -1])
async def test_later_status_decides_and_the_older_one_is_mentioned(tmp_path: Path, step: int) -> None:
    repaired = await diagnose(tmp_path, *(status(ip="Stopped"), status(at="10:30:00"))[::step])
    assert (codes(repaired), repaired.limits.is_complete) == (["problems-ended"], True)
    broken = await diagnose(tmp_path, *(status(), status(ip="Stopped", at="10:30:00"))[::step])
    assert errors(broken) == {"resource-stopped": True}


async def test_whole_status_does_not_explain_a_surplus_instance_in_another(tmp_path: Path) -> None:
    surplus = status(more="  * web\t(ocf:heartbeat:nginx):\t Started birch")
    assert not (await diagnose(tmp_path, status(), surplus)).limits.is_complete


async def test_status_of_another_cluster_replaces_nothing(tmp_path: Path) -> None:
    statuses = f"Cluster name: prod\n{status(ip='Stopped')}", f"Cluster name: test\n{status(at='10:30:00')}"
    assert "resource-stopped" in errors(await diagnose(tmp_path, *statuses))


async def test_status_in_a_json_string_is_read(tmp_path: Path) -> None:
    text = f"ok: [ash] => {json.dumps({'changed': False, 'msg': status(ip='Stopped')})}"
    assert errors(await diagnose(tmp_path, text)) == {"resource-stopped": True}


async def test_later_status_that_is_cut_neither_ends_a_failure_nor_leaves_an_all_clear(tmp_path: Path) -> None:
    cut = status(at="10:30:00").partition("Full List")[0]
    assert "resource-stopped" in errors(await diagnose(tmp_path, status(ip="Stopped"), cut))
    assert not (await diagnose(tmp_path, status(), cut)).limits.is_complete


@pytest.mark.parametrize(
    ("second", "code"), [(quorum(2, 2), ["split-brain"]), (quorum(2, 1, 2), ["views-disagree"]), (quorum(1, 1, 2), [])]
)
async def test_member_lists_are_compared_by_node(tmp_path: Path, second: str, code: list[str]) -> None:
    diagnosis = await diagnose(tmp_path, quorum(1, 1), second)
    assert (codes(diagnosis), diagnosis.limits.is_complete) == (code, not code)


@pytest.mark.parametrize(
    ("section", "code"),
    [
        ("Node Attributes:\n  * Node: birch:\n    * master-db : -INFINITY", "resource-standby-unfit"),
        ("Migration Summary:\n  * Node: birch:\n    * ip: migration-threshold=3 fail-count=3:", "resource-failed"),
        ("Pending Fencing Actions:\n  * reboot of birch pending: client=admin, origin=ash", "status-notice"),
        (
            "Daemon Status:\n  corosync: active/disabled\n  sbd: failed/enabled\n  pcsd: inactive/enabled",
            "status-notice",
        ),
        ("WARNINGS:\nCorosync and pacemaker node names do not match\n\nDaemon Status:", "status-notice"),
        ("After the reboot I see this:\n  * ip\t(ocf:heartbeat:IPaddr2):\t Stopped", "resource-stopped"),
        ("Location Constraints:\n  Resource: ip\n    Disabled on: ash (id:cli-ban-ip-on-ash)", "constraint-left-over"),
    ],
)
async def test_further_section_shows_a_fault(tmp_path: Path, section: str, code: str) -> None:
    assert codes(await diagnose(tmp_path, status(more=section))) == [code]


async def test_missing_attribute_in_xml_is_not_false(tmp_path: Path) -> None:
    xml = """<pacemaker-result>\n<summary><current_dc present="true" name="a" with_quorum="true"/></summary>
        <nodes><node name="a" online="true"/><node name="b"/></nodes>
        <resources><resource id="x" role="Started"><node name="a"/></resource><resource id="y"/></resources>
        </pacemaker-result>"""
    diagnosis = await diagnose(tmp_path, xml)
    assert (codes(diagnosis), diagnosis.limits.is_complete) == ([], False)


async def test_conf_has_the_line_numbers_of_its_file_and_fits_an_older_release(tmp_path: Path) -> None:
    nodes = "".join(f"node {{\nring0_addr: 192.0.2.{number}\nnodeid: {number}\n}}\n" for number in range(1, 6))
    totem = "totem {\nconsensus: 6000\nversion: 2\ntoken: 5000\ntransport: udpu\nrrp_mode: none\nsecauth: on\n}\n"
    diagnosis = await diagnose(tmp_path, f"# one\n# two\n{{noformat}}{totem}nodelist {{\n{nodes}}}{{noformat}}")
    assert (diagnosis.findings[0].code, diagnosis.findings[0].place) == ("conf-consensus-short", "ticket.txt:4")


LOST = "corosync[9]:   [TOTEM ] A processor failed, forming new configuration."
FENCED = "pacemaker-fenced[4]:  notice: Operation 'reboot' targeting birch by ash for pacemaker-controld.5@ash: OK"
REQUESTED = "pacemaker-fenced[4]:  notice: Requesting that ash perform 'reboot' action targeting birch"


async def test_lines_without_times_show_the_lost_node(tmp_path: Path) -> None:
    late = "corosync[9]:   [TOTEM ] Token has not been received in 2737 ms"
    left = "corosync[9]:   [TOTEM ] A new membership (1.c) was formed. Members left: 2"
    assert codes(await diagnose(tmp_path, late, LOST, left)) == ["member-lost"]


def test_lost_token_and_fencing_are_one_incident_with_the_lines_before_it(tmp_path: Path, run: CommandLine) -> None:
    lines = ("00 birch vpnd[3]: error: the tunnel to ZEBRA is gone", f"05 birch {LOST}", f"30 ash {FENCED}")
    (tmp_path / "excerpt.log").write_text("".join(f"Mar 11 14:40:{line}\n" for line in lines))
    (incident,) = run.json("why", "--from", tmp_path / "excerpt.log")["incidents"]
    assert incident["kind"] == "fenced"
    assert "ZEBRA" in json.dumps(incident["errors"])


async def test_error_during_an_unexplained_fencing_is_not_its_cause(tmp_path: Path) -> None:
    error = "pacemaker-fenced[4]:  warning: fence_pdu[9] stderr: [ ERROR: the outlet is slow ]"
    lines = (f"00 ash {REQUESTED}", f"25 ash {error}", f"25 ash {FENCED}")
    assert codes(await diagnose(tmp_path, *(f"Mar 11 14:40:{line}" for line in lines))) == ["incident", "logged-error"]


@pytest.mark.parametrize("command", ["doctor --from", "why --lines --from", "explain"])
@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("cib.xml", '<cib epoch="1"><nvpair id="a" name="passwd" value="{}"/>'),
        ("pengine/pe-input-3.bz2", '<nvpair id="a" name="passwd" value="{}"/>'),
        ("notes.txt", "Resource: bmc (class=stonith type=fence_ipmilan)\n  Attributes: ip=bmc password={}\n"),
    ],
)
def test_password_from_any_part_is_removed(
    tmp_path: Path, run: CommandLine, command: str, name: str, content: str
) -> None:
    password = f"Xq7{abs(hash((command, name)))}z"
    lines = (
        f"app(shop)[9]: ERROR: login refused for {password}",
        "pacemaker-controld[7]: notice: Result of start operation for shop on ash: error",
    )
    files = {"report/ash/syslog": "".join(f"Mar 11 14:40:00 ash {line}\n" for line in lines)}
    (tmp_path / "report.tar.xz").write_bytes(archive(files | {f"report/ash/{name}": content.format(password)}))
    result = run(*command.split(), str(tmp_path / "report.tar.xz"))
    assert "login refused" in result.out
    assert password not in result.out + result.err


@pytest.fixture
def tools(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Tools:
    version = getattr(request, "param", "2.1")
    require_images()
    monkeypatch.setenv("PATH", path_with_tools(version))
    return Tools(version, tmp_path)


@pytest.mark.root
@pytest.mark.parametrize(
    ("tools", "first"), list(map(with_release, RELEASES, range(4), strict=False)), indirect=["tools"]
)
async def test_damaged_output_of_the_real_crm_mon_gives_no_false_answer(tools: Tools, first: int) -> None:
    counts: Counter[str] = Counter()
    for seed in range(first, len(FAULTS), len(RELEASES)):
        assert await violations(tools, seed, 44, counts) == []
    assert counts["restored"] >= 0.9 * counts["reversible"] > 0


@pytest.mark.root
async def test_cib_without_status_neither_hides_a_failure_nor_proves_health(tools: Tools) -> None:
    configuration = monitored(cib(primitive("db"))).partition("<status>")[0] + "<status/></cib>"
    assert not (await diagnose(tools.folder, configuration)).limits.is_complete
    assert "resource-stopped" in errors(await diagnose(tools.folder, status(ip="Stopped"), configuration))


@pytest.mark.root
async def test_newest_cib_is_found_anywhere_in_a_text(tools: Tools) -> None:
    healthy = tools.started(monitored(cib(primitive("db"))))
    lost = edited(edited(healthy, ".", epoch=99), "status/node_state[@uname='node2']", in_ccm="false", crmd="offline")
    assert "node-unclean" in errors(await diagnose(tools.folder, healthy, lost))
    assert "node-unclean" in errors(await diagnose(tools.folder, "some text\n" * 300_000, lost))


@pytest.mark.root
async def test_simulated_recovery_does_not_hide_a_resource_that_runs_twice(tools: Tools) -> None:
    text = tools.started(monitored(cib(primitive("db"))))
    for node in ("node1", "node2"):
        text = with_result(text, "db", node, "start", 0)
    assert "resource-twice" in errors(await diagnose(tools.folder, text))
    assert not (await diagnose(tools.folder, run_tool("2.1", text, "crm_mon", "-1", "-r", "-n"))).limits.is_complete


@pytest.mark.parametrize("line", ["`Promoted`: [ ash ]", "Promoted [ ash ]", "Prom"])
async def test_line_that_is_not_understood_is_no_missing_primary(tmp_path: Path, line: str) -> None:
    diagnosis = await diagnose(tmp_path, status().replace("Promoted: [ ash ]", line))
    assert (codes(diagnosis), diagnosis.limits.is_complete) == ([], False)


async def test_list_with_hyphens_is_read(tmp_path: Path) -> None:
    text = status().replace("Promoted: [ ash ]", "Stopped: [ ash ]").replace("* ", "- ")
    assert errors(await diagnose(tmp_path, text))["resource-not-promoted"]


@pytest.mark.parametrize("padding", [0, 1 << 20])
async def test_limit_keeps_the_last_statuses_and_the_other_parts(tmp_path: Path, padding: int) -> None:
    earlier = [status(at=f"{minute // 60:02}:{minute % 60:02}:00") for minute in range(130)]
    unit = "* sbd.service - SBD\n Loaded: loaded (sbd.service)\n Active: failed (Result: exit-code)\n"
    diagnosis = await diagnose(tmp_path, unit, *earlier, f"{'-' * 1023}\n" * (padding >> 10), status(ip="Stopped"))
    assert codes(diagnosis) == ["resource-stopped", "unit-down"]
    assert any(str(MAX_PARTS) in sentence for sentence in diagnosis.limits.sentences)
