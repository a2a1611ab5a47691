"""Size limits of corosync.conf on every path that reads one."""

import json
import resource
import subprocess
import sys
from pathlib import Path

import pytest

from corotui.cluster.limits import bounded_conf
from corotui.conf.check import check
from corotui.conf.document import parse
from corotui.conf.size import MAX_CONF_SECTIONS, find_excess
from corotui.directory.directory import Directory
from corotui.errors import FileError
from tests.support.conf_examples import VALID, conf

DEEP = b"a {\n" * 30_000 + b"}\n" * 30_000
TOO_LARGE = {
    "deep": DEEP,
    "folded": b"a { " * 30_000,
    "statements": b"x\n" * 7_000,
    "lines": b"\n" * 30_000,
    "bytes": b"#" * 300_000,
}


def nodes(count: int, links: int = 1) -> bytes:
    sections = []
    for number in range(1, count + 1):
        addresses = "".join(f"ring{link}_addr: 10.{link}.{number >> 8}.{number & 255}\n" for link in range(links))
        sections.append(f"node {{\nname: n{number}\nnodeid: {number}\nquorum_votes: 1\n{addresses}}}")
    return conf(nodes=tuple(sections))


def limit_memory() -> None:
    resource.setrlimit(resource.RLIMIT_AS, (1 << 30, 1 << 30))


@pytest.mark.parametrize(
    "command",
    [
        "conf check /dev/zero",
        "conf check -",
        "conf check deep.conf",
        "conf get deep.conf",
        "conf set deep.conf totem.token 5000",
        "conf diff good.conf /dev/zero",
        "conf format -",
        "conf convert deep.conf",
        "conf check good.conf --facts /dev/zero",
        "explain -",
    ],
)
@pytest.mark.slow
def test_endless_or_deeply_nested_input_is_a_usage_error(command: str, tmp_path: Path) -> None:
    (tmp_path / "deep.conf").write_bytes(DEEP)
    (tmp_path / "good.conf").write_bytes(VALID)
    words = [sys.executable, "-m", "corotui", *command.split(), "--json"]
    with Path("/dev/zero").open("rb") as zeros:
        done = subprocess.run(
            words, stdin=zeros, cwd=tmp_path, capture_output=True, preexec_fn=limit_memory, timeout=120, check=False
        )
    assert done.returncode == 2
    assert json.loads(done.stdout)["error"] == "FileError"


@pytest.mark.parametrize("name", TOO_LARGE)
def test_directory_neither_reads_nor_writes_oversized_conf(name: str, tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    with pytest.raises(FileError):
        directory.write_conf(TOO_LARGE[name])
    assert directory.read_conf() is None
    directory.corosync_conf.write_bytes(TOO_LARGE[name])
    with pytest.raises(FileError):
        directory.read_conf()


@pytest.mark.parametrize("name", TOO_LARGE)
def test_oversized_text_has_one_diagnostic(name: str) -> None:
    assert [(item.code, item.severity) for item in check(parse(TOO_LARGE[name]))] == [("file-too-large", "error")]


def test_oversized_conf_read_from_a_node_is_truncated() -> None:
    kept, notes = bounded_conf(DEEP)
    assert kept.count(b"{") == MAX_CONF_SECTIONS
    assert notes


def test_largest_cluster_and_long_comments_are_within_the_limits() -> None:
    assert find_excess(nodes(384, links=8) + b"# {\n" * 7_000) is None


@pytest.mark.parametrize(("count", "severity"), [(384, "info"), (385, "error")])
def test_more_nodes_than_corosync_supports_is_an_error(count: int, severity: str) -> None:
    assert [item.severity for item in check(parse(nodes(count))) if item.code == "many-nodes"] == [severity]
