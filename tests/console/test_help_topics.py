"""The help topics match the screens, and their commands exist."""

from __future__ import annotations

import shlex

import pytest

from corotui.cli.definitions import COMMANDS
from corotui.console.help_topics import TOPICS
from corotui.workflow.state import Step


def test_every_screen_has_a_help_topic() -> None:
    steps = [step.title() for step in Step]
    assert [topic.title for topic in TOPICS] == ["Clusters", *steps, "Doctor", "Review", "Incidents"]


@pytest.mark.parametrize("command", [command for topic in TOPICS for command in topic.commands])
def test_command_in_help_topic_parses(command: str) -> None:
    _, name, *arguments = shlex.split(command)
    COMMANDS[name].parser().parse_args(arguments)
