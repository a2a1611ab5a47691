"""The glossary in the console: from the help, and by a word that is typed."""

from __future__ import annotations

from tests.support import console_states
from tests.support.open_console import console


async def test_it_is_behind_the_help_and_each_word_can_be_typed() -> None:
    async with console(console_states.fresh()) as it:
        await it.press("question_mark", "w")
        assert "STONITH" in it.text
        assert "Glossary" in it.text
        await it.press("w")
        assert "Glossary" not in it.text
        assert "previous step" in it.text
        await it.press("w", "escape", "question_mark")
        assert "Glossary" not in it.text
        assert "previous step" in it.text
        await it.press("escape", "colon", *"quorum", "enter")
        assert "majority" in it.text
