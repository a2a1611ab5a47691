"""corotui forwards no display, agent, port, variable or terminal, even if sshd and the ssh configuration allow it."""

import asyncio
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.sshd import USER, Sshd, running

pytestmark = pytest.mark.slow

ACCEPT_ALL = (
    "X11Forwarding yes\nX11UseLocalhost yes\nAllowAgentForwarding yes\nAllowTcpForwarding yes\nPermitTunnel yes\n"
    "AcceptEnv *\nPermitTTY yes\nLogLevel DEBUG2\n"
)
FORWARD_ALL = """Host *
  ForwardX11 yes
  ForwardX11Trusted yes
  ForwardAgent yes
  SendEnv *
  SetEnv FORWARDED_BY_CONFIG=sesame
  RemoteForward 127.0.0.1:1 127.0.0.1:22
  LocalForward 127.0.0.1:1 127.0.0.1:22
  DynamicForward 127.0.0.1:2
  Tunnel yes
  RequestTTY force
  RemoteCommand echo instead
  PermitLocalCommand yes
  LocalCommand touch {ran}
  ControlMaster auto
  ControlPath {control}
  ControlPersist yes
  GSSAPIDelegateCredentials yes
"""
REQUESTS = re.compile(r"session_input_channel_req: session \d+ req ([\w@.-]+)|server_input_global_request: rtype (\S+)")


@pytest.fixture
def permissive(
    tmp_path: Path, factory: ConnectionFactory, monkeypatch: pytest.MonkeyPatch, agent: Path
) -> Iterator[Sshd]:
    monkeypatch.setenv("SSH_AUTH_SOCK", str(agent))
    monkeypatch.setenv("DISPLAY", "127.0.0.1:77")
    monkeypatch.setenv("FORWARDED_BY_ENVIRONMENT", "sesame")
    factory.config.write_text(FORWARD_ALL.format(ran=tmp_path / "ran", control=tmp_path / "control"))
    with running(Sshd(tmp_path / "generous", ACCEPT_ALL)) as server:
        yield server


def requests(server: Sshd) -> set[str]:
    """Return the requests that sshd received, except those that start a command or maintain the connection."""
    found = {first or second for first, second in REQUESTS.findall(server.log.read_text())}
    assert "exec" in found  # otherwise REQUESTS no longer matches sshd's log format
    return found - {"exec", "keepalive@openssh.com", "no-more-sessions@openssh.com"}


async def test_ssh_forwarding_is_disabled_for_nodes(
    factory: ConnectionFactory, permissive: Sshd, tmp_path: Path
) -> None:
    factory.know(permissive.known())
    shell = await factory.shell(permissive.node())
    environment = (await shell.run("env; tty")).text
    assert "not a tty" in environment
    assert "sesame" not in environment
    for variable in ("SSH_AUTH_SOCK", "DISPLAY", "FORWARDED", "SSH_TTY"):
        assert variable not in environment
    assert requests(permissive) == set()
    assert not (tmp_path / "ran").exists()
    assert not (tmp_path / "control").exists()


async def test_ssh_forwarding_is_disabled_for_jump_hosts(
    factory: ConnectionFactory, permissive: Sshd, sshd: Sshd, tmp_path: Path
) -> None:
    with running(Sshd(tmp_path / "behind", ACCEPT_ALL)) as behind:
        factory.know(permissive.known(), behind.known())
        with factory.config.open("a") as config:
            config.write(f"  IdentityFile {permissive.key}\n")
        shell = await factory.shell(behind.node(jump=f"{USER}@127.0.0.1:{permissive.port}"))
        assert "FORWARDED" not in (await shell.run("env")).text
        assert requests(behind) == set()
        log = permissive.log.read_text()
        assert "direct-tcpip" in log
        assert not REQUESTS.search(log.replace("rtype keepalive@openssh.com", ""))


async def test_openssh_client_forwards_agent_and_environment_with_the_same_ssh_configuration(
    permissive: Sshd, factory: ConnectionFactory
) -> None:
    """Control case: the tests above would also pass with a configuration that forwards nothing."""

    known = factory.known_hosts.parent
    known.mkdir(exist_ok=True)
    (known / "plain").write_text(permissive.known())
    process = await asyncio.create_subprocess_exec(
        *("ssh", "-F", str(factory.config), "-o", "RemoteCommand=none", "-o", "ControlMaster=no", "-o", "Tunnel=no"),
        *("-o", "ClearAllForwardings=yes", "-o", "BatchMode=yes", "-o", f"UserKnownHostsFile={known / 'plain'}"),
        *("-i", str(permissive.key), "-p", str(permissive.port), f"{USER}@127.0.0.1", "env"),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
    )
    out, _ = await process.communicate()
    assert b"FORWARDED_BY_CONFIG=sesame" in out
    assert {"env", "pty-req", "auth-agent-req@openssh.com"} <= requests(permissive)
