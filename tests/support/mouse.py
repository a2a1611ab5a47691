"""Clicks on what the console shows."""

from tests.support.open_console import Console


async def click(ui: Console, text: str, times: int = 1) -> None:
    """Click on the first place below the header where the screen has a text."""
    y = next(number for number, line in enumerate(ui.lines) if text in line and number > 0)
    await ui.pilot.click(offset=(ui.lines[y].index(text), y), times=times)
    await ui.settle()
