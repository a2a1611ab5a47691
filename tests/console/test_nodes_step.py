"""The Nodes step of a new cluster."""

import os
from dataclasses import replace
from pathlib import Path

from textual.events import Paste

from corotui.cluster.events import Connection
from corotui.cluster.model import Node
from corotui.console.dialogs.node_form import NamesForm
from corotui.errors import NodeUnreachableError
from corotui.ssh.prompts import UnknownKey
from corotui.workflow.state import NodeStatus, Step, WorkflowState
from tests.support import console_states
from tests.support.open_console import console
from tests.support.setup_states import evaluated, machines
from tests.support.states import facts, workflow_state

REFUSED = NodeUnreachableError("refused", node="n", stage="connect", next_step="Use --flag.", form_step="Check it.")


def by_address() -> WorkflowState:
    """Return two connected nodes that have the same host name."""
    state = workflow_state()
    hosts = ("10.77.0.1", "10.77.0.2")
    nodes = tuple(
        NodeStatus(host, Connection.CONNECTED, facts=replace(facts(host), hostname="db-node1"), live=True)
        for host in hosts
    )
    cluster = replace(state.cluster, nodes=tuple(Node(host, host) for host in hosts))
    return replace(console_states.fresh(), cluster=cluster, nodes=nodes)


async def test_enter_adds_nodes_and_localhost_is_local_unless_it_is_a_tunnel() -> None:
    async with console(console_states.empty()) as ui:
        await ui.press("enter")
        ui.app.post_message(Paste("localhost tunnel=localhost:2222"))
        await ui.press("down", "enter")
        added = [(node.name, node.local) for node in ui.workflow.state.cluster.nodes]
        assert added == [(os.uname().nodename.partition(".")[0], True), ("tunnel", False)]


async def test_failed_node_is_selected_and_its_default_name_follows_the_host() -> None:
    state = by_address()
    failed = NodeStatus("10.77.0.2", Connection.FAILED, REFUSED.what, failure=REFUSED)
    async with console(state) as ui:
        await ui.become(replace(state, nodes=(state.nodes[0], failed)))
        assert REFUSED.form_step in ui.words
        assert REFUSED.next_step not in ui.words
        await ui.press("e")
        await ui.press("end", "2", "down", "down", "u", "up", "up", "up", "space", "enter")
        nodes = ui.workflow.state.cluster.nodes
        assert [(node.name, node.ssh.user) for node in nodes] == [("10.77.0.1", "u"), ("10.77.0.22", "u")]


async def test_equal_host_names_prompt_for_distinct_names(tmp_path: Path) -> None:
    async with console(replace(by_address(), directory=str(tmp_path))) as ui:
        await ui.press("enter")
        assert isinstance(ui.app.screen, NamesForm), ui.text
        assert list(ui.app.screen.form.values.values()) == ["db-node2", "db-node3"]
        for digit in "13":  # the other machine's host name, then its node name
            await ui.press("end", "backspace", digit, "enter")
            assert "replace_nodes" not in ui.called
        await ui.press("end", "0", "enter")
        assert ui.workflow.state.node_names == ("db-node3", "db-node30")


async def test_enter_exchanges_hosts_that_are_mixed_up() -> None:
    state = machines(None, hostname="node2")
    second = replace(state.nodes[1], facts=replace(state.nodes[1].facts, hostname="node3"))
    state = evaluated(replace(state, step=Step.NODES, nodes=(state.nodes[0], second, state.nodes[2])))
    one, two, three = (node.host for node in state.cluster.nodes)
    async with console(state) as ui:
        assert f"node2 at {three}" in ui.words
        await ui.press("enter")
        listed = [(node.name, node.host) for node in ui.workflow.state.cluster.nodes]
        assert listed == [("node1", one), ("node2", three), ("node3", two)]


async def test_failed_addition_to_a_running_cluster_keeps_the_form() -> None:
    async with console(replace(console_states.ring(), step=Step.NODES)) as ui:
        await ui.press("a", "n")
        ui.workflow.refuse = REFUSED
        await ui.press("enter")
        await ui.until(lambda: REFUSED.form_step in ui.words)
        assert "propose_additions" in ui.called
        assert ui.pane.form.fields.values["machines"] == "n"
        assert ui.pane.is_typing


async def test_accepting_all_host_keys_first_shows_each_of_them() -> None:
    keys = [UnknownKey(f"n{number}", "h", 22, "ssh-ed25519", f"SHA256:{number:043}") for number in range(16)]
    async with console(console_states.fresh()) as ui:
        pending = await ui.open_prompt(ui.prompter.all_host_keys(keys))
        shown = ""
        for _ in range(2):
            assert not pending.done()
            shown += ui.text
            await ui.press("y")
        assert pending.result() is True
        assert all(key.fingerprint in shown for key in keys)
