"""Fixtures for the tests of the cluster list."""

from collections.abc import AsyncGenerator, Sequence
from pathlib import Path

import pytest

from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.ssh.prompts import Prompter
from corotui.workflow.clusters import ClusterOverview
from tests.support.states import NOW


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory with the clusters `db` and `web`. Polling `web` fails."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    folder = tmp_path / "a-folder-so-deep-that-its-path-does-not-fit-beside-the-state" / "clusters"
    for name in ("db", "web"):
        Directory.create(folder / name, name)

    async def survey(directories: Sequence[Path], _: Prompter) -> AsyncGenerator[ClusterOverview]:
        for path in directories:
            error = WorkError("its disk is full", node="node1", changed="") if path.name == "web" else None
            yield ClusterOverview(path, path.name, NOW, error=error)

    monkeypatch.setattr("corotui.console.clusters.survey", survey)
    return folder
