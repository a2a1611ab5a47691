"""All views and processes of a cluster directory share one acknowledgement."""

import time
from dataclasses import replace

import pytest

from corotui.directory.directory import Directory
from corotui.monitor.acknowledgement import NOTHING_ACKNOWLEDGED
from corotui.workflow.acknowledgements import read_acknowledgement, record_acknowledgement
from tests.support import console_states
from tests.support.failed_resources import failed
from tests.support.open_console import console
from tests.support.stability import paused, with_past
from tests.support.states import NOW


@pytest.fixture
def directory(tmp_path):
    return Directory.create(tmp_path / "db", "ring")


def test_acknowledgement_is_stored(directory):
    assert read_acknowledgement(directory) == NOTHING_ACKNOWLEDGED
    assert not record_acknowledgement(directory, failed(["web"], task="monitor", count=1, nodes=("node1",))).findings
    assert [failure.resource for failure in read_acknowledgement(directory).failures] == ["web"]


@pytest.mark.parametrize(
    "text", ["", "[]", "null", '{"at": "x"}', '{"at": 5, "failures": [1]}', '{"at": NaN}', '{"at": 1e12}']
)
def test_damaged_file_acknowledges_nothing(directory, text):
    (directory.make_state_dir() / "acknowledged.json").write_text(text)
    assert read_acknowledgement(directory) == NOTHING_ACKNOWLEDGED


@pytest.mark.parametrize("readonly", [False, True])
async def test_key_turns_the_header_healthy_unless_the_console_is_read_only(directory, monkeypatch, readonly):
    monkeypatch.setattr(time, "time", lambda: NOW)
    state = console_states.ring()
    ring = with_past(state.ring, NOW, *paused("node2", NOW - 600))
    async with console(replace(state, ring=ring, directory=str(directory.path)), readonly=readonly) as ui:
        assert "unstable" in ui.lines[0]
        await ui.press("z")
        assert ("unstable" in ui.lines[0]) is readonly
    assert (read_acknowledgement(directory).at == NOW) is not readonly
