import os
from pathlib import Path

import pytest

from corotui.errors import WorkError
from corotui.practice import subprocesses
from corotui.practice.subprocesses import run, run_streaming


def test_run_passes_stdin_and_returns_output_and_exit_code() -> None:
    done = run(["sh", "-c", "cat; echo error >&2; exit 3"], stdin="in", check=False)
    assert (done.returncode, done.stdout, done.stderr) == (3, b"in", b"error\n")


def test_run_converts_failures_to_work_error() -> None:
    with pytest.raises(WorkError, match=r"`sh -c 'echo why >&2; exit 3'` .* 3: why"):
        run(["sh", "-c", "echo why >&2; exit 3"])
    with pytest.raises(WorkError, match="`no-such-program`"):
        run(["no-such-program"])
    with pytest.raises(WorkError, match=r"`sleep 60` .* 0\.1 s"):
        run(["sleep", "60"], timeout=0.1)


def test_run_adds_sbin_to_path(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    assert "/usr/sbin" in run(["sh", "-c", "echo $PATH"]).stdout.decode().strip().split(":")
    assert os.environ["PATH"] == "/usr/bin:/bin"


def test_run_streaming_reports_output_lines(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    lines: list[str] = []
    monkeypatch.setattr(subprocesses, "_REPORT_EVERY", 0.0)
    words = ["sh", "-c", r"printf 'one\ntwo\n'; printf '\033[31mthree\n' >&2"]
    run_streaming(words, lambda line, seconds: lines.append(line), environment={})
    assert lines == ["one", "two", "\x1b[31mthree"]


def test_mirror_password_is_redacted_in_progress_and_errors(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(subprocesses, "_REPORT_EVERY", 0.0)
    lines: list[str] = []
    words = ["sh", "-c", 'echo "E: Failed getting $0"; exit 1', "https://user:5ecret@mirror.example/debian"]
    with pytest.raises(WorkError, match=r"@mirror\.example") as streamed:
        run_streaming(words, lambda line, seconds: lines.append(line), environment={})
    with pytest.raises(WorkError, match=r"@mirror\.example") as captured:
        run(words)
    assert "5ecret" not in f"{lines} {streamed.value} {captured.value}"


def test_run_streaming_failure_includes_exit_code_and_last_lines() -> None:
    with pytest.raises(WorkError, match=" 2: first / last"):
        run_streaming(["sh", "-c", "echo first; echo last; exit 2"], lambda *_: None, environment={})
