"""Adopting a running cluster from the cluster list, including while the operator does other things."""

import asyncio
from pathlib import Path

import pytest

from corotui.cluster.model import Node
from corotui.console.dialogs.base import Sheet
from corotui.console.widgets import MessageBar
from corotui.directory.directory import Directory
from corotui.errors import WorkError
from corotui.ssh.prompts import Prompter, Secret
from corotui.stack.facts.model import NodeFacts
from tests.support.console_states import CONF
from tests.support.discovery import fake_network
from tests.support.open_console import cluster_list
from tests.support.states import facts

pytestmark = pytest.mark.slow

ANSWER = facts("node1", conf=CONF.decode().replace("cluster_name: db", ""))


async def test_adopted_cluster_is_saved_and_opened(here: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def query(_: Node, prompter: Prompter) -> NodeFacts:
        assert await prompter.host_key("10.77.0.1", "10.77.0.1", 22, "ssh-ed25519", "SHA256:x")
        return ANSWER

    fake_network(monkeypatch, query)
    async with cluster_list(here, (80, 24)) as ui:
        await ui.press("a", *"root@10.77.0.1", "enter", *"web", "enter")
        assert ui.app.screen.problem, "the directory web already exists"
        await ui.press("2", "enter")
        await ui.until(lambda: isinstance(ui.app.screen, Sheet))
        await ui.press("y")
        await ui.until(lambda: ui.opened)
        assert ui.opened == here / "web2"
    assert [node.name for node in Directory.open(here / "web2").read_cluster().nodes] == ["node1", "node2", "node3"]


ADOPT = ("a", *"root@10.77.0.1", "enter", *"new", "enter")
"""The keys that adopt a cluster into the directory `new`."""


class SlowNode:
    """A node that responds only after the test sets `answers`."""

    def __init__(self) -> None:
        self.queried = asyncio.Event()
        self.answers = asyncio.Event()
        self.error: WorkError | None = None

    async def query(self, *_: object) -> NodeFacts:
        self.queried.set()
        await self.answers.wait()
        if self.error is not None:
            raise self.error
        return ANSWER


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> SlowNode:
    """The node through which a cluster is adopted."""
    node = SlowNode()
    fake_network(monkeypatch, node.query)
    return node


async def test_adoption_continues_while_another_cluster_is_open(here: Path, node: SlowNode) -> None:
    async with cluster_list(here) as ui:
        await ui.press(*ADOPT)
        await node.queried.wait()
        await ui.press("enter")
        assert ui.opened == here / "db"
        node.answers.set()
        await ui.until(lambda: here / "new" in ui.app.home.directories)
        await ui.settle()
        assert ui.opened == here / "db"
        await ui.press("q")
        assert "Adopted cluster new" in ui.text
        await ui.press("down", "enter")
        assert ui.opened == here / "new"


async def test_adoption_declines_prompts_while_another_cluster_is_open(
    here: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    connected = asyncio.Event()
    passwords: list[Secret | None] = []

    async def query(_: Node, prompter: Prompter) -> NodeFacts:
        await connected.wait()
        passwords.append(await prompter.password("10.77.0.1", "Password:"))
        raise WorkError("It needs a password.", node="node1")

    fake_network(monkeypatch, query)
    async with cluster_list(here) as ui:
        await ui.press(*ADOPT, "enter")
        assert ui.opened == here / "db"
        connected.set()
        await ui.until(lambda: passwords)
        assert passwords == [None]
        await ui.press("q")
        assert "It needs a password." in ui.text


@pytest.mark.parametrize("key", ["n", "question_mark", "slash"])
async def test_adopted_cluster_is_not_opened_while_a_dialog_or_input_field_is_active(
    here: Path, node: SlowNode, key: str
) -> None:
    async with cluster_list(here) as ui:
        await ui.press(*ADOPT, key)
        shown = ui.app.screen
        node.answers.set()
        await ui.until(lambda: here / "new" in ui.app.home.directories)
        await ui.press("w")
        assert (ui.app.screen, ui.app.session) == (shown, None)
        await ui.press("escape")
        assert "Adopted cluster new" in ui.text
        await ui.press("enter")
        assert ui.opened == here / "new"


async def test_adoption_error_is_shown_only_in_the_cluster_list(here: Path, node: SlowNode) -> None:
    node.error = WorkError("Its disk is full.", node="node1")
    async with cluster_list(here) as ui:
        await ui.press(*ADOPT)
        await node.queried.wait()
        await ui.press("enter")
        node.answers.set()
        await ui.until(lambda: "Its disk is full." in ui.app.screen_stack[0].query_one(MessageBar).text)
        assert ui.opened == here / "db"
        assert "Its disk is full." not in ui.text
        await ui.press("q")
        assert "Its disk is full." in ui.text


def content(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


async def test_quitting_cancels_adoption_and_leaves_no_directory(here: Path, node: SlowNode) -> None:
    async with cluster_list(here) as ui:
        await ui.press(*ADOPT)
        await node.queried.wait()
        await ui.press("q")
    assert content(here) == ["db", "web"]
