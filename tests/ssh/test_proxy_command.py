"""The messages of a ProxyCommand that fails."""

import subprocess
import tempfile

from corotui.ssh.proxy_command import proxy_command


def test_messages_are_kept_in_a_file_without_a_name(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    with proxy_command(f"sh -c 'ls {tmp_path}; echo Token has expired >&2; exit 255'") as proxy:
        done = subprocess.run(proxy.words, capture_output=True, check=False)
        assert (done.returncode, done.stdout, done.stderr) == (255, b"", b"")
        assert proxy.messages() == "Token has expired"


def test_command_runs_if_no_file_can_be_created(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "missing"))
    with proxy_command("echo connected") as proxy:
        assert subprocess.run(proxy.words, capture_output=True, check=True).stdout == b"connected\n"
        assert proxy.messages() == ""
