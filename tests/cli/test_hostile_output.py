"""Every output method escapes terminal control sequences, and JSON output preserves the original text.

tests/test_exits.py checks that there are no other output paths.
"""

import argparse
import json
import logging
from contextlib import nullcontext

import pytest

from corotui.cli.main import main, print_uncaught
from corotui.cli.output import Output
from corotui.cli.terminal_input import prompt_secret, prompt_text
from corotui.cluster.basis import SEEN
from corotui.cluster.events import Note
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.errors import FileError
from tests.support.hostile_text import HOSTILE, plant, raw_characters

FINDING = Finding(
    Severity.ERROR,
    "code",
    "what",
    node="node1",
    place="place",
    why="why",
    evidence=(Evidence("text", "node1", "source"),),
    remedies=(Remedy("title", "node1", ("command",), consequence="c", manual="m", verify="v"),),
    ruled_out=("cause",),
    basis=SEEN,
)


def assert_escaped(capsys: pytest.CaptureFixture[str], *, times: int = 1) -> None:
    text = "".join(capsys.readouterr())
    assert raw_characters(text, "\n\r") == []
    assert text.count(r"\x1b]0;owned\x07") >= times


def test_control_characters_in_results_and_messages_are_escaped(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    out = Output(json=False)
    monkeypatch.setattr("sys.stdout.isatty", lambda: True, raising=False)
    monkeypatch.setenv("NO_COLOR", "1")
    out.file(HOSTILE.encode("utf-8", "replace"))
    for write in (out.data, out.block, out.info, out.important, out.info_block):
        write(HOSTILE)
    out.findings([plant(FINDING)], title=HOSTILE)
    out.error(FileError(HOSTILE, HOSTILE, key=HOSTILE))
    assert_escaped(capsys, times=20)


def test_json_preserves_control_characters(capsys: pytest.CaptureFixture[str]) -> None:
    out = Output(json=True)
    out.event(Note(text=HOSTILE))
    out.document({"finding": plant(FINDING), HOSTILE: [HOSTILE]})
    text = capsys.readouterr().out
    assert raw_characters(text) == []
    assert json.loads(text.splitlines()[1])[HOSTILE] == [HOSTILE]


async def test_control_characters_in_logs_prompts_and_the_status_line_are_escaped(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    out = Output(json=False)
    # pytest keeps log records for its report, and an xdist worker cannot serialize lone surrogates
    recorded = HOSTILE.encode("utf-8", "ignore").decode()
    with print_uncaught(out):
        logging.getLogger("asyncio").error("never retrieved", exc_info=ValueError(recorded))

    async def end_input(_: object) -> None:
        return None

    monkeypatch.setattr("corotui.cli.terminal_input.read_line", end_input)
    monkeypatch.setattr("corotui.cli.terminal_input.hidden_typing", nullcontext)
    assert await prompt_text(out, f"{HOSTILE}? ") is None
    assert await prompt_secret(out, HOSTILE) is None
    monkeypatch.setattr("sys.stderr.isatty", lambda: True, raising=False)
    monkeypatch.setenv("COLUMNS", "400")
    out.show_status(HOSTILE)
    assert_escaped(capsys, times=4)


def test_control_characters_in_usage_errors_and_internal_errors_are_escaped(capsys, monkeypatch, tmp_path) -> None:
    async def fail(args: argparse.Namespace, out: Output) -> int:
        raise ValueError(HOSTILE)

    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))  # the traceback is saved there
    monkeypatch.setattr("corotui.cli.commands.rollout.plan", fail)
    assert [main(["plan", "."]), main(["watch", f"--x{HOSTILE}"]), main(["watch", "--count", HOSTILE])] == [1, 2, 2]
    assert_escaped(capsys, times=3)
