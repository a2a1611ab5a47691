"""Sentences are wrapped on a terminal, and stay whole in a pipe."""

import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cli.output import Output
from corotui.cli.plan_output import print_text
from corotui.cli.prose import Prose, wrap_prose
from corotui.cluster.suggestions import Target
from corotui.engine.approve.plan_text import PlanText

RISK = "! " + "node1 will be reset. " * 3 + "Run `corotui failover-test --case fence` first."


@pytest.fixture
def out(monkeypatch, capsys):
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("LINES", "24")
    monkeypatch.setenv("NO_COLOR", "1")
    return Output(json=False)


@given(st.lists(st.text("ab.,-", min_size=2, max_size=12), min_size=1, max_size=40), st.integers(20, 100))
def test_wrapped_lines_fit_and_keep_all_words(words, width):
    lines = wrap_prose("    " + " ".join(words), width)
    assert " ".join(lines).split() == words
    assert all(line.startswith("    ") and len(line) <= width for line in lines)


@pytest.mark.parametrize("command", ["`corotui member remove 'a b' node3 --dead`", "corotui apply 'a b' --yes"])
def test_command_is_not_broken(command):
    for width in range(5, 80):
        assert any(command in line for line in wrap_prose(f"To correct the cluster, run: {command}", width))


def test_terminal_gets_a_hanging_indent_and_the_cluster_in_the_command(out, monkeypatch, capsys):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    out.target = Target("db")
    out.data(Prose(RISK))
    assert capsys.readouterr().out.splitlines()[1:] == ["  `corotui failover-test db --case fence` first."]


def test_pipe_gets_one_line(out, capsys):
    out.data(Prose(RISK))
    assert capsys.readouterr().out == f"{RISK}\n"


@pytest.mark.parametrize(("count", "rows"), [(23, 23), (24, 6)])
def test_steps_run_together_only_if_the_prompt_would_not_fit(out, monkeypatch, capsys, count, rows):
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    steps = [f"Restart node{number:02}." for number in range(count - 1)] + ["  1. an item"]
    print_text(out, PlanText(steps=steps))
    printed = capsys.readouterr().out
    assert printed.split() == " ".join(steps).split()
    assert len(printed.splitlines()) == rows
    assert out.unseen_warnings == []
