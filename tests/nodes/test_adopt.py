"""Tests for `corotui new` and `corotui adopt` against a running cluster."""

import hashlib
import tomllib
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui, document, healthy
from tests.support.nodes.ring_setup import inside

pytestmark = pytest.mark.nodes


def adopt(ring: PracticeCluster, where: Path, *words: str) -> tuple[int, str]:
    key = next(ring.directory.glob("*_key"))
    done = corotui("adopt", where, f"ec2-user@{ring.nodes[0].host}", "--sudo", "--key", key, *words, timeout=60)
    assert "Traceback" not in done.stderr
    return done.returncode, done.stderr


def test_adopt_creates_directory_from_running_cluster(ring: PracticeCluster, tmp_path: Path) -> None:
    where = tmp_path / "adopted"
    code, stderr = adopt(ring, where, "--accept-new-host-keys")
    assert code == 0, stderr
    digest = hashlib.sha256((where / "corosync.conf").read_bytes()).hexdigest()
    assert inside(ring, "node1", "sha256sum /etc/corosync/corosync.conf").split()[0] == digest
    written = tomllib.loads((where / "cluster.toml").read_text())
    assert [node["name"] for node in written["node"]] == [node.name for node in ring.nodes]
    assert corotui("status", where).returncode == 0
    assert healthy(where)["members"] == [node.name for node in ring.nodes]
    again = document(corotui("plan", where, "--json"))
    assert again["empty"], again


def test_adopt_with_unconfirmed_host_key_creates_nothing(ring: PracticeCluster, tmp_path: Path) -> None:
    code, stderr = adopt(ring, tmp_path / "adopted")
    assert code == 4
    assert "SHA256:" in stderr
    assert list(tmp_path.iterdir()) == []


def test_adopt_refuses_nonempty_directory(ring: PracticeCluster, tmp_path: Path) -> None:
    (tmp_path / "mine").write_text("kept")
    code, stderr = adopt(ring, tmp_path, "--accept-new-host-keys")
    assert code == 4
    assert tmp_path.name in stderr
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


def test_directory_created_by_new_connects_with_the_given_ssh_user(ring: PracticeCluster, tmp_path: Path) -> None:
    where = tmp_path / "db"
    words = [f"{node.name}=ec2-user@{node.host}" for node in ring.nodes]
    assert corotui("new", where, *words, "--sudo").returncode == 0
    done = corotui("facts", where, "--accept-new-host-keys", "--json")
    assert done.returncode == 3  # the practice key is not one of the operator's default keys
    assert "ec2-user" in done.stderr + done.stdout
