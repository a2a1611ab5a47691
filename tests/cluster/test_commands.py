"""Shell quoting, tested with a real sh, and the service manager commands."""

import subprocess

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from corotui.cluster.commands import ServiceManager, command, quote

words = st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), max_size=40)


@given(st.lists(words, min_size=1, max_size=4))
@settings(max_examples=60)
def test_quoted_words_reach_the_shell_unchanged(given_words: list[str]) -> None:
    line = command("printf", "%s\\0", *given_words)
    done = subprocess.run(["sh", "-c", line], capture_output=True, check=True)
    assert done.stdout == b"".join(word.encode() + b"\0" for word in given_words)


@pytest.mark.parametrize("word", ["$(id)", "`id`", "a;b", "a\nb", "-rf", "*", "~", "'", '"', "\\", "", "!x", "a b"])
def test_shell_metacharacters_are_quoted(word: str) -> None:
    done = subprocess.run(["sh", "-c", f"printf %s {quote(word)}"], capture_output=True, check=True)
    assert done.stdout == word.encode()


def test_quote_rejects_nul() -> None:
    with pytest.raises(ValueError, match="NUL"):
        quote("a\0b")


@pytest.mark.parametrize(
    ("manager", "restart"),
    [
        (ServiceManager.SYSTEMD, "systemctl restart corosync"),
        (ServiceManager.SYSV, "service corosync restart"),
        (ServiceManager.UNKNOWN, "service corosync restart"),
    ],
)
def test_service_commands_depend_on_the_service_manager(manager: ServiceManager, restart: str) -> None:
    assert manager.command("restart") == restart
    assert bool(manager.reset_failed_command) is (manager is ServiceManager.SYSTEMD)


def test_unrecognized_service_manager_is_unknown() -> None:
    assert ServiceManager.from_text("systemd") is ServiceManager.SYSTEMD
    assert ServiceManager.from_text("openrc") is ServiceManager.UNKNOWN
