"""A probe whose own tool fails says nothing about the network. Each runs against a port of this test."""

import os
import socket
import subprocess
from pathlib import Path

import pytest

from corotui.changes.quorum_device import execute
from corotui.errors import RefusedError
from corotui.monitor.quorum_device.qdevice import parse_report
from corotui.setup.network.probing.observe import SizeTrial, try_full_size
from corotui.ssh.remote_script import OutputSection
from tests.support.fake_shell import FakeShell, Reply, Request

HOST = "127.0.0.1"


def local_shell(folder: Path, program: str, body: str) -> FakeShell:
    """Return a shell on this machine, in which `body` replaces a program unless it is empty."""
    if body:
        (folder / program).write_text(f"#!/bin/sh\n{body}\n")
        (folder / program).chmod(0o755)

    def run(request: Request) -> Reply:
        environment = {"PATH": f"{folder}:{os.environ['PATH']}"}
        words = ["sh", "-c", request.command]
        done = subprocess.run(words, input=request.stdin or b"", env=environment, capture_output=True, check=False)
        return Reply(done.stdout, stderr=done.stderr, exit_code=done.returncode)

    return FakeShell(run, "node1")


@pytest.mark.slow
@pytest.mark.parametrize(("dd", "result"), [("", {HOST: True}), ("exit 1", {}), ("exit 0", {})])
async def test_large_packets_that_were_not_sent_are_not_lost(tmp_path: Path, dd: str, result: dict) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as reserved:
        reserved.bind((HOST, 0))
        reserved.connect(reserved.getsockname())  # the kernel now rejects the packets of every other socket
        trial = SizeTrial(HOST, reserved.getsockname()[1], 1400)
        assert await try_full_size(local_shell(tmp_path, "dd", dd), [trial]) == result


@pytest.mark.slow
async def test_port_of_qnetd_is_open_closed_or_not_checked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as server:
        server.bind((HOST, 0))
        monkeypatch.setattr(execute, "QNETD_PORT", server.getsockname()[1])
        with pytest.raises(RefusedError):
            await execute._check_port(local_shell(tmp_path, "bash", ""), HOST)
        server.listen()
        assert await execute._check_port(local_shell(tmp_path, "bash", ""), HOST)
        for body in ("exit 0", "exit 1", "exit 127"):
            assert not await execute._check_port(local_shell(tmp_path, "bash", body), HOST)


@pytest.mark.parametrize(
    ("output", "is_unreachable"),
    [
        ("bash: line 1: /dev/tcp/10.77.1.4/5403: Connection refused", True),
        ("no answer within 3 s", True),
        ("sh: 1: timeout: not found", False),
        ("", False),
    ],
)
def test_qnetd_is_unreachable_only_after_an_attempt_to_connect(output: str, is_unreachable: bool) -> None:
    assert bool(parse_report("node1", {"device-reach": OutputSection(output, 1)}).unreachable) == is_unreachable
