"""Fixtures for command tests: three fake machines, a cluster directory, and schema validation of `--json` output."""

from pathlib import Path

import pytest

from corotui.cluster.model import Node, Ssh
from corotui.directory.directory import Directory
from tests.support.command_line import run
from tests.support.described_documents import _described_documents
from tests.support.rollout.fixtures import conf, directory, formed, machines
from tests.support.rollout.voting_ring import running

__all__ = ["_described_documents", "conf", "directory", "formed", "machines", "run", "running"]


@pytest.fixture
def no_sshd(tmp_path: Path) -> str:
    """A cluster directory whose only node has no sshd."""
    created = Directory.create(tmp_path / "db", "db")
    created.add_node(Node("a", "127.0.0.1", ssh=Ssh(port=1)))
    return str(created.path)


@pytest.fixture(autouse=True)
def _empty_known_clusters(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
