"""The console on a cluster that has no directory yet, and the console's ways to turn on sudo."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import NODE_UNREACHABLE, Finding, Severity
from corotui.cluster.model import Node
from corotui.console.dialogs.forms import Form
from corotui.console.dialogs.node_form import EditNodeForm
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.console.main_screen import MainScreen
from corotui.console.session import Session
from corotui.console.style import StyleContext
from corotui.console.terminal.app import ConsoleApp
from corotui.directory.directory import Directory
from corotui.errors import NodeUnreachableError
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.unsaved import UnsavedWorkflow
from tests.support import console_states
from tests.support.discovery import answering, fake_network
from tests.support.open_console import Console, console
from tests.support.states import facts


@pytest.fixture(autouse=True)
def _no_network(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def no_connection(_: object, name: str) -> None:
        raise NodeUnreachableError("no login", node=name, stage="authenticate")

    async def no_watch(_: object) -> None:
        pass

    fake_network(monkeypatch, answering(facts("node1", conf=console_states.CONF.decode())))
    monkeypatch.setattr("corotui.ssh.connections.Connections.shell", no_connection)
    monkeypatch.setattr("corotui.workflow.ring.WatchedRing.watch", no_watch)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.chdir(tmp_path)


@asynccontextmanager
async def unsaved_console(*, readonly: bool = False) -> AsyncIterator[Console]:
    workflow = UnsavedWorkflow(Node("node1", "10.77.0.1"), prompter=NonInteractive())
    await workflow.discover()
    app = ConsoleApp(StyleContext())
    prompter = ConsolePrompter()
    app.session = Session(app, workflow, prompter, MainScreen, readonly=readonly, save=workflow.save)
    async with app.run_test(size=(80, 24), notifications=True) as pilot:
        ui = Console(app, workflow, prompter, pilot)
        await ui.settle()
        yield ui
        app.detach()
        await app.session.close()


def files(folder: Path) -> list[Path]:
    return list(folder.iterdir())


async def test_first_change_offers_to_save_and_then_continues(tmp_path: Path) -> None:
    async with unsaved_console() as ui:
        await ui.press("y", "u", "colon", *"conf", "enter", "6", "e")
        assert type(ui.app.screen) is Form
        await ui.press("escape")
        assert files(tmp_path) == []
        await ui.press("e", "enter")
        await ui.until(lambda: isinstance(ui.app.screen, EditNodeForm))
        await ui.press("tab", "tab", "tab", "tab", "space", "enter")
        assert [node.ssh.sudo for node in Directory.open("db").read_cluster().nodes] == [True, False, False]
        await ui.press("colon", *"use sudo", "enter")
        assert [node.ssh.sudo for node in Directory.open("db").read_cluster().nodes] == [True, True, True]


async def test_readonly_console_does_not_offer_to_save(tmp_path: Path) -> None:
    async with unsaved_console(readonly=True) as ui:
        await ui.press("R", "ctrl+s")
        assert isinstance(ui.app.screen, MainScreen)
    assert files(tmp_path) == []


async def test_fault_does_not_change_the_screen() -> None:
    async with unsaved_console() as ui:
        ui.workflow.update(ring=console_states.ring(healthy=False).ring)
        await ui.until(lambda: ui.session.background._watches["opening"].done())
        await ui.settle()
        assert ui.pane.heading == "Overview"


async def test_space_switches_the_sudo_field_back_and_forth() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("e", "tab", "tab", "tab", "tab")
        values = [ui.app.screen.form.values["sudo"]]
        for _ in range(2):
            await ui.press("space")
            values.append(ui.app.screen.form.values["sudo"])
    assert values in (["yes", "no", "yes"], ["no", "yes", "no"])


async def test_doctor_keeps_the_likeliest_cause_in_view_when_it_arrives_late() -> None:
    preliminary = Finding(Severity.ERROR, NODE_UNREACHABLE, "node2 is unreachable.", node="node2", basis=SEEN)
    async with console(replace(console_states.ring(), doctor=(preliminary,))) as ui:
        await ui.press("d")
        await ui.become(replace(ui.workflow.state, doctor=(console_states.FIREWALL, preliminary)))
        assert ui.pane.selected == console_states.FIREWALL.key
