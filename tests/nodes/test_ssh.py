"""sudo, password logins and lost connections on real nodes."""

import asyncio
import os
import secrets
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.cluster.events import CommandEnded, CommandStarted, Event, NodeState, Purpose
from corotui.cluster.model import Cluster, Node, Ssh
from corotui.directory.directory import Directory
from corotui.errors import AuthenticationError, CommandError, CommandTimeoutError, NodeUnreachableError
from corotui.practice import PracticeCluster, Shape
from corotui.ssh.connections import Connections
from corotui.ssh.prompts import Prompter
from corotui.ssh.shell import Shell
from tests.support.nodes.ring_setup import inside
from tests.support.ssh.scripted_operator import Operator

pytestmark = pytest.mark.nodes


@pytest.fixture(scope="module")
def guarded(possible: None) -> Iterator[PracticeCluster]:
    """Two bare nodes on which sudo requires a password, and sshd accepts the same password."""
    name = f"t{os.getpid()}-ssh"
    try:
        yield practice_clusters.up(name, Shape(nodes=2, password_sudo=True))
    finally:
        practice_clusters.down(name)


@pytest.fixture
def events() -> list[Event]:
    return []


Connect = Callable[..., Connections]


@pytest.fixture
async def connect(
    guarded: PracticeCluster, events: list[Event], monkeypatch: pytest.MonkeyPatch
) -> AsyncIterator[Connect]:
    """A factory for connections to the practice cluster. `change` is applied to each node of cluster.toml first."""
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    directory = Directory.open(guarded.directory)
    async with AsyncExitStack() as stack:

        def make(ask: Prompter, change: Callable[[Node], Node] = lambda node: node) -> Connections:
            nodes = tuple(map(change, directory.read_cluster().nodes))
            connections = Connections(
                Cluster("db", nodes),
                known_hosts=directory.known_hosts,
                prompter=ask,
                report=events.append,
                ssh_config="none",
            )
            stack.push_async_callback(connections.close)
            return connections

        yield make


@contextmanager
def file_in(practice: PracticeCluster, node: str, path: str, content: str) -> Iterator[None]:
    inside(practice, node, f"umask 337; cat >{path}", stdin=content)
    try:
        yield
    finally:
        inside(practice, node, f"rm -f {path}")


async def test_user_is_prompted_for_sudo_password_once_for_all_nodes(
    guarded: PracticeCluster, connect: Connect, events: list[Event]
) -> None:
    operator = Operator(sudo_passwords=[guarded.password])
    connections = connect(operator)
    opened = await connections.open()
    for name in ("node1", "node2", "node1"):
        shell = opened.ok[name]
        result = await shell.run("id -u; cat", stdin=b"input\n", privileged=True)
        assert (result.stdout, result.stderr) == (b"0\ninput\n", b"")
    assert operator.asked == [("sudo", "node1", "ec2-user", "node2")]
    assert guarded.password not in repr(events)
    assert {event.command for event in events if isinstance(event, CommandStarted)} == {"sudo sh -c 'id -u; cat'"}


async def test_sudo_password_is_not_in_arguments_or_environments(guarded: PracticeCluster, connect: Connect) -> None:
    shell = await connect(Operator(sudo_passwords=[guarded.password])).shell("node1")
    result = await shell.run("cat /proc/[0-9]*/cmdline /proc/[0-9]*/environ", privileged=True)
    assert result.stdout
    assert guarded.password.encode() not in result.stdout


async def test_user_is_prompted_again_after_wrong_sudo_password(guarded: PracticeCluster, connect: Connect) -> None:
    operator = Operator(sudo_passwords=["wrong", guarded.password])
    shell = await connect(operator).shell("node1")
    assert (await shell.run("id -u", privileged=True)).text == "0\n"
    assert len(operator.asked) == 2


async def test_sudo_fails_after_three_wrong_passwords(
    guarded: PracticeCluster, connect: Connect, events: list[Event]
) -> None:
    operator = Operator(sudo_passwords=["one", "two", "three", guarded.password])
    shell = await connect(operator).shell("node1")
    with pytest.raises(AuthenticationError, match="incorrect password attempt") as caught:
        await shell.run("touch /root/never", privileged=True)
    assert (caught.value.stage, caught.value.exit_code, caught.value.node) == ("sudo", 3, "node1")
    assert len(operator.asked) == 3
    assert isinstance(events[-1], CommandEnded)
    assert events[-1].exit_code is None
    inside(guarded, "node1", "test ! -e /root/never")


async def test_declined_sudo_prompt_raises_authentication_error(connect: Connect) -> None:
    shell = await connect(Operator()).shell("node1")
    with pytest.raises(AuthenticationError, match="no password"):
        await shell.run("true", privileged=True)
    assert (await shell.run("id -un")).text == "ec2-user\n"


async def test_concurrent_sudo_commands_prompt_once(guarded: PracticeCluster, connect: Connect) -> None:
    operator = Operator(sudo_passwords=[guarded.password])
    connections = connect(operator)
    shells = [await connections.shell(name) for name in ("node1", "node2")]
    results = await asyncio.gather(*(shell.run("id -u", privileged=True) for shell in shells for _ in range(3)))
    assert {result.text for result in results} == {"0\n"}
    assert len(operator.asked) == 1


async def test_concurrent_sudo_commands_share_their_three_attempts(connect: Connect) -> None:
    operator = Operator(sudo_passwords=["one", "two", "three", "four"])
    shell = await connect(operator).shell("node1")
    errors = await asyncio.gather(*(shell.run("true", privileged=True) for _ in range(2)), return_exceptions=True)
    assert isinstance(errors[0], AuthenticationError)
    assert errors[1] is errors[0]
    assert len(operator.asked) == 3


async def test_sudo_refusal_includes_the_message_from_sudo(guarded: PracticeCluster, connect: Connect) -> None:
    # The last matching rule wins, and zz sorts last.
    with file_in(guarded, "node1", "/etc/sudoers.d/zz-test", "ec2-user ALL = (ALL) !ALL\nec2-user ALL = /bin/ls\n"):
        shell = await connect(Operator(sudo_passwords=[guarded.password] * 3)).shell("node1")
        with pytest.raises(AuthenticationError, match="user ec2-user is not allowed to execute") as caught:
            await shell.run("true", privileged=True)
        assert caught.value.stage == "sudo"
        assert "ec2-user" in caught.value.next_step
        assert "sudoers" in caught.value.next_step


async def test_user_not_in_sudoers_raises_authentication_error(guarded: PracticeCluster, connect: Connect) -> None:
    inside(guarded, "node1", "mv /etc/sudoers.d/practice /root/practice.rule")
    try:
        shell = await connect(Operator(sudo_passwords=[guarded.password])).shell("node1")
        with pytest.raises(AuthenticationError, match=r"not in the sudoers file|may not run sudo"):
            await shell.run("true", privileged=True)
    finally:
        inside(guarded, "node1", "mv /root/practice.rule /etc/sudoers.d/practice")


async def test_missing_sudo_raises_authentication_error(guarded: PracticeCluster, connect: Connect) -> None:
    inside(guarded, "node1", "chmod 0 /usr/bin/sudo; mv /usr/bin/sudo /usr/bin/sudo.away")
    try:
        shell = await connect(Operator()).shell("node1")
        with pytest.raises(AuthenticationError, match=r"sudo.*(not found|No such file)"):
            await shell.run("true", privileged=True)
    finally:
        inside(guarded, "node1", "mv /usr/bin/sudo.away /usr/bin/sudo; chmod 4755 /usr/bin/sudo")


async def test_passwordless_sudo_does_not_prompt(guarded: PracticeCluster, connect: Connect) -> None:
    with file_in(guarded, "node1", "/etc/sudoers.d/zz-test", "ec2-user ALL = (ALL) NOPASSWD: ALL\n"):
        operator = Operator()
        shell = await connect(operator).shell("node1")
        result = await shell.run("cat", stdin=b"the first line is not a password\n", privileged=True)
        assert result.text == "the first line is not a password\n"
        assert operator.asked == []


async def test_timeout_kills_a_privileged_command_on_the_node(guarded: PracticeCluster, connect: Connect) -> None:
    shell = await connect(Operator(sudo_passwords=[guarded.password])).shell("node1")
    word = f"81{secrets.randbelow(10**6):06}"
    with pytest.raises(CommandTimeoutError):
        await shell.run(f"sleep {word} & sleep {word}", privileged=True, timeout=3)
    inside(guarded, "node1", f"! pgrep -f '[s]leep {word}'")
    async with shell.stream(f"echo up; sleep {word}", privileged=True) as lines:
        assert await anext(aiter(lines)) == "up"
    inside(guarded, "node1", f"! pgrep -f '[s]leep {word}'")


@pytest.mark.parametrize("sh", ["dash", "bash"])
async def test_reused_root_shell_runs_sudo_once_and_remains_usable_after_a_timeout(
    guarded: PracticeCluster, connect: Connect, monkeypatch: pytest.MonkeyPatch, sh: str
) -> None:
    monkeypatch.setattr("corotui.ssh.remote.IDLE_SECONDS", 600.0)
    shell = await connect(Operator(sudo_passwords=[guarded.password])).shell("node1")
    run = partial(shell.run, privileged=True, reuse_shell=True)
    word = f"83{secrets.randbelow(10**6):06}"
    inside(guarded, "node1", f"ln -sf {sh} /bin/sh")
    try:
        assert (await run("id -u; cat", stdin=b"it's input")).text == "0\nit's input"
        with file_in(guarded, "node1", "/etc/sudoers.d/zz-test", "ec2-user ALL = (ALL) !ALL\n"):
            assert (await run("exit 7")).exit_code == 7
        with pytest.raises(CommandTimeoutError):
            await run(f"sleep {word} & sleep {word}", timeout=1)
        inside(guarded, "node1", f"while pgrep -f '[s]leep {word}'; do sleep 0.1; done")
        assert (await run("id -u")).text == "0\n"
    finally:
        inside(guarded, "node1", "ln -sf dash /bin/sh")


async def test_reused_root_shell_reports_error_if_sudo_refuses_access(connect: Connect) -> None:
    shell = await connect(Operator()).shell("node1")
    with pytest.raises(AuthenticationError) as caught:
        await shell.run("true", privileged=True, reuse_shell=True)
    assert caught.value.stage == "sudo"


async def test_upload_writes_a_secret_file_as_root_without_logging_its_content(
    guarded: PracticeCluster, connect: Connect, events: list[Event]
) -> None:
    shell = await connect(Operator(sudo_passwords=[guarded.password])).shell("node1")
    data = b"sesame" + secrets.token_bytes(250)
    await shell.put("/etc/test-key", data, mode=0o400)
    assert inside(guarded, "node1", "stat -c '%a %U:%G %s' /etc/test-key") == "400 root:root 256"
    assert (await shell.run("cat /etc/test-key", privileged=True, purpose=Purpose.SECRET)).stdout == data
    assert "sesame" not in repr(events)
    assert inside(guarded, "node1", "ls -A /etc | grep -c corotui || true") == "0"
    journal = inside(guarded, "node1", "journalctl --no-pager; rm /etc/test-key")
    assert "sesame" not in journal


async def test_upload_to_a_full_disk_keeps_the_old_file(guarded: PracticeCluster, connect: Connect) -> None:
    shell = await connect(Operator(sudo_passwords=[guarded.password])).shell("node1")
    inside(
        guarded, "node1", "mkdir -p /mnt/small; mount -t tmpfs -o size=64k none /mnt/small; echo old >/mnt/small/file"
    )
    try:
        with pytest.raises(CommandError, match="No space left"):
            await shell.put("/mnt/small/file", b"x" * 500_000)
        assert inside(guarded, "node1", "ls -A /mnt/small; cat /mnt/small/file") == "file\nold"
    finally:
        inside(guarded, "node1", "umount /mnt/small")


async def test_error_for_upload_without_root_access_suggests_sudo(connect: Connect) -> None:
    shell = await connect(Operator(), lambda node: replace(node, ssh=replace(node.ssh, sudo=False))).shell("node1")
    with pytest.raises(CommandError) as caught:
        await shell.put("/etc/test-key", b"x")
    assert "sudo = true" in caught.value.next_step


def with_password(node: Node) -> Node:
    return replace(node, ssh=Ssh(user="ec2-user", sudo=True, key="/nonexistent"))


async def test_password_login_retries_after_a_wrong_password(
    guarded: PracticeCluster, connect: Connect, events: list[Event]
) -> None:
    operator = Operator(passwords=["wrong", guarded.password])
    shell = await connect(operator, with_password).shell("node1")
    assert (await shell.run("id -un")).text == "ec2-user\n"
    assert [question[0] for question in operator.asked] == ["password", "password"]
    assert "ec2-user@" in operator.asked[0][2]
    assert guarded.password not in repr(events)


async def test_keyboard_interactive_login_retries_after_a_wrong_password(
    guarded: PracticeCluster, connect: Connect
) -> None:
    rule = "PasswordAuthentication no\nKbdInteractiveAuthentication yes\n"
    with file_in(guarded, "node1", "/etc/ssh/sshd_config.d/00-test.conf", rule):
        inside(guarded, "node1", "systemctl restart ssh")
        operator = Operator(passwords=["wrong", guarded.password])
        shell = await connect(operator, with_password).shell("node1")
        assert (await shell.run("id -un")).text == "ec2-user\n"
        assert len(operator.asked) == 2
    inside(guarded, "node1", "systemctl restart ssh")


async def test_declined_password_prompt_fails_the_login(connect: Connect) -> None:
    operator = Operator()
    with pytest.raises(AuthenticationError) as caught:
        await connect(operator, with_password).shell("node1")
    assert caught.value.stage == "authenticate"


async def test_at_most_three_passwords_are_tried(guarded: PracticeCluster, connect: Connect) -> None:
    operator = Operator(passwords=["one", "two", "three", guarded.password])
    with pytest.raises(AuthenticationError, match=r"Tried: .*password"):
        await connect(operator, with_password).shell("node1")
    assert len(operator.asked) == 3


async def test_expired_account_error_includes_the_message_from_sshd(guarded: PracticeCluster, connect: Connect) -> None:
    inside(guarded, "node1", "chage -E 1 ec2-user")
    try:
        with pytest.raises(AuthenticationError, match="Your account has expired"):
            await connect(Operator()).shell("node1")
    finally:
        inside(guarded, "node1", "chage -E -1 ec2-user")


async def test_connection_to_unused_address_fails_at_the_connect_stage(connect: Connect) -> None:
    def with_unused_address(node: Node) -> Node:
        return replace(node, host=node.host.rpartition(".")[0] + ".200")

    with pytest.raises(NodeUnreachableError) as caught:
        await connect(Operator(), with_unused_address).shell("node1")
    assert caught.value.stage == "connect"
    assert "cannot connect" in caught.value.what


async def test_lost_connection_is_detected_and_can_be_reopened(
    guarded: PracticeCluster, connect: Connect, events: list[Event]
) -> None:
    connections = connect(Operator())
    shell = await connections.shell("node2")
    route = inside(guarded, "node2", "ip route show default")

    async def follow() -> None:
        async with shell.stream("echo up; sleep 600") as lines:
            async for _ in lines:
                inside(guarded, "node2", "ip link set eth0 down")

    try:
        with pytest.raises(NodeUnreachableError, match="connection was lost") as caught:
            await follow()
        assert caught.value.stage == "run"
        assert [event.state for event in events if isinstance(event, NodeState)][-1] == "lost"
    finally:
        inside(guarded, "node2", f"ip link set eth0 up; {f'ip route replace {route}' if route else 'true'}")
    again = await reconnect(connections, "node2")
    assert again is shell
    assert (await again.run("echo back")).text == "back\n"
    await again.run("pkill -f 'sleep 600'")


async def reconnect(connections: Connections, name: str) -> Shell:
    """Retry until the node connects. The local machine caches a failed neighbour lookup for a few seconds."""
    while True:
        try:
            return await connections.shell(name)
        except NodeUnreachableError:
            await asyncio.sleep(0.2)


def test_practice_cluster_has_a_known_hosts_file(guarded: PracticeCluster) -> None:
    assert Path(guarded.directory, ".corotui", "known_hosts").read_text()
