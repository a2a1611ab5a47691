"""`corotui status`: text output, the monitoring plugin (--check) and the overview (--all)."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.cli.commands.status import check_line
from corotui.cli.output import Output
from corotui.cli.ring_output import print_ring
from corotui.cluster.model import Node
from corotui.directory.directory import Directory
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import ErrorReason, NodeView, Ring
from corotui.monitor.node_report import ERROR_TEXTS
from corotui.monitor.overview.model import make_overview
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.model import CheckState
from corotui.past.ring.model import Disturbance, DisturbanceKind
from corotui.ssh.fanout import Shells
from corotui.stack.pacemaker.status import Failure
from tests.support import overviews
from tests.support.command_line import CommandLine, in_shell
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.ring_outputs import node_view
from tests.support.stability import with_past
from tests.support.states import NOW

EXPECTED = ("node1", "node2", "node3")


PERFORMANCE = re.compile(r"[a-z_]+=[\d.]+(ms|c)?(;[\d.:]*){0,4}")
"""Performance data as defined by the plugin guidelines: 'label'=value[unit];[warn];[crit];[min];[max]."""


def ring(*views: NodeView) -> Ring:
    return merge_views(views, ExpectedRing(EXPECTED))


HEALTHY = ring(*(node_view(name) for name in EXPECTED))
SPLIT = ring(
    node_view("node1", ("node1",), ring_id="1.d"),
    node_view("node2", ("node2", "node3"), ring_id="2.d"),
    node_view("node3", ("node2", "node3"), ring_id="2.d"),
)
UNREACHABLE = [node_view(name, reachable=False) for name in EXPECTED[1:]]


@pytest.mark.parametrize(
    ("state", "name"),
    [
        (HEALTHY, "OK"),
        (ring(*(node_view(n, EXPECTED[:2]) for n in EXPECTED[:2]), node_view("node3", running=False)), "WARNING"),
        (ring(*(node_view(name, (name,), quorate=False) for name in EXPECTED)), "CRITICAL"),
        (SPLIT, "CRITICAL"),
        (ring(*(node_view(name, running=False) for name in EXPECTED)), "CRITICAL"),
        (
            ring(*(node_view(name, (), quorate=False, error=ERROR_TEXTS[ErrorReason.NO_ACCESS]) for name in EXPECTED)),
            "UNKNOWN",
        ),
        (ring(node_view("node1", ("node1",), quorate=False), *UNREACHABLE), "UNKNOWN"),
        (ring(*(node_view(name, reachable=False) for name in EXPECTED)), "UNKNOWN"),
    ],
)
def test_status_check_prints_monitoring_plugin_state_and_performance_data(state: Ring, name: str) -> None:
    assert cluster_verdict(state).check_state.name == name
    line = check_line("db", state)
    assert line.startswith(f"COROSYNC {name} - db: ")
    text, separator, data = line.partition(" | ")
    assert separator
    assert "|" not in text + data
    assert all(PERFORMANCE.fullmatch(item) for item in data.split())


@pytest.mark.parametrize("count", [3, 16])
def test_status_prints_a_summary_and_the_link_matrix_within_80_columns(
    count: int, capsys: pytest.CaptureFixture[str]
) -> None:
    names = tuple(f"node{number}" for number in range(1, count + 1))
    state = merge_views([node_view(name, names) for name in names], ExpectedRing(names))
    print_ring(Output(json=False), "db", state, now=104.0)
    head, votes, blank, columns, first, *rest = capsys.readouterr().out.splitlines()
    assert head == f"db: healthy, {count} of {count} nodes in the cluster, quorate"
    assert re.findall(r"\d+", votes) == [str(count), "3", "2"]
    assert blank == ""
    assert columns.startswith("to →")
    assert first.startswith("node1")
    assert rest[-1].startswith("link 0")
    assert max(map(len, rest)) <= 80


def test_status_check_prints_the_expected_line_for_a_healthy_cluster() -> None:
    assert check_line("db", HEALTHY) == (
        "COROSYNC OK - db: healthy, 3 of 3 nodes in the cluster, quorate"
        " | nodes=3;3:;;0;3 votes=3;3:;2:;0;3 links_down=0;0;;0;6 latency=0.210ms;;;0"
    )


def test_error_text_from_a_node_cannot_inject_performance_data_into_status_check() -> None:
    unreachable = replace(node_view("node3", reachable=False), error="x | nodes=9\nmore")
    line = check_line("db", ring(*(node_view(name) for name in EXPECTED[:2]), unreachable))
    assert line.count("|") == 1
    assert "\n" not in line


def test_status_check_reports_an_internal_error_as_unknown(
    no_sshd: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    def fail(_: object) -> CheckState:
        raise ZeroDivisionError("division by zero")

    monkeypatch.setattr("corotui.cli.commands.status.cluster_verdict", fail)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    for _ in range(2):  # monitoring repeats the check, which must not create more files
        run("status", "--check", no_sshd, code=3)
        (kept,) = tmp_path.glob("corotui-defect-*.txt")
        assert run.out == (
            f"COROSYNC UNKNOWN - Internal error in corotui (details in {kept}): ZeroDivisionError: division by zero\n"
        )


@pytest.mark.parametrize("option", ["", "--json", "--nonsense"])
def test_status_check_reports_a_write_failure_as_unknown(tmp_path: Path, option: str) -> None:
    done = in_shell(f"status --check {tmp_path} {option} >/dev/full")
    assert done.returncode == CheckState.UNKNOWN
    assert done.stderr.endswith("Cannot write to standard output: No space left on device.\n")


@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_status_check_with_closed_output_streams_exits_with_the_unknown_status(tmp_path: Path, closed: str) -> None:
    """Some monitoring daemons start their plugins with closed streams."""
    done = in_shell(f"status --check {tmp_path} {closed}")
    assert done.returncode == CheckState.UNKNOWN
    assert done.stdout.startswith("COROSYNC UNKNOWN - ") is (">&-" not in closed.replace("2>&-", ""))
    assert done.stderr == ("Cannot write to standard output: Bad file descriptor.\n" if closed == ">&-" else "")


@pytest.mark.parametrize("option", ["--nonsense", "--all"])
def test_status_check_reports_a_usage_error_as_unknown(option: str, run: CommandLine) -> None:
    assert run("status", "--check", option, code=3).out.startswith("COROSYNC UNKNOWN - ")
    assert option in run.out
    assert run.json("status", "--check", option, code=3)["state"] == "UNKNOWN"


def test_status_check_reports_an_unreachable_cluster_as_unknown(no_sshd: str, run: CommandLine) -> None:
    assert run("status", "--check", no_sshd, code=3).out.startswith("COROSYNC UNKNOWN - db: ")
    assert "nodes=0;" in run.out


PAIR = ("node1", "node2")


@pytest.fixture
def clusters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Two clusters that have never been opened. `broken` has no quorum."""
    use(connect=FakeConnections())
    for name in ("healthy", "broken"):
        Directory.create(tmp_path / name, name).add_node(*(Node(node, f"{name}-{node}") for node in PAIR))

    queries: list[ExpectedRing] = []

    async def query(shells: Shells, expected: ExpectedRing) -> Ring:
        queries.append(expected)
        if len(queries) == 1:  # directories are queried in name order, so `broken` is first
            return merge_views([node_view(name, (name,), quorate=False) for name in PAIR], expected)
        return merge_views([node_view(name, PAIR) for name in PAIR], expected)

    monkeypatch.setattr("corotui.monitor.query.query_ring", query)
    return tmp_path


def test_status_all_lists_the_broken_cluster_first(clusters: Path, run: CommandLine) -> None:
    broken, healthy = run("status", "--all", clusters, code=exit_codes.FAILED).out.splitlines()
    assert broken.split("  ")[0] == "✗ broken"
    assert "no quorum" in broken
    assert "2 of 2" in healthy
    assert healthy.endswith(str(clusters / "healthy"))


def test_status_all_continues_after_an_invalid_cluster_toml(clusters: Path, run: CommandLine) -> None:
    (clusters / "broken/cluster.toml").write_text("[")
    found = {row["cluster"]: row for row in run.json("status", "--all", clusters, code=exit_codes.USAGE)["clusters"]}
    assert found["broken"]["error"]["exit_code"] == exit_codes.USAGE
    assert found["healthy"]["ring"]["expected"] == len(PAIR)


def test_status_all_without_clusters_suggests_the_new_command(tmp_path: Path, run: CommandLine) -> None:
    assert "corotui new" in run("status", "--all", tmp_path).err


def test_note_does_not_hide_that_the_cluster_is_unstable(capsys: pytest.CaptureFixture[str]) -> None:
    stops = [Disturbance(DisturbanceKind.ABSENCE, NOW - age, 3, ("node2",), is_planned=True) for age in (40, 25, 10)]
    ring = with_past(overviews.database().ring, NOW, *stops)
    failure = Failure("pgsql", "node1", "monitor", "")
    ring = replace(ring, pacemaker=replace(ring.pacemaker, failures=(failure,)))
    assert len(make_overview(ring).troubles) == 2
    print_ring(Output(json=False), "db", ring, now=NOW)
    assert capsys.readouterr().out.startswith("db: unstable (")
