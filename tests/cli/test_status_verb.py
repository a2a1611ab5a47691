"""`corotui status`: the ring as text, the line for Nagios and its like, and all clusters."""

from __future__ import annotations

import re
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.cli.commands.ring import CheckState, check_line, check_state, print_ring
from corotui.cli.output import Output
from corotui.cluster.model import Node
from corotui.directory import Directory
from corotui.ring.expected import ExpectedRing
from corotui.ring.membership import merge_views
from corotui.ring.model import ErrorReason, NodeView, Ring
from corotui.ring.node_report import ERROR_TEXTS
from corotui.ssh.fanout import Shells
from tests.support.command_line import CommandLine, in_shell
from tests.support.fake_dependencies import FakeConnections, use
from tests.support.ring_outputs import node_view

EXPECTED = ("node1", "node2", "node3")


PERFORMANCE = re.compile(r"[a-z_]+=[\d.]+(ms|c)?(;[\d.:]*){0,4}")
"""A figure as the plugin guidelines write it: 'label'=value[unit];[warn];[crit];[min];[max]."""


def ring(*views: NodeView) -> Ring:
    return merge_views(views, ExpectedRing(EXPECTED))


WHOLE = ring(*(node_view(name) for name in EXPECTED))
SPLIT = ring(
    node_view("node1", ("node1",), ring_id="1.d"),
    node_view("node2", ("node2", "node3"), ring_id="2.d"),
    node_view("node3", ("node2", "node3"), ring_id="2.d"),
)
SILENT = [node_view(name, reachable=False) for name in EXPECTED[1:]]


@pytest.mark.parametrize(
    ("seen", "name"),
    [
        (WHOLE, "OK"),
        (ring(*(node_view(n, EXPECTED[:2]) for n in EXPECTED[:2]), node_view("node3", running=False)), "WARNING"),
        (ring(*(node_view(name, (name,), quorate=False) for name in EXPECTED)), "CRITICAL"),
        (SPLIT, "CRITICAL"),
        (ring(*(node_view(name, running=False) for name in EXPECTED)), "CRITICAL"),
        (
            ring(*(node_view(name, (), quorate=False, error=ERROR_TEXTS[ErrorReason.NO_ACCESS]) for name in EXPECTED)),
            "UNKNOWN",
        ),
        (ring(node_view("node1", ("node1",), quorate=False), *SILENT), "UNKNOWN"),
        (ring(*(node_view(name, reachable=False) for name in EXPECTED)), "UNKNOWN"),
    ],
)
def test_the_state_of_the_service(seen: Ring, name: str) -> None:
    assert check_state(seen).name == name
    line = check_line("db", seen)
    assert line.startswith(f"COROSYNC {name} - db: ")
    text, separator, data = line.partition(" | ")
    assert separator
    assert "|" not in text + data
    assert all(PERFORMANCE.fullmatch(figure) for figure in data.split())


@pytest.mark.parametrize("count", [3, 16])
def test_the_ring_is_shown_as_in_the_console(count: int, capsys: pytest.CaptureFixture[str]) -> None:
    names = tuple(f"node{number}" for number in range(1, count + 1))
    seen = merge_views([node_view(name, names) for name in names], ExpectedRing(names))
    print_ring(Output(json=False), "db", seen, now=104.0)
    head, votes, blank, columns, first, *rest = capsys.readouterr().out.splitlines()
    assert head == f"db: healthy, {count} of {count} nodes in the ring, quorate"
    assert (votes, blank) == (f"{count} of 3 votes, 2 needed", "")
    assert columns.startswith("to →")
    assert first.startswith("node1")
    assert rest[-1].startswith("link 0")
    assert max(map(len, rest)) <= 80


def test_the_figures_of_a_healthy_ring() -> None:
    assert check_line("db", WHOLE) == (
        "COROSYNC OK - db: 3 of 3 nodes in the ring, quorate"
        " | nodes=3;3:;;0;3 votes=3;3:;2:;0;3 links_down=0;0;;0;6 latency=0.210ms;;;0"
    )


def test_what_a_node_says_begins_no_figures() -> None:
    silent = replace(node_view("node3", reachable=False), error="x | nodes=9\nmore")
    line = check_line("db", ring(*(node_view(name) for name in EXPECTED[:2]), silent))
    assert line.count("|") == 1
    assert "\n" not in line


def test_a_defect_is_unknown_and_no_warning(
    no_sshd: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, run: CommandLine
) -> None:
    def fail(_: object) -> CheckState:
        raise ZeroDivisionError("division by zero")

    monkeypatch.setattr("corotui.cli.commands.ring.check_state", fail)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    for _ in range(2):  # monitoring asks each minute
        run("status", "--check", no_sshd, code=3)
        (kept,) = tmp_path.glob("corotui-defect-*.txt")
        assert run.out == (
            f"COROSYNC UNKNOWN - This is a defect of corotui (details in {kept}): ZeroDivisionError: division by zero\n"
        )


@pytest.mark.parametrize("option", ["", "--json", "--nonsense"])
def test_a_line_that_cannot_be_written_is_unknown_and_no_warning(tmp_path: Path, option: str) -> None:
    done = in_shell(f"status --check {tmp_path} {option} >/dev/full")
    assert done.returncode == CheckState.UNKNOWN
    assert done.stderr.endswith("The output could not be written: No space left on device.\n")


@pytest.mark.parametrize("closed", ["<&-", ">&-", "2>&-", "<&- >&- 2>&-"])
def test_a_closed_stream_is_no_warning(tmp_path: Path, closed: str) -> None:
    """Some daemons start their plugins so."""
    done = in_shell(f"status --check {tmp_path} {closed}")
    assert done.returncode == CheckState.UNKNOWN
    assert done.stdout.startswith("COROSYNC UNKNOWN - ") is (">&-" not in closed.replace("2>&-", ""))
    assert done.stderr == ("The output could not be written: Bad file descriptor.\n" if closed == ">&-" else "")


@pytest.mark.parametrize("option", ["--nonsense", "--all"])
def test_wrong_arguments_are_unknown_and_not_critical(option: str, run: CommandLine) -> None:
    assert run("status", "--check", option, code=3).out.startswith("COROSYNC UNKNOWN - ")
    assert option in run.out
    assert run.json("status", "--check", option, code=3)["state"] == "UNKNOWN"


def test_a_node_that_cannot_be_reached(no_sshd: str, run: CommandLine) -> None:
    assert run("status", "--check", no_sshd, code=3).out.startswith("COROSYNC UNKNOWN - db: no node answers. a cannot")


PAIR = ("node1", "node2")


@pytest.fixture
def clusters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Two clusters that nobody opened yet; `broken` has no quorum."""
    use(connect=FakeConnections())
    for name in ("whole", "broken"):
        Directory.create(tmp_path / name, name).add_node(*(Node(each, f"{name}-{each}") for each in PAIR))

    asked: list[ExpectedRing] = []

    async def query(shells: Shells, expected: ExpectedRing) -> Ring:
        asked.append(expected)
        if len(asked) == 1:  # directories are asked by name, `broken` first
            return merge_views([node_view(name, (name,), quorate=False) for name in PAIR], expected)
        return merge_views([node_view(name, PAIR) for name in PAIR], expected)

    monkeypatch.setattr("corotui.ring.query.query_ring", query)
    return tmp_path


def test_what_is_wrong_comes_first(clusters: Path, run: CommandLine) -> None:
    broken, whole = run("status", "--all", clusters, code=exit_codes.FAILED).out.splitlines()
    assert broken.split("  ")[0] == "✗ broken"
    assert "no quorum" in broken
    assert "healthy, 2 of 2 nodes" in whole
    assert whole.endswith(str(clusters / "whole"))


def test_a_cluster_that_cannot_be_read_hides_no_other(clusters: Path, run: CommandLine) -> None:
    (clusters / "broken/cluster.toml").write_text("[")
    found = {each["cluster"]: each for each in run.json("status", "--all", clusters, code=exit_codes.USAGE)["clusters"]}
    assert found["broken"]["error"]["exit_code"] == exit_codes.USAGE
    assert found["whole"]["ring"]["expected"] == len(PAIR)


def test_without_a_cluster_it_says_how_to_get_one(tmp_path: Path, run: CommandLine) -> None:
    assert "corotui new" in run("status", "--all", tmp_path).err
