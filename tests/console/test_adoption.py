"""A running cluster that is adopted from the list of clusters, and what the operator does meanwhile."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from corotui.cluster.events import EventSink
from corotui.cluster.model import Node
from corotui.console.dialogs.base import Sheet
from corotui.console.widgets import MessageBar
from corotui.directory import Directory
from corotui.errors import WorkError
from corotui.facts.model import NodeFacts
from corotui.ssh.prompts import Prompter, Secret
from tests.support.console_states import CONF
from tests.support.open_console import cluster_list
from tests.support.states import facts

ANSWER = facts("node1", conf=CONF.decode().replace("cluster_name: db", ""))


async def test_a_running_cluster_is_adopted_and_opened(here: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def ask(_: Node, __: Path, prompter: Prompter, ___: EventSink) -> NodeFacts:
        assert await prompter.host_key("10.77.0.1", "10.77.0.1", 22, "ssh-ed25519", "SHA256:x")
        return ANSWER

    monkeypatch.setattr("corotui.workflow.clusters._ask", ask)
    async with cluster_list(here, (80, 24)) as it:
        await it.press("a", *"root@10.77.0.1", "enter", *"web", "enter")
        assert "not empty" in it.words
        await it.press("2", "enter")
        await it.until(lambda: isinstance(it.app.screen, Sheet))
        await it.press("y")
        await it.until(lambda: it.opened)
        assert it.opened == here / "web2"
    assert [node.name for node in Directory.open(here / "web2").read_cluster().nodes] == ["node1", "node2", "node3"]


ADOPT = ("a", *"root@10.77.0.1", "enter", *"new", "enter")
"""Keys that adopt a cluster through a node."""


class SlowNode:
    """Answers when it is told to."""

    def __init__(self) -> None:
        self.asked = asyncio.Event()
        self.answers = asyncio.Event()
        self.error: WorkError | None = None

    async def ask(self, *_: object) -> NodeFacts:
        self.asked.set()
        await self.answers.wait()
        if self.error is not None:
            raise self.error
        return ANSWER


@pytest.fixture
def node(monkeypatch: pytest.MonkeyPatch) -> SlowNode:
    """The node through which a cluster is adopted."""
    node = SlowNode()
    monkeypatch.setattr("corotui.workflow.clusters._ask", node.ask)
    return node


async def test_it_goes_on_while_another_cluster_is_open(here: Path, node: SlowNode) -> None:
    async with cluster_list(here) as it:
        await it.press(*ADOPT)
        await node.asked.wait()
        await it.press("enter")
        assert it.opened == here / "db"
        node.answers.set()
        await it.until(lambda: here / "new" in it.app.home.directories)
        await it.settle()
        assert it.opened == here / "db"
        await it.press("q")
        assert "The cluster new was adopted." in it.text
        await it.press("down", "enter")
        assert it.opened == here / "new"


async def test_it_asks_nothing_while_another_cluster_is_open(here: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    connected, passwords = asyncio.Event(), list[Secret | None]()

    async def ask(_: Node, __: Path, prompter: Prompter, ___: EventSink) -> NodeFacts:
        await connected.wait()
        passwords.append(await prompter.password("10.77.0.1", "Password:"))
        raise WorkError("It needs a password.", node="node1")

    monkeypatch.setattr("corotui.workflow.clusters._ask", ask)
    async with cluster_list(here) as it:
        await it.press(*ADOPT, "enter")
        assert it.opened == here / "db"
        connected.set()
        await it.until(lambda: passwords)
        assert passwords == [None]
        await it.press("q")
        assert "It needs a password." in it.text


@pytest.mark.parametrize("key", ["n", "question_mark", "slash"])
async def test_it_opens_over_nothing_that_takes_keys(here: Path, node: SlowNode, key: str) -> None:
    async with cluster_list(here) as it:
        await it.press(*ADOPT, key)
        shown = it.app.screen
        node.answers.set()
        await it.until(lambda: here / "new" in it.app.home.directories)
        await it.press("w")
        assert (it.app.screen, it.app.session) == (shown, None)
        await it.press("escape")
        assert "The cluster new was adopted." in it.text
        await it.press("enter")
        assert it.opened == here / "new"


async def test_its_failure_is_said_in_the_list_and_not_in_another_cluster(here: Path, node: SlowNode) -> None:
    node.error = WorkError("Its disk is full.", node="node1")
    async with cluster_list(here) as it:
        await it.press(*ADOPT)
        await node.asked.wait()
        await it.press("enter")
        node.answers.set()
        await it.until(lambda: "Its disk is full." in it.app.screen_stack[0].query_one(MessageBar).text)
        assert it.opened == here / "db"
        assert "Its disk is full." not in it.text
        await it.press("q")
        assert "Its disk is full." in it.text


def content(folder: Path) -> list[str]:
    return sorted(path.name for path in folder.iterdir())


async def test_it_ends_with_the_list_and_leaves_nothing(here: Path, node: SlowNode) -> None:
    async with cluster_list(here) as it:
        await it.press(*ADOPT)
        await node.asked.wait()
        await it.press("q")
    assert content(here) == ["db", "web"]
