"""End-to-end tests for starting, accessing, isolating and removing practice clusters."""

import json
import re
import subprocess
import sys
import time
import tomllib
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.errors import RefusedError, UsageError
from corotui.practice import PracticeCluster, Shape, instances
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.traces import of_instance, slot_of

pytestmark = pytest.mark.nodes


def ssh(practice: PracticeCluster, node: str, command: str, *, user: str = "") -> subprocess.CompletedProcess[str]:
    """Run the OpenSSH client with only the key and known_hosts of the cluster directory."""
    target = practice.node(node)
    known = practice.directory / ".corotui" / "known_hosts"
    options = ["BatchMode=yes", "StrictHostKeyChecking=yes", f"UserKnownHostsFile={known}", "ConnectTimeout=10"]
    words = ["ssh", "-F", "/dev/null", "-i", str(practice.key), *(word for item in options for word in ("-o", item))]
    return subprocess.run(
        [*words, f"{user or target.user}@{target.host}", command], capture_output=True, text=True, check=False
    )


def corotui(*words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "corotui", *words], input=stdin, capture_output=True, text=True, check=False
    )


def test_nodes_boot_and_accept_ssh(practice: PracticeCluster) -> None:
    for node in practice.nodes:
        assert inside(practice, node.name, "systemctl is-system-running --wait") == "running"
        assert inside(practice, node.name, "hostname") == node.name
        assert inside(practice, node.name, "ls /sys/class/net").split() == ["eth0", "lo"]
        assert inside(practice, node.name, "cat /proc/sys/net/ipv4/ip_forward") == "0"
        done = ssh(practice, node.name, "hostname; id -un; sudo -n id -un")
        assert done.stdout.split() == [node.name, "ec2-user", "root"], done.stderr
    assert len({inside(practice, node.name, "cat /etc/machine-id") for node in practice.nodes}) == 3


def test_node_names_resolve_to_link_0_addresses(practice: PracticeCluster) -> None:
    for source in practice.nodes:
        for node in practice.nodes:
            assert inside(practice, source.name, f"getent hosts {node.name}").split()[0] == node.host
    assert "127.0.1.1" not in inside(practice, "node1", "cat /etc/hosts")


def test_root_and_password_logins_are_disabled(practice: PracticeCluster) -> None:
    refused = ssh(practice, "node1", "true", user="root")
    assert refused.returncode == 255
    assert "Permission denied (publickey)" in refused.stderr  # no other method is offered


def test_cluster_directory_contains_cluster_toml_ssh_key_and_known_hosts(practice: PracticeCluster) -> None:
    directory = practice.directory
    toml = tomllib.loads((directory / "cluster.toml").read_text())
    assert toml["ssh"] == {"user": "ec2-user", "sudo": True, "key": practice.key.name}
    assert [node["host"] for node in toml["node"]] == [node.host for node in practice.nodes]
    assert toml["install"] == {"method": "package"}
    assert practice.key.stat().st_mode & 0o777 == 0o600
    known = (directory / ".corotui" / "known_hosts").read_text().splitlines()
    for node, line in zip(practice.nodes, known, strict=True):
        host, kind, key = line.split()
        assert host == node.host
        assert f"{kind} {key}" in inside(practice, node.name, "cat /etc/ssh/ssh_host_ed25519_key.pub")


def test_running_practice_up_again_changes_nothing(practice: PracticeCluster) -> None:
    booted = inside(practice, "node1", "stat -c %Y /proc/1")
    again = corotui("practice", "up", "--name", practice.name, "--installed", "--json")
    assert again.returncode == 0
    document = json.loads(json.dumps({"schema": 1, **practice.to_json()}))
    assert json.loads(again.stdout.splitlines()[-1]) == document
    assert inside(practice, "node1", "stat -c %Y /proc/1") == booted


def test_practice_up_refuses_options_that_differ_from_running_cluster(practice: PracticeCluster) -> None:
    with pytest.raises(RefusedError, match=re.escape(practice.shape.describe())):
        practice_clusters.up(practice.name, Shape(nodes=2, installed=True))


def test_exec_passes_output_input_and_exit_code_through(practice: PracticeCluster) -> None:
    done = corotui("practice", "exec", "--name", practice.name, "node2", "--", "sh", "-c", "cat; hostname; exit 7")
    assert (done.returncode, done.stdout) == (7, "node2\n")
    done = corotui("practice", "exec", "--name", practice.name, "node2", "--", "cat", stdin="through\n")
    assert (done.returncode, done.stdout) == (0, "through\n")
    done = corotui("practice", "exec", "--name", practice.name, "node2", "--", "sh", "-c", "kill -9 $$")
    assert done.returncode == 128 + 9
    done = corotui("practice", "exec", "--name", practice.name, "node9", "--", "true")
    assert done.returncode == 2
    assert "node1, node2, node3" in done.stderr


def test_status_reports_running_nodes(practice: PracticeCluster) -> None:
    done = corotui("practice", "status", "--name", practice.name, "--json")
    status = json.loads(done.stdout)
    assert status["state"] == "up"
    assert all(node["running"] and node["ssh"] for node in status["nodes"])


def test_bare_nodes_can_install_corosync_with_apt(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2)
    install = "apt-get -q update && apt-get -q -y install corosync"
    shells = []
    for node in practice.nodes:
        assert inside(practice, node.name, "command -v corosync || echo none") == "none"
        words = ["practice", "exec", "--name", practice.name, node.name, "--", "sh", "-c", install]
        command = [sys.executable, "-m", "corotui", *words]
        shells.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
    for shell in shells:
        output, _ = shell.communicate(timeout=300)
        assert shell.returncode == 0, output.decode(errors="replace")
    for node in practice.nodes:
        assert "version '3." in inside(practice, node.name, "corosync -v")


def test_two_links_use_separate_networks(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2, links=2)
    first, second = practice.nodes
    for link in range(2):
        other = second.addresses[link]
        assert f"dev eth{link} " in inside(practice, "node1", f"ip -o route get {other}")
        inside(practice, "node1", f"ping -q -c 1 -W 5 {other}")
    assert first.addresses[0].rsplit(".", 1)[0] != first.addresses[1].rsplit(".", 1)[0]


def test_root_user_logs_in_without_sudo(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=1, user="root")
    assert ssh(practice, "node1", "id -un; command -v corosync").stdout == "root\n"
    assert tomllib.loads((practice.directory / "cluster.toml").read_text())["ssh"]["sudo"] is False


def test_password_sudo_requires_stored_password(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=1, password_sudo=True)
    assert practice.password
    assert practice.password not in repr(practice)
    password_file = practice.directory / "practice_password"
    assert password_file.read_text().strip() == practice.password
    assert password_file.stat().st_mode & 0o777 == 0o600
    assert "a password is required" in ssh(practice, "node1", "sudo -n id").stderr
    with_password = f"echo {practice.password} | sudo -S -p '' id -un"
    assert ssh(practice, "node1", with_password).stdout == "root\n"
    assert "Permission denied (publickey,password)" in ssh(practice, "node1", "true", user="root").stderr


def test_practice_up_rejects_system_user_and_leaves_nothing_behind() -> None:
    name = "t-taken-user"
    with pytest.raises(UsageError, match=r"'daemon' .* --user"):
        practice_clusters.up(name, Shape(nodes=1, user="daemon"))
    assert of_instance(name, []) == []


def test_practice_clusters_are_isolated_from_each_other(
    practice: PracticeCluster, practice_factory: PracticeFactory
) -> None:
    other = practice_factory(nodes=1)
    slot = slot_of(other.name)
    assert slot is not None
    assert slot != slot_of(practice.name)
    hosts = {node.host for node in practice.nodes}
    assert hosts.isdisjoint(node.host for node in other.nodes)
    inside(practice, "node1", f"! ping -q -c 1 -W 1 {other.nodes[0].host}")
    assert practice_clusters.down(other.name)
    assert of_instance(other.name, [slot]) == []
    assert inside(practice, "node1", "hostname") == "node1"


def test_practice_down_keeps_files_that_the_user_added_to_a_custom_cluster_directory(
    possible: None, tmp_path: Path
) -> None:
    name = "t-own-directory"
    directory = tmp_path / "db"
    try:
        cluster = practice_clusters.up(name, Shape(nodes=1), directory=directory)
        assert cluster.directory == directory
        (directory / "corosync.conf").write_text("totem {\n}\n")
        (directory / "notes.txt").write_text("mine\n")
    finally:
        practice_clusters.down(name)
    assert [path.name for path in directory.iterdir()] == ["notes.txt"]
    with pytest.raises(RefusedError, match="--directory"):
        practice_clusters.up(name, Shape(nodes=1), directory=directory)
    assert of_instance(name, []) == []


def test_practice_up_adds_nodes_to_running_cluster(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=1)
    before = inside(practice, "node1", "stat -c %Y /proc/1"), (practice.directory / "cluster.toml").read_text()
    done = corotui("practice", "up", "--name", practice.name, "--nodes", "2", "--release", "bookworm")
    assert done.returncode == 0, done.stderr
    assert re.search(r"node2 .*ec2-user@", done.stderr)
    grown = practice_clusters.up(practice.name, Shape(nodes=2))
    assert ssh(grown, "node2", "hostname; sudo -n id -un").stdout.split() == ["node2", "root"]
    inside(grown, "node1", f"ping -q -c 1 -W 5 {grown.node('node2').host}")
    assert [inside(grown, node.name, ". /etc/os-release; echo $VERSION_CODENAME") for node in grown.nodes] == [
        "trixie",
        "bookworm",
    ]
    assert before == (inside(grown, "node1", "stat -c %Y /proc/1"), (practice.directory / "cluster.toml").read_text())


def test_node_comes_back_after_reboot(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=1)
    started = "cut -d' ' -f22 /proc/1/stat"
    before = inside(practice, "node1", started)
    ssh(practice, "node1", "sudo systemctl reboot")
    deadline = time.monotonic() + 60
    while (after := ssh(practice, "node1", started)).returncode != 0 or after.stdout.strip() == before:
        assert time.monotonic() < deadline, after.stderr
        time.sleep(0.2)


def test_running_practice_down_twice_succeeds(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=1)
    slot = slot_of(practice.name)
    assert slot is not None
    assert of_instance(practice.name, [slot]) != []
    first = corotui("practice", "down", "--name", practice.name)
    second = corotui("practice", "down", "--name", practice.name, "--json")
    assert (first.returncode, second.returncode) == (0, 0)
    assert json.loads(second.stdout)["removed"] is False
    assert of_instance(practice.name, [slot]) == []


def test_practice_down_is_refused_while_cluster_is_locked(practice: PracticeCluster) -> None:
    with instances.lock(f"instance-{practice.name}"):
        done = corotui("practice", "down", "--name", practice.name, "--json")
    assert done.returncode == 4
    assert json.loads(done.stdout)["error"] == "LockedError"
    assert inside(practice, "node1", "hostname") == "node1"


def test_qnetd_host_runs_outside_the_cluster(practice_factory: PracticeFactory) -> None:
    practice = practice_factory(nodes=2, bare=False, qnetd=True)
    assert practice.qnetd is not None
    assert [node.name for node in practice.nodes] == ["node1", "node2"]
    inside(practice, "qnetd", "systemctl start corosync-qnetd")  # waits for a start that is already in progress
    assert "*:5403" in inside(practice, "qnetd", "corosync-qnetd-tool -s")
    assert inside(practice, "qnetd", "command -v corosync || echo none") == "none"
    assert inside(practice, "node1", "getent hosts qnetd").split()[0] == practice.qnetd.host
    toml = tomllib.loads((practice.directory / "cluster.toml").read_text())
    assert [node["name"] for node in toml["node"]] == ["node1", "node2"]
    assert ssh(practice, "qnetd", "hostname").stdout.strip() == "qnetd"
    install = "apt-get -q -y --no-download install corosync-qdevice >/dev/null; command -v corosync-qdevice"
    assert inside(practice, "node2", install).splitlines()[-1] == "/usr/sbin/corosync-qdevice"
    with pytest.raises(RefusedError, match=r"corosync-qnetd.* node1"):
        practice_clusters.inject("qnetd-stopped", "node1", name=practice.name)
    practice_clusters.inject("qnetd-stopped", "qnetd", name=practice.name)
    assert inside(practice, "qnetd", "systemctl is-active corosync-qnetd || true") == "inactive"
    practice_clusters.heal(name=practice.name)
    assert inside(practice, "qnetd", "systemctl is-active corosync-qnetd") == "active"
