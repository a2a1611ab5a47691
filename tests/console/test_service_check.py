"""The console's dialog for a service's check, and what the overview says with and without one."""

from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.console.dialogs.check_form import CheckForm
from corotui.monitor.services.check_examples import POSTGRESQL
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.checks import with_checks
from corotui.workflow.service_checks import CheckSetup
from tests.support import overviews
from tests.support.open_console import console
from tests.support.states import NOW

STATE = overviews.database()
FAILED = ServiceCheckResult("pgsql", CheckOutcome.FAILED, "node2", "ERROR: read-only", at=NOW)


@pytest.fixture
def setup(monkeypatch) -> type[CheckSetup]:
    monkeypatch.setattr(CheckSetup, "try_once", AsyncMock(return_value=FAILED))
    monkeypatch.setattr(CheckSetup, "save", Mock())
    return CheckSetup


async def test_dialog_shows_the_whole_check_tries_it_and_only_then_saves_it(setup) -> None:
    async with console(STATE) as ui:
        await ui.press("H")
        assert POSTGRESQL.check in ui.words
        setup.try_once.assert_not_called()
        await ui.press("enter")
        await ui.until(lambda: FAILED.error in ui.words)
        setup.save.assert_not_called()
        await ui.press("end", "x", "enter")
        await ui.until(lambda: FAILED.error in ui.words)
        setup.save.assert_not_called()
        await ui.press("enter")
        setup.save.assert_called_once_with("pgsql", f"{POSTGRESQL.check}x")
        assert setup.try_once.await_count == 2


async def test_escape_saves_nothing_and_a_password_is_not_tried(setup) -> None:
    async with console(STATE) as ui:
        await ui.press("H", "end", "ctrl+u", *"mysql -pabc", "enter")
        assert ui.app.screen.problem
        await ui.press("escape")
        assert not isinstance(ui.app.screen, CheckForm)
    setup.try_once.assert_not_called()
    setup.save.assert_not_called()


async def test_read_only_console_has_no_dialog() -> None:
    async with console(STATE, readonly=True) as ui:
        await ui.press("H")
        assert not isinstance(ui.app.screen, CheckForm)


async def test_overview_says_once_that_clients_are_not_tested_until_a_check_decides() -> None:
    async with console(STATE) as ui:
        assert ui.words.count("not tested") == 1
        await ui.become(replace(STATE, ring=with_checks(STATE.ring, [replace(FAILED, outcome=CheckOutcome.PASSED)])))
        assert "not tested" not in ui.words
        await ui.become(replace(STATE, ring=with_checks(STATE.ring, [FAILED])))
        assert "pgsql" in ui.lines[0]
        assert "healthy" not in ui.lines[0]
        assert ui.words.count(FAILED.error) == 1
