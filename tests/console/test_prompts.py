"""Questions of ssh: asked one at a time, declined by default, never kept."""

from __future__ import annotations

import asyncio
import contextvars
from copy import copy

import pytest
from textual import events

from corotui.console.dialogs import base as dialogs
from corotui.console.dialogs.prompter import ConsolePrompter
from tests.support import console_states, states
from tests.support.console_scenes import FINGERPRINT
from tests.support.open_console import console

HOST = ("10.77.0.1", 22, "ssh-ed25519", FINGERPRINT)


async def test_an_unknown_host_key_is_shown_and_refused_by_default() -> None:
    async with console(console_states.fresh()) as it:
        asked = await it.asked(it.ask.host_key("node1", *HOST))
        assert FINGERPRINT in it.text
        assert "[n refuse]" in it.text
        await it.press("enter")
        assert await asked is False


async def test_a_host_key_can_be_compared_whatever_its_type_and_the_width() -> None:
    async with console(console_states.fresh(), (60, 24)) as it:
        question = it.ask.host_key("node1", "10.77.0.1", 22, "ecdsa-sha2-nistp256", FINGERPRINT)
        asked = await it.asked(question)
        assert "ssh-keygen -lf /etc/ssh/ssh_host_ecdsa_key.pub" in it.words
        assert FINGERPRINT in "".join(it.text.split())
        await it.press("enter")
        assert await asked is False


async def test_questions_of_several_nodes_come_one_after_another() -> None:
    async with console(console_states.fresh()) as it:
        asked = [
            asyncio.create_task(it.ask.host_key(name, "10.77.0.1", 2222, "ssh-ed25519", FINGERPRINT))
            for name in states.NAMES
        ]
        for name in states.NAMES:
            await it.settle()
            assert f"First contact with {name}" in it.text
            assert "10.77.0.1 port 2222" in it.text
            await it.press("y")
        assert await asyncio.gather(*asked) == [True, True, True]


async def test_a_password_is_never_shown() -> None:
    async with console(console_states.fresh()) as it:
        asked = await it.asked(it.ask.sudo_password("node1", "ec2-user", ()))
        assert "sudo on node1 asks for ec2-user's password." in it.words
        assert "used on node1 only" in it.words
        await it.press(*"geheim")
        assert "geheim" not in it.text
        await it.press("enter")
        answer = await asked
        assert (answer.password.text(), answer.nodes) == ("geheim", ("node1",))
        assert not any("geheim" in entry.text for entry in it.session.activity_log.entries)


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
async def test_a_password_goes_to_the_nodes_that_the_operator_read_and_chose(
    keys: list[str], nodes: tuple[str, ...]
) -> None:
    async with console(console_states.fresh()) as it:
        asked = await it.asked(it.ask.sudo_password("node1", "ec2-user", ["node2", "node3"]))
        assert "node2 and node3 can be given it too" in it.words
        await it.press(*"geheim", *keys)
        answer = await asked
        assert ((answer and answer.nodes) or ()) == nodes
        assert answer is None or answer.password.text() == "geheim"


async def test_a_question_may_come_from_a_task_that_is_none_of_the_consoles() -> None:
    """asyncssh asks from a callback of its connection, which knows no Textual app."""
    async with console(console_states.fresh()) as it:
        question = it.ask.passphrase("/home/me/.ssh/id_ed25519")
        asked = asyncio.create_task(question, context=contextvars.Context())
        await it.settle()
        assert "is protected by a passphrase" in it.words
        await it.press(*"geheim", "enter")
        secret = await asked
        assert secret.text() == "geheim"


@pytest.fixture
def restless(monkeypatch: pytest.MonkeyPatch) -> None:
    """The operator never stops typing for long enough."""
    monkeypatch.setattr(dialogs, "PAUSE", 3600)


@pytest.mark.usefixtures("restless")
async def test_what_is_typed_while_a_plan_is_made_does_not_answer_the_question_about_it() -> None:
    async with console(console_states.ring_with_device()) as it:
        await it.press_blindly("v", "y", "right", "enter", "y", "escape")
        assert "Remove the quorum device" in it.text
        assert "remove_device" not in it.did


@pytest.mark.usefixtures("restless")
async def test_a_command_that_is_being_typed_is_not_sent_as_a_password() -> None:
    async with console(console_states.fresh()) as it:
        await it.press_blindly(":", "r", "i")
        asked = asyncio.create_task(it.ask.sudo_password("node1", "ec2-user", ["node2", "node3"]))
        await it.press_blindly("n", "g", "enter", "escape")
        assert len(it.app.screen_stack) == 2
        assert not asked.done()


@pytest.mark.usefixtures("restless")
@pytest.mark.parametrize(("begun", "rest"), [(events.Key("g", "g"), "heim"), (events.Paste("geheim"), "")])
async def test_a_password_that_was_begun_too_early_is_typed_anew(
    begun: events.Event, rest: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Whoever answered the question of another node types on at once, and hesitates then."""
    monkeypatch.setattr(dialogs, "LINE_PAUSE", 3600)
    async with console(console_states.fresh()) as it:
        asked = asyncio.create_task(it.ask.password("node2", "Password:"))
        await it.let_widgets_work()
        for pause in (3600, 0.01):
            monkeypatch.setattr(dialogs, "PAUSE", pause)
            it.app.post_message(copy(begun))
            await it.let_widgets_work()
        await asyncio.sleep(0.05)
        await it.press_blindly(*rest, "enter")
        await it.settle()
        assert "What you typed was not taken" in it.words
        await it.press(*"geheim", "enter")
        secret = await asked
        assert secret.text() == "geheim"


async def test_a_question_that_came_unexpectedly_marks_its_answer_once_it_takes_keys(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(dialogs, "PAUSE", 1.0)
    async with console(console_states.ring_with_device()) as it:
        await it.press_blindly("v", "y")
        while "n not now" not in it.text:
            await it.let_widgets_work()
        assert "[n not now]" not in it.text
        await it.settle()
        assert "[n not now]" in it.text
        await it.press("y")
        assert "remove_device" in it.did


async def test_without_a_screen_everything_is_declined() -> None:
    ask = ConsolePrompter()
    assert await ask.host_key("n", "h", 22, "k", FINGERPRINT) is False
    assert await ask.password("n", "Password:") is None


async def test_a_question_that_is_no_longer_asked_goes_away() -> None:
    async with console(console_states.fresh()) as it:
        asked = await it.asked(it.ask.password("node1", "Password:"))
        assert len(it.app.screen_stack) == 2
        asked.cancel()
        await it.settle()
        assert len(it.app.screen_stack) == 1


async def test_a_key_pressed_twice_answers_once() -> None:
    async with console(console_states.fresh()) as it:
        asked = await it.asked(it.ask.host_key("node1", *HOST))
        it.app.simulate_key("enter")
        it.app.simulate_key("enter")
        it.app.simulate_key("escape")
        await it.settle()
        assert await asked is False
        assert len(it.app.screen_stack) == 1


async def test_a_screen_that_goes_declines_the_open_question() -> None:
    async with console(console_states.fresh()) as it:
        asked = await it.asked(it.ask.password("node1", "Password:"))
        it.app.detach()
        assert await asked is None
