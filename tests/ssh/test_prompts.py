"""Prompts appear one at a time, and their answers are cached."""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import ClassVar

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.events import ignore_event
from corotui.cluster.model import Node, Ssh
from corotui.errors import NodeUnreachableError
from corotui.ssh.connect import ShellConnector
from corotui.ssh.login import LoginClient
from corotui.ssh.openssh import HostKeys, SshTarget
from corotui.ssh.prompts import CachedPrompts, Secret, SharedPassword
from tests.support.ssh.scripted_operator import Operator, text
from tests.support.ssh.sshd import free_port


def target(*jumps: SshTarget, **settings: str) -> SshTarget:
    """Return the target eva@10.0.0.11, with optional jump hosts and changed settings."""
    values = {"user": "eva", "hostname": "10.0.0.11", "port": "22", **settings}
    return SshTarget("a", tuple(values.items()), jumps, None)


def prompts_for(operator: Operator, nodes: int, user: str = "eva") -> CachedPrompts:
    """Return prompts on which the nodes n1, n2, ... are registered for sudo as `user`."""
    prompts = CachedPrompts(operator)
    for number in range(1, nodes + 1):
        prompts.register_sudo(f"n{number}", user)
    return prompts


async def sudo(prompts: CachedPrompts, node: str, wrong: Secret | None = None) -> str | None:
    """Return the sudo password for eva on a node."""
    return text(await prompts.sudo_password(node, "eva", wrong=wrong))


async def test_concurrent_prompts_appear_one_at_a_time() -> None:
    operator = Operator(passwords=["x"] * 5, sudo_passwords=["y"], passphrases=["z"])
    prompts = prompts_for(operator, 5)
    await asyncio.gather(
        *(prompts.password(f"n{number}", ("eva", f"n{number}"), "Password") for number in range(1, 6)),
        *(prompts.sudo_password(f"n{number}", "eva", wrong=None) for number in range(1, 6)),
        *(prompts.passphrase("id") for _ in range(5)),
        prompts.host_key("n1", "n1", 22, "ssh-ed25519", "SHA256:x"),
    )
    assert operator.max_concurrent == 1
    kinds = [question[0] for question in operator.asked]
    assert {kind: kinds.count(kind) for kind in kinds} == {"password": 5, "sudo": 1, "passphrase": 1, "host key": 1}


async def test_accepted_host_key_is_cached_and_a_different_host_key_causes_a_new_prompt() -> None:
    operator = Operator(host_keys=True)
    prompts = CachedPrompts(operator)
    for _ in range(2):
        assert await prompts.host_key("a", "bastion", 22, "ssh-ed25519", "SHA256:x")
    assert not await CachedPrompts(Operator()).host_key("a", "bastion", 22, "ssh-ed25519", "SHA256:x")
    assert await prompts.host_key("a", "bastion", 22, "ssh-ed25519", "SHA256:other")
    assert len(operator.asked) == 2


async def test_sudo_password_is_not_sent_to_a_node_that_the_prompt_did_not_list() -> None:
    operator = Operator(sudo_passwords=["one", "late"])
    prompts = prompts_for(operator, 2)
    assert await sudo(prompts, "n1") == "one"
    prompts.register_sudo("n3", "eva")
    assert await sudo(prompts, "n2") == "one"
    assert await sudo(prompts, "n3") == "late"
    assert operator.asked == [("sudo", "n1", "eva", "n2"), ("sudo", "n3", "eva")]


async def test_sudo_password_is_used_on_one_node_only_if_user_declines_to_share_it() -> None:
    operator = Operator(sudo_passwords=["one", "two", "three"], shares_sudo=False)
    prompts = prompts_for(operator, 3)
    assert [await sudo(prompts, node) for node in ("n1", "n2", "n3") * 2] == ["one", "two", "three"] * 2
    assert operator.asked == [("sudo", "n1", "eva", "n2", "n3"), ("sudo", "n2", "eva", "n3"), ("sudo", "n3", "eva")]


async def test_forget_sudo_discards_the_cached_password() -> None:
    prompts = prompts_for(Operator(sudo_passwords=["one", "two"]), 1)
    assert await sudo(prompts, "n1") == "one"
    prompts.forget_sudo("n1")
    assert await prompts.sudo_password("n1", "eva", wrong=None, may_prompt=False) is None
    assert await sudo(prompts, "n1") == "two"


async def test_local_sudo_password_is_not_shared_with_nodes() -> None:
    operator = Operator(sudo_passwords=["of this machine", "of the nodes"])
    prompts = prompts_for(operator, 2)
    assert await sudo(prompts, "here") == "of this machine"
    assert await sudo(prompts, "n1") == "of the nodes"
    assert await sudo(prompts, "here") == "of this machine"
    assert operator.asked == [("sudo", "here", "eva"), ("sudo", "n1", "eva", "n2")]


async def test_nodes_keep_their_own_sudo_passwords() -> None:
    operator = Operator(sudo_passwords=["one", "two"])
    prompts = prompts_for(operator, 2)
    one = await prompts.sudo_password("n1", "eva", wrong=None)
    assert one is not None
    prompts.sudo_accepted("n1", "eva", one)
    assert await prompts.sudo_password("n2", "eva", wrong=None) is one
    assert await sudo(prompts, "n2", one) == "two"
    assert await sudo(prompts, "n1") == "one"
    assert await sudo(prompts, "n2") == "two"
    assert operator.asked == [("sudo", "n1", "eva", "n2"), ("sudo", "n2", "eva")]


async def test_cached_sudo_password_is_returned_while_another_prompt_is_open() -> None:
    class Away(Operator):
        async def host_key(self, node: str, host: str, port: int, key_type: str, fingerprint: str) -> bool:
            asked.set()
            await asyncio.Event().wait()
            return False

    asked = asyncio.Event()
    prompts = prompts_for(Away(sudo_passwords=["one"]), 2)
    one = await prompts.sudo_password("n1", "eva", wrong=None)
    assert one is not None
    prompts.sudo_accepted("n1", "eva", one)
    question = asyncio.create_task(prompts.host_key("n2", "n2", 22, "ssh-ed25519", "SHA256:x"))
    await asked.wait()
    async with asyncio.timeout(5):
        assert await prompts.sudo_password("n1", "eva", wrong=None) is one
    question.cancel()


async def test_mistyped_password_causes_one_more_prompt_for_all_nodes() -> None:
    operator = Operator(sudo_passwords=["typo", "right"])
    prompts = prompts_for(operator, 4)
    names = [f"n{number}" for number in range(1, 5)]
    first = await asyncio.gather(*(prompts.sudo_password(name, "eva", wrong=None) for name in names))
    assert list(map(text, first)) == ["typo"] * 4
    second = await asyncio.gather(*(prompts.sudo_password(name, "eva", wrong=first[0]) for name in names))
    assert list(map(text, second)) == ["right"] * 4
    assert operator.asked == [("sudo", "n1", "eva", "n2", "n3", "n4")] * 2


@given(
    users=st.lists(st.sampled_from(["eva", "tom"]), min_size=1, max_size=5),
    steps=st.lists(
        st.tuples(st.integers(0, 4), st.booleans(), st.sampled_from(["new", "wrong", "accepted"])), max_size=15
    ),
)
def test_node_receives_only_passwords_that_were_allowed_for_it(
    users: list[str], steps: list[tuple[int, bool, str]]
) -> None:
    class Careful(Operator):
        """Enters a new password each time, and records the nodes that may receive it."""

        shares = False
        agreed: ClassVar[dict[str, tuple[str, ...]]] = {}

        async def sudo_password(
            self, node: str, user: str, others: Sequence[str], *, is_retry: bool = False
        ) -> SharedPassword:
            assert {users[int(name)] for name in (node, *others)} == {user}
            password = Secret.from_text(f"p{len(self.agreed)}")
            self.agreed[password.text()] = nodes = (node, *others) if self.shares else (node,)
            return SharedPassword(password, nodes)

    async def run() -> None:
        operator = Careful()
        operator.agreed.clear()
        prompts = CachedPrompts(operator)
        for number, user in enumerate(users):
            prompts.register_sudo(str(number), user)
        last: dict[str, Secret] = {}
        for number, operator.shares, step in steps:
            node = str(number % len(users))
            user = users[number % len(users)]
            if step == "accepted" and node in last:
                prompts.sudo_accepted(node, user, last[node])
            answer = await prompts.sudo_password(node, user, wrong=last.get(node) if step == "wrong" else None)
            assert answer is not None
            assert node in operator.agreed[answer.text()]
            assert step != "wrong" or answer is not last.get(node)
            last[node] = answer

    asyncio.run(run())


async def test_login_password_is_cached_per_address_and_route() -> None:
    operator = Operator(passwords=["one", "two"])
    prompts = CachedPrompts(operator)
    scopes = [target(target(hostname=name)).password_scope for name in ("bastion-a", "bastion-b")]
    assert text(await prompts.password("n1", scopes[0], "Password")) == "one"
    assert text(await prompts.password("n2", scopes[1], "Password")) == "two"
    assert text(await prompts.password("n3", scopes[0], "Password")) == "one"
    assert len(operator.asked) == 2


def test_password_scope_depends_on_user_host_port_and_route() -> None:
    bastion = target(hostname="bastion")
    inner = target(hostname="inner")
    targets = [
        target(),
        target(user="tom"),
        target(hostname="other"),
        target(port="2222"),
        target(proxycommand="nc -x a %h"),
        target(bastion),
        target(target(hostname="bastion", port="2222")),
        target(target(hostname="bastion", proxycommand="nc -x a")),
        target(bastion, inner),
        target(inner, bastion),
    ]
    assert len({variant.password_scope for variant in targets}) == len(targets)
    assert target(identitiesonly="yes").password_scope == target().password_scope
    assert target(bastion, target(user="tom", hostname="::1", port="2222")).destination_and_route == (
        "eva@10.0.0.11 through eva@bastion and tom@[::1]:2222"
    )
    assert target().destination_and_route == "eva@10.0.0.11"


async def test_password_prompt_shows_the_route() -> None:
    operator = Operator(passwords=["one"])
    through = target(target(hostname="bastion"))
    async with asyncio.timeout(5) as clock:
        login = LoginClient("n1", through, CachedPrompts(operator), clock, HostKeys(()), lambda _: None)
        assert await login.password_auth_requested() == "one"
    assert operator.asked == [("password", "n1", "Password of eva@10.0.0.11 through eva@bastion")]


async def test_nodes_are_registered_for_sudo_before_connecting(tmp_path: Path) -> None:
    """The prompt then also lists nodes that are powered off."""
    operator = Operator(sudo_passwords=["x"])
    prompts = CachedPrompts(operator)
    connector = ShellConnector(tmp_path / "known_hosts", "none", prompts)
    ssh = Ssh(user="eva", port=free_port(), sudo=True)
    for name, options in {
        "n1": ssh,
        "n2": ssh,
        "no-sudo": replace(ssh, sudo=False),
        "root": replace(ssh, user="root"),
        "tom": replace(ssh, user="tom"),
    }.items():
        with pytest.raises(NodeUnreachableError):
            await connector.connect(Node(name, "127.0.0.1", options), None, ignore_event, lambda _: None)
    await sudo(prompts, "n1")
    assert operator.asked == [("sudo", "n1", "eva", "n2")]


async def test_declined_prompt_is_not_cached() -> None:
    operator = Operator(sudo_passwords=[None, "yes"])
    prompts = CachedPrompts(operator)
    assert await prompts.sudo_password("n1", "eva", wrong=None) is None
    assert await sudo(prompts, "n1") == "yes"
