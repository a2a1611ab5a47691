"""The command that opens a shell on a node."""

import subprocess
from pathlib import Path

import pytest

from corotui.cluster.model import Node, Ssh
from corotui.ssh.interactive import shell_words, ssh_failure, ssh_words
from tests.support.terminal import terminal

NODE = Node("node1", "db1.invalid")
LAUNCH = ("-c", "import os, sys; os.execvp(sys.argv[1], sys.argv[1:])")


async def test_ssh_gets_the_settings_of_the_node_and_forwards_nothing(tmp_path: Path) -> None:
    config = tmp_path / "config"
    config.write_text("ForwardAgent yes\nForwardX11 yes\nRemoteForward 1234 localhost:22\nRemoteCommand true\n")
    known_hosts = tmp_path / "100% mine" / "known_hosts"
    node = Node("node1", "db1.invalid", Ssh("admin", 2222, sudo=True, jump="me@gate.invalid", key="/keys/my key"))
    program, *options = await ssh_words(node, "", known_hosts, str(config), tmp_path / "log")
    output = subprocess.check_output([program, "-G", *options], text=True)  # noqa: ASYNC221 - no other task waits
    settings = dict(line.partition(" ")[::2] for line in output.splitlines())
    expected = {"user": "admin", "port": "2222", "proxyjump": "me@gate.invalid:22", "identityfile": "/keys/my key"}
    assert expected.items() <= settings.items()
    assert (settings["forwardagent"], settings["forwardx11"], "remoteforward" in settings) == ("no", "no", False)
    assert str(known_hosts) in settings["userknownhostsfile"]
    assert options[-1].startswith("sudo ")


@pytest.mark.parametrize(("rule", "used"), [("no", "ask"), ("accept-new", "ask"), ("ask", "ask"), ("yes", "true")])
async def test_ssh_accepts_no_changed_or_unknown_host_key_silently(tmp_path: Path, rule: str, used: str) -> None:
    config = tmp_path / "config"
    config.write_text(f"StrictHostKeyChecking {rule}\n")
    program, *options = await ssh_words(NODE, "", tmp_path / "known_hosts", str(config), tmp_path / "log")
    output = subprocess.check_output([program, "-G", *options], text=True)  # noqa: ASYNC221 - no other task waits
    assert f"stricthostkeychecking {used}" in output.splitlines()


@pytest.mark.parametrize(("key", "has_run"), [("\n", True), ("\x03", False)])
def test_typed_command_runs_only_after_enter(tmp_path: Path, key: str, has_run: bool) -> None:
    marker = tmp_path / "m"
    words = shell_words(NODE, f"touch '{marker}' # waiting", is_root=True)
    with terminal(*words, program=LAUNCH, size=(200, 24), SHELL="/bin/sh", HOME=str(tmp_path)) as ui:
        ui.wait_for("# waiting")
        assert not marker.exists()
        ui.press(key)
        ui.read(lambda: False, 0.3)  # readline discards what is typed together with Ctrl+C
        ui.press("echo $((40 + 2))nd\n")
        ui.wait_for("42nd")
    assert marker.exists() is has_run


def test_command_with_a_newline_is_not_typed() -> None:
    assert shell_words(NODE, "true\nreboot", is_root=True) == shell_words(NODE, "", is_root=True)


def test_failure_of_ssh_is_not_its_warning_about_the_key_exchange() -> None:
    warning = ["** WARNING: connection is not using a post-quantum key exchange algorithm.", "** The server may need"]
    assert ssh_failure(warning) == ""
    assert ssh_failure(["Permission denied (publickey).", *warning]) == "Permission denied (publickey)."
    assert "jump host" in ssh_failure(["Connection closed by UNKNOWN port 65535"])
