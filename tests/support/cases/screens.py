"""Shows a recorded case in the console, and reads the sentences of a screen."""

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

import pytest

from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.workflow.diagnosis.announcements import diagnosed_event
from corotui.workflow.diagnosis.doctor import Doctor
from corotui.workflow.state import Step, WorkflowState
from corotui.workflow.status import StatusQuery
from tests.support.cases.recordings import RecordedCase
from tests.support.open_console import Console, console

SIZES = ((80, 24), (160, 48))
SCREENS = {"overview": "1", "ring": "2", "doctor": "3"}
_MIN_WORDS = 4
_DECORATION = re.compile(r"[▌✗!✓▸·~◐]|\b\d\d:\d\d:\d\d\b|\(likely\)")


def monitored_state(case: RecordedCase) -> WorkflowState:
    """Return the state of a console that has seen the case's cluster and diagnosed it."""
    rings, doctors = [], []
    query, diagnose = StatusQuery.query, Doctor.diagnose

    async def keep_ring(status, **options):
        rings.append(await query(status, **options))
        return rings[-1]

    async def keep_doctor(doctor, at):
        doctors.append(doctor)
        await diagnose(doctor, at)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(StatusQuery, "query", keep_ring)
        patch.setattr(Doctor, "diagnose", keep_doctor)
        case.replay("status", "--json")
        case.replay("doctor", "--json")
    (ring,), (doctor,) = rings, doctors
    diagnosis = replace(doctor.state.diagnosis, symptoms=symptoms_of(ring))
    events = [diagnosed_event(finding, diagnosis.guidance.step_for(finding)) for finding in diagnosis.problems]
    events = [replace(event, at=diagnosis.at) for event in events]
    return replace(doctor.state, step=Step.RING, ring=ring, diagnosis=diagnosis, ring_events=tuple(events))


async def screens_of(states: Mapping[str, WorkflowState]) -> dict[tuple[str, str, int], list[str]]:
    """Return the text of each part of each screen, by the name of the state, the screen and its width."""
    screens = {}
    for size in SIZES:
        async with console(next(iter(states.values())), size) as ui:
            for name, key in SCREENS.items():
                await ui.press(key)
                for case, state in states.items():
                    ui.app.style_context.now = partial(max, [view.taken_at for view in state.ring.nodes])
                    ui.workflow.guidance = state.diagnosis.guidance
                    await ui.become(state)
                    screens[case, name, size[0]] = _parts(ui)
    return screens


def _parts(ui: Console) -> list[str]:
    """The parts of a wide screen are side by side, so each is cut out of the lines."""
    lines = ui.lines
    regions = [widget.region for widget in ui.session.screen.query("RowList, StatusLine, MessageBar, RingPicture")]
    return ["\n".join(line[area.x : area.right] for line in lines[area.y : area.bottom]) for area in regions]


def words_of(text: str) -> str:
    """Return a text without its marks, times, line breaks and capitals."""
    lines = (_DECORATION.sub(" ", line.rstrip()) for line in text.splitlines())
    return " ".join(" ".join(lines).lower().split())


def repeated_sentences(parts: list[str]) -> list[str]:
    """Return the sentences of a screen that appear there again, also within another text."""
    whole = " ".join(map(words_of, parts))
    sentences = Counter()
    for part in parts:
        for paragraph in re.split(r"\n\s*\n|\n[ ▌]*[✗!✓▸·~] ", part):
            for sentence in re.findall(r"(.+?)\.(?: |$)", words_of(paragraph)):
                if len(sentence.split()) >= _MIN_WORDS:
                    sentences[sentence] = whole.count(sentence)
    return [sentence for sentence, count in sentences.items() if count > 1]
