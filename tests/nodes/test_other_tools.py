"""Nodes like a new Ubuntu release in FIPS mode: uutils, sudo-rs, no Python, and only FIPS algorithms in sshd."""

import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape, execute
from corotui.ssh.remote_script import with_functions
from tests.support.nodes.cli_runner import PASSWORD_PROMPT, at_terminal, corotui, document, on_all, wait_until_healthy
from tests.support.nodes.reboots import boot_ids
from tests.support.nodes.ring_setup import inside

pytestmark = [pytest.mark.nodes, pytest.mark.timeout(1500)]

# The algorithms are those of the FIPS policy in RHEL 9's crypto-policies.
_CONVERT = r"""
export DEBIAN_FRONTEND=noninteractive
install='apt-get -q -y --no-install-recommends install rust-coreutils sudo-rs'
$install >/dev/null 2>&1 || { apt-get -q update && $install; } >/dev/null
for program in /usr/lib/cargo/bin/coreutils/*; do
    [ ! -e "/usr/bin/${program##*/}" ] || ln -sf "$program" /usr/bin
done
ln -sf /usr/lib/cargo/bin/sudo /usr/bin/sudo
sed -i '/^Defaults/d' /etc/sudoers.d/practice
ssh-keygen -q -t ecdsa -N '' -f /etc/ssh/ssh_host_ecdsa_key
cat >/etc/ssh/sshd_config.d/fips.conf <<'SETTINGS'
Ciphers aes256-gcm@openssh.com,aes256-ctr,aes128-gcm@openssh.com,aes128-ctr
MACs hmac-sha2-256-etm@openssh.com,hmac-sha2-512-etm@openssh.com,hmac-sha2-256,hmac-sha2-512
KexAlgorithms ecdh-sha2-nistp256,ecdh-sha2-nistp384,diffie-hellman-group14-sha256,diffie-hellman-group16-sha512
HostKeyAlgorithms ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,rsa-sha2-256,rsa-sha2-512
PubkeyAcceptedAlgorithms ecdsa-sha2-nistp256,ecdsa-sha2-nistp384,rsa-sha2-256,rsa-sha2-512
SETTINGS
systemctl restart ssh
"""
RELEASES = ["unstable", pytest.param("trixie", marks=pytest.mark.acceptance)]
"""Debian 13 has uutils 0.0.30, and unstable a later release than Ubuntu 26.04."""


@pytest.fixture(params=RELEASES, scope="module")
def nodes(request: pytest.FixtureRequest) -> Iterator[PracticeCluster]:
    name = f"t{os.getpid()}-tools"
    try:
        practice = practice_clusters.up(name, Shape(nodes=3, release=request.param))
        for node in practice.nodes:
            done = execute(name, node.name, ["sh", "-euc", _CONVERT], timeout=600)
            assert done.returncode == 0, done.stderr.decode(errors="replace")[-2000:]
        yield practice
    finally:
        practice_clusters.down(name)


def new_directory(practice: PracticeCluster, path: Path, key: Path) -> Path:
    hosts = [f"{node.name}=ec2-user@{node.host}" for node in practice.nodes]
    done = corotui("new", path, *hosts, "--sudo", "--key", key)
    assert done.returncode == 0, done.stderr
    return path


def test_hung_tool_is_ended_and_named(nodes: PracticeCluster, request: pytest.FixtureRequest) -> None:
    if nodes.shape.release == "trixie":
        reason = "`timeout -s KILL` of uutils 0.0.30 sends no signal, and waits for the tool"
        request.applymarker(pytest.mark.xfail(reason=reason, raises=AssertionError, strict=True))
    script = with_functions("x=$(limit 1 sh -c 'sleep 30; :' 2>&1) || echo $? $x\necho input | limit 5 cat")
    began = time.monotonic()
    assert inside(nodes, "node1", "sh -s", stdin=script).split() == ["124", "hung", "sh", "1", "input"]
    assert time.monotonic() - began < 25, "the child of the tool kept the pipe open"


def check_sudo_password(practice: PracticeCluster, path: Path) -> None:
    inside(practice, "node1", "echo ec2-user:secret-word | chpasswd; sed -i s/NOPASSWD:// /etc/sudoers.d/practice")
    output = at_terminal(["facts", str(path), "--node", "node1"], {PASSWORD_PROMPT: "secret-word"})
    assert "root through sudo" in output


def test_set_up_doctor_restart_and_reboot(nodes: PracticeCluster, tmp_path: Path) -> None:
    versions = "timeout --version; sudo --version 2>&1; command -v python3 || echo no-python"
    assert all(word in inside(nodes, "node1", versions) for word in ("timeout", "sudo-rs", "no-python"))
    assert "GNU" not in inside(nodes, "node1", versions)

    rejected = new_directory(nodes, tmp_path / "ed25519", nodes.directory / "practice_key")
    assert "FIPS" in corotui("check", rejected, "--accept-new-host-keys").stderr
    key = tmp_path / "key"
    subprocess.run(["ssh-keygen", "-q", "-t", "rsa", "-N", "", "-f", key], check=True)
    on_all(nodes, f"echo '{key.with_suffix('.pub').read_text()}' >>/etc/ssh/practice_key.pub")
    path = new_directory(nodes, tmp_path / "db", key)

    done = corotui("apply", path, "--yes", "--accept-new-host-keys", timeout=600)
    assert done.returncode == 0, done.stderr
    wait_until_healthy(path)
    found = document(corotui("doctor", path, "--json"))["findings"]
    assert [finding for finding in found if finding["severity"] in ("error", "warning")] == []

    done = corotui("restart", path, "--yes")
    assert done.returncode == 0, done.stderr
    before = boot_ids(nodes)
    done = corotui("reboot", path, "node2", "--run", "echo patched", "--yes", timeout=600)
    assert done.returncode == 0, done.stderr
    assert [node for node, boot in boot_ids(nodes).items() if boot != before[node]] == ["node2"]

    inside(nodes, "node3", "pkill -STOP -x corosync")
    done = corotui("doctor", path, "--json")
    inside(nodes, "node3", "pkill -CONT -x corosync")
    assert document(done)["findings"][0]["node"] == "node3"
    check_sudo_password(nodes, path)
