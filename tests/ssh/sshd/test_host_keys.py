"""Host key verification. No credentials are sent to an untrusted host."""

import stat
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui.errors import HostKeyError
from corotui.ssh import openssh
from corotui.ssh.login import LoginClient
from corotui.ssh.prompts import NonInteractive
from tests.support.ssh.connection_factory import ConnectionFactory
from tests.support.ssh.scripted_operator import Operator
from tests.support.ssh.sshd import Sshd, make_key, public, running

pytestmark = pytest.mark.slow


@pytest.fixture
def other_key(tmp_path: Path) -> str:
    return public(make_key(tmp_path / "other"))


def keygen(*arguments: str) -> bytes:
    """Run ssh-keygen, which must succeed, and return its output."""
    return subprocess.run(["ssh-keygen", "-q", *arguments], check=True, capture_output=True).stdout


def nothing_was_sent(sshd: Sshd) -> bool:
    """True if sshd's log shows no login attempt."""
    log = sshd.log.read_text()
    return (
        "Accepted" not in log and "for invalid user" not in log and "Failed" not in log and "Connection from" not in log
    )


@pytest.fixture
def fresh(tmp_path: Path) -> Iterator[Sshd]:
    with running(Sshd(tmp_path / "fresh")) as server:
        yield server


@pytest.fixture
def certified(tmp_path: Path) -> Iterator[Sshd]:
    """A server whose host key was signed with the key `ca`."""
    server = Sshd(tmp_path / "certified", f"HostCertificate {tmp_path}/certified/host_ed25519-cert.pub")
    keygen("-s", str(make_key(tmp_path / "ca")), "-I", "host", "-h", "-n", "127.0.0.1", f"{server.host_keys[0]}.pub")
    with running(server):
        yield server


async def test_unknown_host_key_is_refused_unless_accepted(factory: ConnectionFactory, fresh: Sshd) -> None:
    with pytest.raises(HostKeyError) as caught:
        await factory.shell(fresh.node())
    assert caught.value.exit_code == 4
    assert caught.value.fingerprint == fresh.fingerprint()
    assert caught.value.known_fingerprints is None
    assert "Nothing was sent." in str(caught.value)
    assert nothing_was_sent(fresh)
    assert not factory.known_hosts.exists()


async def test_accepted_host_key_is_stored_in_known_hosts(factory: ConnectionFactory, fresh: Sshd) -> None:
    operator = Operator(host_keys=True)
    await factory.assert_connects(fresh.node(), operator)
    assert operator.asked == [
        ("host key", "a", "127.0.0.1", str(fresh.port), "ssh-ed25519", fresh.fingerprint()),
    ]
    assert factory.known_hosts.read_text() == fresh.known().replace(" \n", "\n")
    assert stat.S_IMODE(factory.known_hosts.stat().st_mode) == 0o600
    await factory.assert_connects(fresh.node(), Operator())
    assert len(operator.asked) == 1


async def test_stored_host_key_is_readable_by_ssh_keygen(factory: ConnectionFactory, fresh: Sshd) -> None:
    await factory.assert_connects(fresh.node(), NonInteractive(accept_new_host_keys=True))
    assert keygen("-F", f"[127.0.0.1]:{fresh.port}", "-f", str(factory.known_hosts))


@pytest.mark.parametrize("answer", [False, True])
async def test_changed_host_key_is_refused_without_a_prompt(
    factory: ConnectionFactory, fresh: Sshd, other_key: str, answer: bool
) -> None:
    before = f"[127.0.0.1]:{fresh.port} {other_key}"
    factory.know(before)
    operator = Operator(host_keys=answer)
    with pytest.raises(HostKeyError, match="has changed") as caught:
        await factory.shell(fresh.node(), operator)
    assert caught.value.fingerprint == fresh.fingerprint()
    assert caught.value.known_fingerprints
    assert caught.value.known_fingerprints in str(caught.value)
    assert caught.value.known_fingerprints != caught.value.fingerprint
    assert "ssh-keygen -R" in caught.value.next_step
    assert str(factory.known_hosts) in caught.value.next_step
    assert operator.asked == []
    assert nothing_was_sent(fresh)
    assert factory.known_hosts.read_text() == before


async def test_host_key_of_different_type_counts_as_a_changed_host_key(
    factory: ConnectionFactory, fresh: Sshd, tmp_path: Path
) -> None:
    ecdsa = public(make_key(tmp_path / "ecdsa", "ecdsa"))
    factory.know(f"[127.0.0.1]:{fresh.port} {ecdsa}")
    with pytest.raises(HostKeyError, match="has changed") as caught:
        await factory.shell(fresh.node(), Operator(host_keys=True))
    assert caught.value.fingerprint == fresh.fingerprint()
    assert nothing_was_sent(fresh)


async def test_host_key_type_listed_in_known_hosts_is_preferred(factory: ConnectionFactory, tmp_path: Path) -> None:
    with running(Sshd(tmp_path / "two", kinds=("ed25519", "ecdsa"))) as server:
        factory.know(server.known(1))
        await factory.assert_connects(server.node())


@pytest.mark.parametrize("hashed", [False, True])
async def test_user_known_hosts_file_is_used(factory: ConnectionFactory, sshd: Sshd, hashed: bool) -> None:
    factory.user_known_hosts.write_text(sshd.known())
    if hashed:
        keygen("-H", "-f", str(factory.user_known_hosts))
        assert "127.0.0.1" not in factory.user_known_hosts.read_text()
    factory.user_known_hosts.write_text(
        "# a comment\nnot a line\n" + factory.user_known_hosts.read_text() + "@what x y\n|1|x|y z\n"
    )
    await factory.assert_connects(sshd.node())
    assert not factory.known_hosts.exists()


async def test_host_key_known_for_port_22_does_not_make_host_key_on_another_port_count_as_changed(
    factory: ConnectionFactory, sshd: Sshd, other_key: str
) -> None:
    factory.know(f"127.0.0.1 {other_key}")
    operator = Operator(host_keys=True)
    await factory.assert_connects(sshd.node(), operator)
    assert len(operator.asked) == 1


async def test_host_certificate_from_a_known_ca_is_accepted(
    factory: ConnectionFactory, certified: Sshd, tmp_path: Path
) -> None:
    factory.know(f"@cert-authority * {public(tmp_path / 'ca')}")
    await factory.assert_connects(certified.node())
    # Without the CA, the operator is prompted for the plain host key.
    factory.know("")
    operator = Operator(host_keys=True)
    await factory.assert_connects(certified.node(), operator)
    assert operator.asked[0][-1] == certified.fingerprint()


async def test_ssh_configuration_cannot_disable_host_key_checks(
    factory: ConnectionFactory, fresh: Sshd, other_key: str
) -> None:
    factory.config.write_text(
        "StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nGlobalKnownHostsFile /dev/null\n"
    )
    with pytest.raises(HostKeyError, match="unknown"):
        await factory.shell(fresh.node())
    factory.know(f"[127.0.0.1]:{fresh.port} {other_key}")
    with pytest.raises(HostKeyError, match="has changed"):
        await factory.shell(fresh.node())
    assert nothing_was_sent(fresh)


async def test_host_key_prompts_appear_one_at_a_time(factory: ConnectionFactory, sshd: Sshd, fresh: Sshd) -> None:
    operator = Operator(host_keys=True)
    nodes = [sshd.node("a"), fresh.node("b"), sshd.node("c")]
    opened = await factory.connections(*nodes, ask=operator).open()
    assert [type(shell).__name__ for shell in opened.by_node.values()] == ["RemoteShell"] * 3
    assert operator.max_concurrent == 1
    assert sorted(question[-1] for question in operator.asked) == sorted([sshd.fingerprint(), fresh.fingerprint()])


async def test_host_key_alias_stored_with_a_port_by_older_versions_is_recognized(
    factory: ConnectionFactory, sshd: Sshd, other_key: str
) -> None:
    factory.config.write_text("HostKeyAlias ring-a\n")
    factory.know(sshd.known(host=f"[ring-a]:{sshd.port}"))
    await factory.assert_connects(sshd.node())
    factory.know(f"[ring-a]:{sshd.port} {other_key}")
    with pytest.raises(HostKeyError, match="has changed") as caught:
        await factory.shell(sshd.node(), Operator(host_keys=True))
    assert f"ssh-keygen -R '[ring-a]:{sshd.port}'" in caught.value.next_step


async def test_host_key_alias_is_stored_in_the_same_form_as_by_ssh(factory: ConnectionFactory, sshd: Sshd) -> None:
    factory.config.write_text("HostKeyAlias Ring-A\n")
    await factory.assert_connects(sshd.node(), NonInteractive(accept_new_host_keys=True))
    assert factory.known_hosts.read_text().startswith("ring-a ssh-ed25519 ")
    await factory.assert_connects(sshd.node())


async def test_strict_host_key_checking_refuses_without_a_prompt(factory: ConnectionFactory, fresh: Sshd) -> None:
    factory.config.write_text("StrictHostKeyChecking yes\n")
    operator = Operator(host_keys=True)
    with pytest.raises(HostKeyError, match="StrictHostKeyChecking yes"):
        await factory.shell(fresh.node(), operator)
    with pytest.raises(HostKeyError, match="StrictHostKeyChecking yes"):
        await factory.shell(fresh.node(), NonInteractive(accept_new_host_keys=True))
    assert operator.asked == []
    assert not factory.known_hosts.exists()
    assert nothing_was_sent(fresh)


@pytest.mark.parametrize("rule", ["no", "off", "accept-new", "ask"])
async def test_user_is_prompted_for_unknown_host_key_despite_lenient_ssh_configuration(
    factory: ConnectionFactory, fresh: Sshd, rule: str
) -> None:
    factory.config.write_text(f"StrictHostKeyChecking {rule}\n")
    operator = Operator()
    with pytest.raises(HostKeyError, match="not accepted"):
        await factory.shell(fresh.node(), operator)
    assert len(operator.asked) == 1


async def test_plain_host_key_is_checked_if_host_certificate_is_from_an_unknown_ca(
    factory: ConnectionFactory, certified: Sshd, other_key: str
) -> None:
    factory.know(f"@cert-authority * {other_key}", certified.known())
    await factory.assert_connects(certified.node())
    factory.know(f"@cert-authority * {other_key}", f"[127.0.0.1]:{certified.port} {other_key}")
    with pytest.raises(HostKeyError, match="has changed"):
        await factory.shell(certified.node(), Operator(host_keys=True))


async def test_certificate_is_refused_only_if_revocation_list_has_its_id(
    factory: ConnectionFactory, certified: Sshd, tmp_path: Path
) -> None:
    factory.know(f"@cert-authority * {public(tmp_path / 'ca')}")
    factory.config.write_text(f"RevokedHostKeys {tmp_path}/krl\n")

    def revoke(certificate_id: str) -> None:
        (tmp_path / "revoked").write_text(f"id: {certificate_id}\n")
        keygen("-k", "-f", str(tmp_path / "krl"), "-s", str(tmp_path / "ca.pub"), str(tmp_path / "revoked"))

    revoke("another-host")
    await factory.assert_connects(certified.node())
    revoke("host")
    with pytest.raises(HostKeyError, match="RevokedHostKeys"):
        await factory.shell(certified.node(), Operator(host_keys=True))


async def test_login_does_not_need_the_undocumented_method_of_asyncssh(
    factory: ConnectionFactory, certified: Sshd, other_key: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Without the method, a certificate cannot be checked for revocation, so the plain key must be known."""
    monkeypatch.setattr(LoginClient, "_check_certificates_for_revocation", lambda *_: None)
    authority = f"@cert-authority * {public(tmp_path / 'ca')}"
    factory.know(authority)
    await factory.assert_connects(certified.node())
    factory.know(f"{authority}@revoked * {other_key}")
    with pytest.raises(HostKeyError) as caught:
        await factory.shell(certified.node())
    assert caught.value.fingerprint == certified.fingerprint()
    factory.know(f"{authority}@revoked * {other_key}{certified.known()}")
    await factory.assert_connects(certified.node())


async def test_node_at_a_new_address_is_recognized_by_its_recorded_key(factory: ConnectionFactory, fresh: Sshd) -> None:
    factory.know(fresh.known(host=f"[192.0.2.7]:{fresh.port}"))
    factory.former_hosts = {"a": ("192.0.2.7",)}
    await factory.assert_connects(fresh.node())
    assert f"[127.0.0.1]:{fresh.port} " in factory.known_hosts.read_text()


@pytest.mark.parametrize("case", ["key of another node", "another key", "changed key", "strict checking"])
async def test_former_address_does_not_replace_a_confirmation(
    factory: ConnectionFactory, fresh: Sshd, other_key: str, case: str
) -> None:
    former = f"[192.0.2.7]:{fresh.port}"
    lines = [f"{former} {other_key}" if case == "another key" else fresh.known(host=former)]
    if case == "changed key":
        lines.append(f"[127.0.0.1]:{fresh.port} {other_key}")
    if case == "strict checking":
        factory.config.write_text("StrictHostKeyChecking yes\n")
    factory.know(*lines)
    factory.former_hosts = {"b" if case == "key of another node" else "a": ("192.0.2.7",)}
    with pytest.raises(HostKeyError):
        await factory.shell(fresh.node())
    assert nothing_was_sent(fresh)


@pytest.mark.parametrize("is_published_key", [True, False])
async def test_node_of_proxmox_trusts_only_the_key_that_its_peer_has_published(
    factory: ConnectionFactory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_published_key: bool
) -> None:
    monkeypatch.setattr(openssh, "_PROXMOX_DATABASE", tmp_path)
    monkeypatch.setattr(openssh, "_PROXMOX_NODES", tmp_path)
    with running(Sshd(tmp_path / "a", kinds=("ed25519", "rsa"))) as server:
        key = server.host_keys[1] if is_published_key else make_key(tmp_path / "old", "rsa")
        (tmp_path / "a" / "ssh_known_hosts").write_text(f"a {public(key)}")
        if is_published_key:
            await factory.assert_connects(server.node(), NonInteractive())
        else:
            with pytest.raises(HostKeyError):
                await factory.shell(server.node())
            assert nothing_was_sent(server)
