"""States and helpers for the tests of the Configuration page."""

from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

from corotui.cluster.model import Cluster, Node
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.stack.facts.model import Address, Interface
from corotui.workflow.state import NodeStatus, Step, WorkflowState
from tests.support import console_states, states
from tests.support.console_states import CONF
from tests.support.open_console import Console, console
from tests.support.screen_emulator import words_of


def two_link_conf(count: int) -> bytes:
    nodes = tuple(NodeSpec(f"node{i}", i, (f"10.77.0.{i}", f"10.78.0.{i}")) for i in range(1, count + 1))
    return generate_conf(ClusterSpec("db", nodes))


def cluster(data: bytes | None = CONF, *, running: bytes | None = None, count: int = 3) -> WorkflowState:
    """Return the Configuration step for nodes with eth0 and eth1. `running` is the file of a running cluster."""
    nodes = []
    for number in range(1, count + 1):
        conf = running.decode() if running else None
        facts = states.facts("node1", running=int(running is not None), conf=conf)
        addresses = [Address(ip_address(f"10.{77 + link}.0.{number}"), 24) for link in (0, 1)]
        interfaces = tuple(Interface(f"eth{link}", up=True, addresses=(addresses[link],)) for link in (0, 1))
        name = f"node{number}"
        nodes.append(NodeStatus(name, facts=replace(facts, node=name, hostname=name, interfaces=interfaces)))
    return replace(
        console_states.at(Step.CONFIGURATION),
        cluster=Cluster("db", tuple(Node(node.name, node.name) for node in nodes)),
        nodes=tuple(nodes),
        conf=data,
        chosen_links=(states.link(0).network,),
    )


def editing(
    data: bytes | None = CONF, size: tuple[int, int] = (80, 24), *, running: bytes | None = None, **options: Any
) -> AbstractAsyncContextManager[Console]:
    return console(cluster(data, running=running), size, **options)


def panel(ui: Console, title: str) -> str:
    """Return the words of the panel with this title, including those in its border."""
    top = next(number for number, line in enumerate(ui.lines) if f"╭─ {title}" in line)
    left = ui.lines[top].index(f"╭─ {title}")
    right = ui.lines[top].index("╮", left)
    bottom = next(number for number in range(top, len(ui.lines)) if ui.lines[number][left] == "╰")
    return words_of("\n".join(line[left + 1 : right].strip("─▌") for line in ui.lines[top : bottom + 1]))


def cursor_line(ui: Console) -> str:
    editor = ui.pane.editor
    return str(editor.document[editor.cursor_location[0]])


async def go_to(ui: Console, text: str) -> None:
    """Start typing at the end of the first line that contains a text."""
    if not ui.pane.is_typing:
        await ui.press("e")
    await ui.press_at_once("ctrl+home", "ctrl+f", *text, "enter", "end")
    ui.pane.clear_search()
