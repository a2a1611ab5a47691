"""`corotui new` with node lists, and with inventories that the real ansible-inventory reads."""

from pathlib import Path

import pytest

from corotui.cluster.ansible import group_hosts
from corotui.cluster.model import Node, Ssh
from corotui.cluster.node_list import inventory_list
from corotui.directory.directory import Directory
from corotui.errors import UsageError
from tests.support.command_line import CommandLine

INVENTORY = """\
all:
  children:
    web:
      hosts: {web1: }
    db:
      vars: {ansible_user: admin, ansible_become: true, ansible_become_password: s3cret}
      hosts:
        pg[01:02].example.org:
      children:
        witness:
          hosts:
            pg03: {ansible_host: 192.0.2.3, ansible_port: 2222, ansible_user: root}
"""


def test_new_writes_the_listed_nodes(tmp_path: Path, run: CommandLine) -> None:
    run("new", tmp_path / "db", "a=me@corp.example@h1,b=h2", "n[1-2]", "--sudo")
    nodes = Directory.open(tmp_path / "db").read_cluster().nodes
    assert [node.name for node in nodes] == ["a", "b", "n1", "n2"]
    assert nodes[0] == Node("a", "h1", Ssh("me@corp.example", sudo=True))


@pytest.mark.slow
def test_new_reads_group_through_ansible_and_keeps_no_secret(tmp_path: Path, run: CommandLine) -> None:
    (tmp_path / "hosts.yml").write_text(INVENTORY)
    run("new", tmp_path / "db", "--inventory", tmp_path / "hosts.yml", "--group", "db")
    directory = Directory.open(tmp_path / "db")
    assert directory.read_cluster().nodes == (
        Node("pg01", "pg01.example.org", Ssh("admin", sudo=True)),
        Node("pg02", "pg02.example.org", Ssh("admin", sudo=True)),
        Node("pg03", "192.0.2.3", Ssh("root", 2222)),
    )
    assert "s3cret" not in run.out + run.err + directory.cluster_toml.read_text()


@pytest.mark.slow
def test_invalid_inventory_is_refused_without_quoting_it(tmp_path: Path, run: CommandLine) -> None:
    (tmp_path / "hosts").write_text("[db]\na\nb ansible_password=top s3cret\n")
    run("new", tmp_path / "db", "--inventory", tmp_path / "hosts", code=2)
    assert "s3cret" not in run.out + run.err
    assert not (tmp_path / "db").exists()


def test_missing_ansible_is_reported(tmp_path: Path, run: CommandLine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "ansible-core" in run("new", tmp_path / "db", "--inventory", tmp_path, code=2).err


@pytest.mark.parametrize("words", [["--group", "db"], ["a", "--inventory", "hosts"]])
def test_incomplete_inventory_options_are_refused(words: list[str], tmp_path: Path, run: CommandLine) -> None:
    run("new", tmp_path / "db", *words, code=2)


@pytest.mark.parametrize("group", [None, "dbs", "empty", "vault"])
def test_unclear_group_or_encrypted_host_is_refused(group: str | None) -> None:
    inventory = {
        "_meta": {"hostvars": {"b": {"ansible_host": {"__ansible_vault": "6162"}}}},
        "all": {"children": ["db", "vault", "empty"]},
        "db": {"hosts": ["a"]},
        "vault": {"hosts": ["b"]},
    }
    assert inventory_list(group_hosts(inventory, "db")).only().node == Node("a", "a")
    with pytest.raises(UsageError):
        inventory_list(group_hosts(inventory, group))


def test_key_and_sudo_become_the_defaults_for_later_members(tmp_path: Path, run: CommandLine) -> None:
    key = tmp_path / "key"
    key.touch()
    run("new", tmp_path / "db", "kim@h1:2222", "kim@h2:2222", "--sudo", "--key", key)
    cluster = Directory.open(tmp_path / "db").read_cluster()
    assert cluster.ssh == Ssh(sudo=True, key=str(key))
    assert {node.ssh for node in cluster.nodes} == {Ssh("kim", 2222, sudo=True, key=str(key))}
