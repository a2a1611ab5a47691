"""The lines that are quoted from a program that has failed."""

from corotui.error_lines import OutputEnds, error_summary
from corotui.errors import CommandError

LOCKED = "E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process 68 (unattended-upgr)"
CLEANUP = "Removed '/run/systemd/system/pacemaker.service'.\n" * 12


def test_command_error_quotes_the_error_and_not_the_cleanup_after_it():
    error = CommandError(node="a", command="apt-get", returncode=100, output=f"Reading lists...\n{LOCKED}\n{CLEANUP}")
    assert error.what.endswith(f"100: {LOCKED}")


def test_repeated_error_is_quoted_once():
    lines = [f"E: Failed to fetch http://mirror/{name}.deb  404  Not Found" for name in "abcdef"]
    assert error_summary("\n".join(lines)) == lines[0]


def test_reason_on_the_next_line_is_kept():
    text = "dpkg: error processing archive a.deb (--unpack):\n trying to overwrite '/usr/sbin/corosync'\nDone"
    assert error_summary(text).endswith("(--unpack): trying to overwrite '/usr/sbin/corosync'")


def test_output_without_an_error_line_gives_whole_last_lines():
    lines = [f"{word} " * 40 + "end" for word in ("first", "second", "third")]
    assert error_summary("\n".join(lines)) == lines[-1]


def test_long_line_is_cut_at_its_end_between_words():
    assert error_summary("E: " + "word " * 500).split()[-2:] == ["word", "…"]


def test_explanation_below_an_error_of_apt_stays_whole():
    explanation = ["E: The solver may provide more context:", "   Two conflicting decisions:", "   1. libknet is held"]
    assert error_summary("\n".join([*explanation, "Done"])).endswith("decisions: 1. libknet is held")


def test_first_error_is_kept_although_many_lines_follow():
    cause = "fatal: The user `hacluster' already exists, but is not a system user. Exiting."
    kept = OutputEnds(20)
    for line in ["Setting up a", cause, *["Setting up b"] * 500, *["dpkg: error processing package c"] * 500]:
        kept.add(line)
    assert error_summary(kept.text).startswith(cause)
    assert len(kept.text.splitlines()) < 30
