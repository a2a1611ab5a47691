"""Read-only commands with a host in place of a cluster directory, against a running cluster."""

import re
import shlex
import tomllib
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui, document, printed_error
from tests.support.nodes.ring_setup import inside

pytestmark = pytest.mark.nodes


@pytest.fixture
def login(ring: PracticeCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """The host and the key of node1, without --sudo. The working directory and the user's state are in `tmp_path`."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return [f"ec2-user@{ring.nodes[0].host}", "--key", str(next(ring.directory.glob("*_key")))]


def files(folder: Path) -> list[str]:
    return [str(path.relative_to(folder)) for path in folder.rglob("*") if path.is_file()]


def test_host_gives_all_nodes_with_sudo_and_writes_only_host_keys(
    ring: PracticeCluster, login: list[str], tmp_path: Path
) -> None:
    done = corotui("status", *login, "--accept-new-host-keys", "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    assert document(done)["members"] == [node.name for node in ring.nodes]
    assert files(tmp_path) == ["state/corotui/known_hosts"]

    known_hosts = tmp_path / "state/corotui/known_hosts"
    known_hosts.write_text(known_hosts.read_text().splitlines()[0] + "\n")
    done = corotui("status", *login, "--json")
    status = document(done)
    assert (done.returncode, status["quorate"], len(status["members"])) == (3, True, 3)
    assert [node["reachable"] for node in status["nodes"]] == [True, False, False]


def test_given_host_is_logged_in_to_once(ring: PracticeCluster, login: list[str]) -> None:
    count = "journalctl --sync; journalctl -u ssh | grep -c 'Accepted publickey' || true"
    before = int(inside(ring, "node1", count))
    assert corotui("status", *login, "--accept-new-host-keys").returncode == 0
    assert int(inside(ring, "node1", count)) == before + 1


def test_faulty_file_on_the_given_node_is_neither_the_reference_nor_adopted(
    ring: PracticeCluster, login: list[str], tmp_path: Path
) -> None:
    practice_clusters.inject("conf-differs", "node1", name=ring.name)
    findings = document(corotui("doctor", *login, "--accept-new-host-keys", "--json"))["findings"]
    assert [finding["node"] for finding in findings if finding["code"] == "conf-differs"] == ["node1"]

    refusal = printed_error(corotui("doctor", *login, "--fix", "conf-differs", "--yes", "--json"))
    assert files(tmp_path) == ["state/corotui/known_hosts"]
    (line,) = re.findall(r"`corotui (adopt [^`]*)`", refusal["next"])
    _, directory, host, *_ = words = shlex.split(line)
    assert host != login[0]
    assert corotui(*words).returncode == 0
    assert tomllib.loads(Path(directory, "cluster.toml").read_text())["ssh"]["sudo"] is True
