"""The glossary in the console's help and command line."""

from corotui.logs.messages.glossary import load_glossary
from tests.support import console_states
from tests.support.open_console import console


async def test_glossary_opens_from_help_and_from_a_term_typed_as_a_command() -> None:
    async with console(console_states.fresh()) as ui:
        await ui.press("question_mark", "w")
        assert "STONITH" in ui.text
        assert "─ Glossary" in ui.text
        await ui.press("w")
        assert "─ Glossary" not in ui.text
        assert "next match" in ui.text
        await ui.press("w", "escape", "question_mark")
        assert "─ Glossary" not in ui.text
        assert "next match" in ui.text
        await ui.press("escape", "colon", *"quorum", "enter")
        assert load_glossary()["quorum"] in ui.words
