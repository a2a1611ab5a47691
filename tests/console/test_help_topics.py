"""The help topics match the screens, and their commands exist."""

import shlex

import pytest

from corotui.cli.definitions import COMMANDS
from corotui.console.help_topics import TOPICS
from corotui.console.navigation import SETUP_STEPS
from tests.support import overviews
from tests.support.open_console import console


def test_every_screen_has_a_help_topic() -> None:
    steps = [step.title() for step in SETUP_STEPS]
    screens = ["Done", "Overview", "Details", "Logs", "Ring", "Doctor", "Review", "Failover test", "Incidents"]
    assert [topic.title for topic in TOPICS] == ["Clusters", *steps, *screens]


@pytest.mark.parametrize("command", [command for topic in TOPICS for command in topic.commands])
def test_command_in_help_topic_parses(command: str) -> None:
    _, name, *arguments = shlex.split(command)
    COMMANDS[name].parser().parse_args(arguments)


async def test_wide_help_has_two_columns_of_keys_and_explains_the_picture_of_the_overview() -> None:
    async with console(overviews.database(), (160, 48)) as ui:
        await ui.press("question_mark")
        assert any("This screen" in line and "Go to" in line for line in ui.lines)
        await ui.press("pagedown")
        assert "□ A vote that is missing." in ui.words
