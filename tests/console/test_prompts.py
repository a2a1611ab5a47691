"""ssh prompts appear one at a time, are declined by default, and never store secrets."""

import asyncio
import contextvars
from copy import copy
from unittest.mock import Mock

import pytest
from textual import events

from corotui.console.dialogs import base as dialogs
from corotui.console.dialogs.confirm import DangerDialog
from corotui.console.dialogs.prompter import ConsolePrompter
from corotui.engine.approve.plan_text import describe_plan
from corotui.engine.predict.impact import Impact, ServiceEffect, ServiceImpact
from tests.support import console_states, states
from tests.support.console_scenes import FINGERPRINT
from tests.support.open_console import console

HOST = ("10.77.0.1", 22, "ssh-ed25519", FINGERPRINT)


async def test_unknown_host_key_is_shown_and_rejected_by_default() -> None:
    async with console(console_states.fresh()) as ui:
        pending = await ui.open_prompt(ui.prompter.host_key("node1", *HOST))
        assert FINGERPRINT in ui.text
        assert "[n Reject]" in ui.text
        await ui.press("enter")
        assert await pending is False


async def test_host_key_prompt_shows_full_fingerprint_on_a_narrow_screen() -> None:
    async with console(console_states.fresh(), (60, 24)) as ui:
        question = ui.prompter.host_key("node1", "10.77.0.1", 22, "ecdsa-sha2-nistp256", FINGERPRINT)
        pending = await ui.open_prompt(question)
        assert "ssh-keygen -lf /etc/ssh/ssh_host_ecdsa_key.pub" in ui.words
        assert FINGERPRINT in ui.words.replace(" ", "")
        await ui.press("enter")
        assert await pending is False


async def test_prompts_of_several_nodes_appear_one_at_a_time() -> None:
    async with console(console_states.fresh()) as ui:
        pending = [
            asyncio.create_task(ui.prompter.host_key(name, "10.77.0.1", 2222, "ssh-ed25519", FINGERPRINT))
            for name in states.NAMES
        ]
        for name in states.NAMES:
            await ui.settle()
            assert f"host key for {name}" in ui.text
            assert "10.77.0.1 port 2222" in ui.text
            await ui.press("y")
        assert await asyncio.gather(*pending) == [True, True, True]


async def test_password_is_never_shown_or_logged() -> None:
    async with console(console_states.fresh()) as ui:
        pending = await ui.open_prompt(ui.prompter.sudo_password("node1", "ec2-user", ()))
        assert "ec2-user's password" in ui.words
        assert "only on node1" in ui.words
        await ui.press(*"secret")
        assert "secret" not in ui.text
        await ui.press("enter")
        answer = await pending
        assert (answer.password.text(), answer.nodes) == ("secret", ("node1",))
        assert not any("secret" in entry.text for entry in ui.session.activity_log.entries)


@pytest.mark.parametrize(
    ("keys", "nodes"),
    [
        (["enter"], ("node1", "node2", "node3")),
        (["ctrl+o"], ("node1",)),
        (["tab", "right", "enter"], ("node1",)),
        (["tab", "left", "enter"], ("node1", "node2", "node3")),
        (["escape"], ()),
    ],
)
async def test_sudo_password_applies_only_to_the_chosen_nodes(keys: list[str], nodes: tuple[str, ...]) -> None:
    async with console(console_states.fresh()) as ui:
        pending = await ui.open_prompt(ui.prompter.sudo_password("node1", "ec2-user", ["node2", "node3"]))
        assert "node2 and node3" in ui.words
        await ui.press(*"secret", *keys)
        answer = await pending
        assert ((answer and answer.nodes) or ()) == nodes
        assert answer is None or answer.password.text() == "secret"


async def test_prompt_works_from_a_task_without_app_context() -> None:
    """asyncssh prompts from a connection callback, which runs outside the Textual app's context."""
    async with console(console_states.fresh()) as ui:
        question = ui.prompter.passphrase("/home/me/.ssh/id_ed25519")
        pending = asyncio.create_task(question, context=contextvars.Context())
        await ui.settle()
        assert "is protected by a passphrase" in ui.words
        await ui.press(*"secret", "enter")
        secret = await pending
        assert secret.text() == "secret"


@pytest.fixture
def never_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make unexpected dialogs wait indefinitely for the operator to pause."""
    monkeypatch.setattr(dialogs, "PAUSE", 3600)


@pytest.mark.usefixtures("never_pauses")
async def test_keys_typed_during_planning_do_not_answer_the_prompt() -> None:
    async with console(console_states.ring_with_device()) as ui:
        await ui.press_blindly("v", "y", "right", "enter", "y", "escape")
        assert "Remove the quorum device" in ui.text
        assert "remove_device" not in ui.called


@pytest.mark.usefixtures("never_pauses")
async def test_partly_typed_command_is_not_sent_as_a_password() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press_blindly(":", "r", "i")
        pending = asyncio.create_task(ui.prompter.sudo_password("node1", "ec2-user", ["node2", "node3"]))
        await ui.press_blindly("n", "g", "enter", "escape")
        assert len(ui.app.screen_stack) == 2
        assert not pending.done()


@pytest.mark.usefixtures("never_pauses")
@pytest.mark.parametrize(("begun", "rest"), [(events.Key("s", "s"), "cret"), (events.Paste("secret"), "")])
async def test_password_typed_too_early_is_discarded_completely(
    begun: events.Event, rest: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After answering another node's prompt, the operator starts typing immediately and then hesitates."""
    monkeypatch.setattr(dialogs, "LINE_PAUSE", 3600)
    async with console(console_states.fresh()) as ui:
        pending = asyncio.create_task(ui.prompter.password("node2", "Password:"))
        await ui.process_messages()
        for pause in (3600, 0.01):
            monkeypatch.setattr(dialogs, "PAUSE", pause)
            ui.app.post_message(copy(begun))
            await ui.process_messages()
        await asyncio.sleep(0.05)
        await ui.press_blindly(*rest, "enter")
        await ui.settle()
        assert "input was ignored" in ui.words
        await ui.press(*"secret", "enter")
        secret = await pending
        assert secret.text() == "secret"


async def test_unexpected_prompt_highlights_no_button_until_it_starts_accepting_input(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(dialogs, "PAUSE", 1.0)
    async with console(console_states.ring_with_device()) as ui:
        await ui.press_blindly("v", "y")
        while "n Cancel" not in ui.text:
            await ui.process_messages()
        assert "[n Cancel]" not in ui.text
        await ui.settle()
        assert "[n Cancel]" in ui.text
        await ui.press("y")
        assert "remove_device" in ui.called


async def test_unexpected_prompt_accepts_input_if_the_pause_is_over_before_its_timer_starts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """That happens on a busy machine, or if the console is suspended at that moment."""
    monkeypatch.setattr(dialogs, "PAUSE", 1e-9)
    async with console(console_states.ring_with_device()) as ui:
        await ui.press("v", "y")
        assert "remove_device" in ui.called


async def test_prompts_are_declined_if_no_console_screen_is_open() -> None:
    ask = ConsolePrompter()
    assert await ask.host_key("n", "h", 22, "k", FINGERPRINT) is False
    assert await ask.password("n", "Password:") is None


async def test_canceled_prompt_closes_its_dialog() -> None:
    async with console(console_states.fresh()) as ui:
        pending = await ui.open_prompt(ui.prompter.password("node1", "Password:"))
        assert len(ui.app.screen_stack) == 2
        pending.cancel()
        await ui.settle()
        assert len(ui.app.screen_stack) == 1


async def test_repeated_key_presses_answer_a_prompt_only_once() -> None:
    async with console(console_states.fresh()) as ui:
        pending = await ui.open_prompt(ui.prompter.host_key("node1", *HOST))
        ui.app.simulate_key("enter")
        ui.app.simulate_key("enter")
        ui.app.simulate_key("escape")
        await ui.settle()
        assert await pending is False
        assert len(ui.app.screen_stack) == 1


async def test_closing_the_screen_declines_the_open_prompt() -> None:
    async with console(console_states.fresh()) as ui:
        pending = await ui.open_prompt(ui.prompter.password("node1", "Password:"))
        ui.app.detach()
        assert await pending is None


async def test_lasting_outage_comes_first_and_needs_the_clusters_name() -> None:
    impact = Impact(services=(ServiceImpact("shopdb", ServiceEffect.STAYS_DOWN, until=("node1",)),))
    answers: list[str | None] = []
    async with console(console_states.fresh(), (80, 24)) as ui:
        dialog = DangerDialog(
            "Stop", describe_plan(Mock(impact=impact, failed_checks=()), ["A step."] * 40, (), ["$ true"]), "db"
        )
        await ui.app.push_screen(dialog, answers.append)
        await ui.settle()
        assert ui.text.index("shopdb") < ui.text.index("A step.")
        await ui.press("tab")
        assert "$ true" in ui.text
        await ui.press("y", "enter")
        assert answers == []
        await ui.press("backspace", *"db", "enter")
        assert answers == ["y"]


async def test_skipped_sudo_prompt_returns_only_after_a_request_of_the_operator() -> None:
    async with console(console_states.ring()) as ui:
        await ui.open_prompt(ui.prompter.sudo_password("node1", "admin", ()))
        await ui.press("escape", "down")
        retry = await ui.open_prompt(ui.prompter.sudo_password("node1", "admin", ()))
        assert retry.result() is None
        await ui.press("r")
        requested = await ui.open_prompt(ui.prompter.sudo_password("node1", "admin", ()))
        await ui.press("x", "enter")
        assert requested.result().nodes == ("node1",)
