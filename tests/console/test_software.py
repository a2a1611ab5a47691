"""The Software step: releases, archives, checksums and the view of a build."""

import gzip
import hashlib
from dataclasses import replace
from pathlib import Path

import pytest
from textual import events

from corotui.cluster.events import CommandOutput
from corotui.cluster.model import Archive, Install, InstallMethod
from corotui.stack.facts.model import Os
from tests.support import console_states as states
from tests.support.open_console import Console, console
from tests.support.states import NOW


async def submit(ui: Console, text: str) -> None:
    ui.app.post_message(events.Paste(text))
    await ui.settle()
    await ui.press("enter")


async def press_and_wait(ui: Console, *keys: str) -> None:
    await ui.press(*keys)
    await ui.session.background.join()
    await ui.settle()


async def test_unknown_checksum_is_stored_only_after_confirmation(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    path = tmp_path / "corosync-1.4.2.tar.gz"
    path.write_bytes(gzip.compress(b"source"))
    checksum = hashlib.sha256(path.read_bytes()).hexdigest()
    async with console(states.to_build(Install())) as ui:
        await ui.press("e")
        await submit(ui, str(path))
        await press_and_wait(ui)
        assert checksum in ui.text
        assert "unverified" in ui.text
        await ui.press("enter")
        assert ui.workflow.state.cluster.install.archives == ()
        await press_and_wait(ui, "enter")
        await ui.press("y")
        expected = Install(InstallMethod.SOURCE, "1.4.2", archives=(Archive(str(path), checksum),))
        assert ui.workflow.state.cluster.install == expected


async def test_failed_download_stays_and_enter_opens_the_form(tmp_path: Path) -> None:
    path = tmp_path / "corosync-1.4.2.tar.gz"
    path.write_text("<html>")
    async with console(states.to_build()) as ui:
        await ui.press("e")
        await submit(ui, str(path))
        await press_and_wait(ui)
        ui.workflow.update(busy="")
        await ui.press("left", "right")
        assert "Could not download" in ui.text
        assert "--mirror" not in ui.text
        await ui.press("enter")
        assert ui.app.screen.form.values["archive"] == str(path)


async def test_form_rejects_invalid_checksum() -> None:
    async with console(states.to_build()) as ui:
        await ui.press("e", "tab", "a", "enter")
        assert ui.app.screen.problem
        assert "set_install" not in ui.called


async def test_release_list_offers_releases_without_checksum() -> None:
    async with console(states.to_build(Install())) as ui:
        await ui.press("c", "end")
        assert "CVE-2025-30472" in ui.text
        assert "no fixes since 2018" in ui.text
        assert "4 known" not in ui.text
        await ui.press("enter")
        assert ui.workflow.state.cluster.install == Install(InstallMethod.SOURCE, "1.4.2")


async def test_enter_chooses_source_if_the_system_has_no_package() -> None:
    state = states.to_build(Install())
    nodes = tuple(replace(node, facts=replace(node.facts, os=Os())) for node in state.nodes)
    async with console(replace(state, nodes=nodes)) as ui:
        await ui.press("enter")
        assert ui.workflow.state.cluster.install.method is InstallMethod.SOURCE


async def test_log_scrolls_below_the_stages_and_failure_replaces_it() -> None:
    async with console(states.building()) as ui:
        for number in range(50):
            ui.workflow.report_event(CommandOutput(node="node1", run=1, text=f"CC file{number}.lo", at=NOW))
        await ui.settle()
        assert ("file48.lo" in ui.text, "file0.lo" in ui.text) == (True, False)
        await ui.press("home")
        assert "file0.lo" in ui.text
        assert "✓ configure  ▸ compile  · package" in ui.text
        await ui.press("end")
        ui.workflow.show(states.building("zstd.h is missing."))
        await ui.settle()
        assert "node1: zstd.h is missing." in ui.text
        await ui.press("escape")
        assert (ui.step, ui.workflow.state.failed_install) == ("software", None)
