"""`corotui fencing status`, and the option --fence-devices. tests/stack/power covers the queries."""

from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from corotui.cli import exit_codes
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.stack.pacemaker.cib_xml import parse_cib
from tests.support.cibs import cib, device
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.fence_agents import AGENT, MockNodes

SWITCH = device("pdu", AGENT, {"ip": "pdu.invalid", "pcmk_host_list": "node1 node2 node3", "password": "zq7"})


@pytest.fixture
def nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> MockNodes:
    nodes = MockNodes(tmp_path)
    directory = Directory.create(str(tmp_path / "db"), "db")
    for name in nodes.names:
        directory.add_node(Node(name, f"{name}.invalid"))
    use(connect=FakeConnections(nodes.shells.ok))
    configuration = AsyncMock(return_value=(None, parse_cib(cib("", devices=SWITCH))))
    monkeypatch.setattr("corotui.stack.power.live.fetch_state_and_cib", configuration)
    monkeypatch.setattr("corotui.workflow.diagnosis.doctor.Doctor.diagnose", AsyncMock())
    monkeypatch.chdir(tmp_path / "db")
    return nodes


@pytest.mark.usefixtures("nodes")
def test_status_passes_if_all_nodes_are_on(run: CommandLine) -> None:
    document = run.json("fencing", "status")
    assert [cell["state"] for cell in document["cells"]] == ["on"] * 6


def test_status_fails_without_printing_the_password(nodes: MockNodes, run: CommandLine) -> None:
    nodes.install("node2", 'echo "Login incorrect: $(value password)" >&2; exit 1')
    run("fencing", "status", "--verbose", code=exit_codes.FAILED)
    assert "fence-credentials" in run.out
    assert "zq7" not in run.out + run.err


def test_unreachable_node_is_still_a_target(nodes: MockNodes, run: CommandLine) -> None:
    use(connect=FakeConnections(nodes.shells.ok, down=["node3"]))
    document = run.json("fencing", "status", code=exit_codes.UNREACHABLE)
    assert {cell["state"] for cell in document["cells"] if cell["target"] == "node3"} == {"on"}
    assert {cell["state"] for cell in document["cells"] if cell["node"] == "node3"} == {"unknown"}


def test_doctor_queries_devices_only_on_request(nodes: MockNodes, run: CommandLine) -> None:
    nodes.install_everywhere('[ "$action" = list ] || exit 2')
    run("doctor")
    assert not nodes.calls("node1")
    document = run.json("doctor", "--fence-devices", code=exit_codes.FAILED)
    assert [finding["code"] for finding in document["findings"]] == ["fence-reports-off"]


@pytest.mark.usefixtures("nodes")
def test_doctor_reports_devices_that_it_cannot_query(run: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("corotui.stack.power.live.fetch_state_and_cib", AsyncMock(side_effect=WorkError("No output.")))
    document = run.json("doctor", "--fence-devices")
    assert [finding["code"] for finding in document["findings"]] == ["fence-not-queried"]


@pytest.mark.parametrize("command", ["review", "doctor"])
def test_devices_of_a_file_are_never_queried(command: str, run: CommandLine) -> None:
    document = run.json(command, "--fence-devices", "--from", "cib.xml", code=exit_codes.USAGE)
    assert document["error"] == "UsageError"
