"""The keys of the Prerequisites and Network steps, and the failure of a rollout."""

from dataclasses import replace

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Severity
from corotui.workflow.state import Step
from tests.support import console_states as states
from tests.support.open_console import console


async def test_commands_and_the_notes_of_other_checks_are_shown_only_on_request():
    note = Finding(Severity.INFO, "operator-clock", "a-note", "node1", basis=SEEN)
    async with console(replace(states.lacking(), findings_by_step={Step.PREREQUISITES: (*states.MISSING, note)})) as ui:
        assert "a-note" not in ui.text
        await ui.press("o")
        assert "a-note" in ui.text
        assert "nft insert" not in ui.text
        await ui.press("v")
        assert "nft insert" in ui.text


async def test_network_step_probes_once_without_a_key_and_folds_name_warnings():
    async with console(states.network()) as ui:
        assert "127.0.1.1" not in ui.text
        await ui.press("o")
        assert "127.0.1.1" in ui.text
        assert ui.workflow.calls.count(("probe",)) == 1


async def test_ignoring_an_error_takes_the_name_of_the_cluster():
    async with console(states.probed()) as ui:
        await ui.press("I", "y", "enter")
        assert not ui.workflow.state.ignored_codes
        await ui.press("backspace", *"db", "enter")
        assert ui.workflow.state.ignored_codes == {"udp-blocked"}


async def test_failure_of_a_rollout_stays_whole_after_leaving_the_step():
    error = f"{'The cluster did not form. ' * 20}last-word"
    async with console(replace(states.rolling(running=False, error=error), error="")) as ui:
        await ui.press("left", "right")
        assert ui.text.count("last-word") == 1


async def test_planning_again_replaces_the_failure_of_a_rollout():
    async with console(replace(states.rolling(running=False, error="The cluster did not form."), error="")) as ui:
        assert ("dismiss_result",) not in ui.workflow.calls
        await ui.press("r")
        assert ui.workflow.calls[-2:] == [("dismiss_result",), ("plan",)]
