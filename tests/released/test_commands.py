"""Tests that offline commands handle recorded inputs as 0.6.0 did: codes, JSON keys and limits."""

import json
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from corotui.cli.main import main
from tests.support.json_keys import key_types
from tests.support.released_recordings import INTERFACE, cases, document

pytestmark = pytest.mark.slow

Run = Callable[[Sequence[str], Mapping[str, str]], tuple[int, list[Any]]]

CONF_CODES = cases("conf-codes.jsonl", "code")
LIMITS = cases("limits.jsonl", "limit")
KEYS = document(INTERFACE, "json-keys.json")
REMOVED_KEYS = {"/options[]/defaults/main"}
NOW_NOTES = {
    *("cipher-missing", "ignored-with-nodelist", "key-inline", "logfile-missing", "many-nodes", "sctp"),
    *("other-release-option", "other-release-section", "transport-ends", "unencrypted", "wait-for-all-off"),
    "consensus-short",
}
"""The codes whose recorded input was a warning in 0.6.0, and is a note now. The changelog has the upgrade step."""


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> Run:
    """Run a command in a folder with the given files. Return its exit code and JSON documents."""
    monkeypatch.chdir(tmp_path)

    def run_command(words: Sequence[str], files: Mapping[str, str]) -> tuple[int, list[Any]]:
        for name, text in files.items():
            Path(name).write_bytes(text.encode("latin-1"))
        exit_code = main([*words, "--json"])
        return exit_code, [json.loads(line) for line in capsys.readouterr().out.splitlines()]

    return run_command


@pytest.mark.parametrize("name", CONF_CODES)
def test_conf_check_emits_released_code(name: str, run: Run) -> None:
    case = CONF_CODES[name]
    exit_code, (checked,) = run(case["words"], case["files"])
    found = [(diagnostic["code"], diagnostic["severity"]) for diagnostic in checked["diagnostics"]]
    assert (case["code"], "info" if name in NOW_NOTES else case["severity"]) in found
    assert exit_code == case["exit code"]


def test_every_released_conf_code_has_a_test_input() -> None:
    recorded = {case["code"] for case in CONF_CODES.values()}
    recorded.add("file-too-large")  # an error without a diagnostic, whose inputs are in limits.jsonl
    assert set(document(INTERFACE, "interface.json")["findings of conf check"]) <= recorded


@pytest.mark.parametrize("command", KEYS["commands"])
def test_json_output_keeps_released_keys_and_types_at_every_depth(command: str, run: Run) -> None:
    recorded = KEYS["commands"][command]
    exit_code, documents = run(command.split(), KEYS["files"])
    today = key_types(documents)
    expected = {path: None if path in REMOVED_KEYS else kind for path, kind in recorded["keys"].items()}
    assert {path: today.get(path) for path in expected} == expected
    assert exit_code == recorded["exit code"]


@pytest.mark.parametrize("name", LIMITS)
def test_input_size_limits_of_the_release_are_still_enforced(name: str, run: Run) -> None:
    case = LIMITS[name]
    content = "".join(text * count for text, count in case["parts"])
    exit_code, (printed,) = run(case["words"], {case["file"]: content})
    assert (exit_code, printed.get("error")) == (case["exit code"], case["error"])
