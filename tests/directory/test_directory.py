"""Creating, reading and editing a cluster directory while preserving the operator's formatting."""

import os
import stat
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from corotui.cluster.model import Install, InstallMethod, Node, Ssh
from corotui.directory.directory import Directory
from corotui.directory.files import replace_file, write_atomic
from corotui.errors import CorotuiError, FileError, RefusedError, UsageError, WorkError

ORIGINAL = """\
# our database, ask Eva

[cluster]
name = "db"   # as in the monitoring

[ssh]
user = "ec2-user"
sudo = true

[[node]]   # rack 4
name = "a"
host = "10.0.0.1"
# rack 5
[[node]]
name = "b"
host = "10.0.0.2"

[install]
method = "source"
version = "3.1.7"
build_node = "b"
# the end
"""
DEFAULTS = Ssh(user="ec2-user", sudo=True)


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    (tmp_path / "cluster.toml").write_text(ORIGINAL)
    return Directory.open(tmp_path)


def replace_node(directory: Directory, name: str, *nodes: Node) -> None:
    directory.write_cluster(directory.read_cluster().with_replaced(name, *nodes))


def set_install(directory: Directory, install: Install) -> None:
    directory.write_cluster(replace(directory.read_cluster(), install=install))


def test_new_directory_is_empty_and_private(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "deep" / "db", "db")
    assert directory.read_cluster().name == "db"
    assert directory.read_cluster().nodes == ()
    assert directory.read_conf() is None
    assert mode(directory.state_dir) == 0o700
    assert Directory.open(directory.path).read_cluster() == directory.read_cluster()


def test_create_refuses_an_existing_cluster(directory: Directory) -> None:
    with pytest.raises(RefusedError, match="exists"):
        Directory.create(directory.path, "other")
    assert directory.cluster_toml.read_text() == ORIGINAL


def test_create_rejects_an_invalid_name(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match="letters, digits"):
        Directory.create(tmp_path / "x", "my cluster")
    assert not (tmp_path / "x").exists()


def test_open_without_cluster_toml_suggests_corotui_new(tmp_path: Path) -> None:
    with pytest.raises(FileError, match=r"cluster\.toml: .*`corotui new .*`"):
        Directory.open(tmp_path)


def test_paths_survive_a_change_of_working_directory(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(directory.path)
    here = Directory.open(".")
    monkeypatch.chdir("/")
    assert here.read_cluster() == directory.read_cluster()


def test_adding_and_removing_a_node_preserves_other_lines(directory: Directory) -> None:
    directory.add_node(Node("c", "10.0.0.3", DEFAULTS))
    assert [node.name for node in directory.read_cluster().nodes] == ["a", "b", "c"]
    added = directory.cluster_toml.read_text()
    assert all(line in added.splitlines() for line in ORIGINAL.splitlines())
    replace_node(directory, "c")
    assert [line for line in directory.cluster_toml.read_text().splitlines() if line] == [
        line for line in ORIGINAL.splitlines() if line
    ]


def test_added_node_omits_default_ssh_settings(directory: Directory) -> None:
    directory.add_node(Node("c", "10.0.0.3", Ssh(user="ec2-user", sudo=False, port=2222)))
    directory.add_node(Node("d", "localhost", DEFAULTS, local=True))
    text = directory.cluster_toml.read_text()
    assert text.count("ec2-user") == 1
    cluster = directory.read_cluster()
    assert cluster.node("c").ssh == Ssh(user="ec2-user", sudo=False, port=2222)
    assert cluster.node("d") == Node("d", "localhost", DEFAULTS, local=True)


def test_added_node_can_opt_out_of_the_default_jump_host_and_ssh_key(directory: Directory) -> None:
    directory.cluster_toml.write_text(ORIGINAL.replace("[ssh]", '[ssh]\njump = "bastion"\nkey = "/keys/id"'))
    directory.add_node(Node("c", "10.0.0.3", DEFAULTS))
    cluster = directory.read_cluster()
    assert cluster.node("a").ssh.jump == "bastion"
    assert cluster.node("c").ssh == DEFAULTS


def test_default_ssh_key_with_a_relative_path_is_not_repeated_for_an_added_node(directory: Directory) -> None:
    directory.cluster_toml.write_text(ORIGINAL.replace("[ssh]", '[ssh]\nkey = "id"'))
    key = str(directory.path / "id")
    assert directory.read_cluster().node("a").ssh.key == key
    directory.add_node(Node("c", "10.0.0.3", replace(DEFAULTS, key=key)))
    assert directory.read_cluster().node("c").ssh.key == key
    assert directory.cluster_toml.read_text().count("key = ") == 1


@pytest.mark.parametrize(
    ("node", "word"),
    [
        (Node("a", "10.0.0.9"), "node.name: 'a'"),
        (Node("c", "10.0.0.1"), "node.host: '10.0.0.1' .* node a"),
        (Node("c d", "10.0.0.9"), "node.name: 'c d'"),
        (Node("c", "-oProxyCommand=x"), "node.host: '-oProxyCommand=x'"),
        (Node("c", "10.0.0.9", Ssh(port=0)), "node.port: 0"),
    ],
)
def test_adding_an_invalid_node_changes_nothing(directory: Directory, node: Node, word: str) -> None:
    with pytest.raises(UsageError, match=word) as caught:
        directory.add_node(node)
    assert "Nothing was changed." in str(caught.value)
    assert directory.cluster_toml.read_text() == ORIGINAL


def test_removing_the_build_node_clears_the_build_node_setting(directory: Directory) -> None:
    replace_node(directory, "b")
    assert [node.name for node in directory.read_cluster().nodes] == ["a"]
    assert directory.read_cluster().install == Install(InstallMethod.SOURCE, "3.1.7")


def test_last_node_can_be_removed(directory: Directory) -> None:
    set_install(directory, Install())
    for name in "ab":
        replace_node(directory, name)
    assert directory.read_cluster().nodes == ()


def test_replaced_node_keeps_its_position_and_comments(directory: Directory) -> None:
    replace_node(directory, "a", Node("first", "10.0.0.9", Ssh(user="root", sudo=True, port=2222)))
    replaced = (
        '[[node]]   # rack 4\nname = "first"\nhost = "10.0.0.9"\nuser = "root"\nport = 2222\n# rack 5\n[[node]]\n'
    )
    assert directory.cluster_toml.read_text() == ORIGINAL.replace(
        '[[node]]   # rack 4\nname = "a"\nhost = "10.0.0.1"\n# rack 5\n[[node]]\n', replaced
    )
    assert directory.read_cluster().node("first").ssh == Ssh(user="root", sudo=True, port=2222)


def test_replacing_a_node_with_itself_changes_nothing(directory: Directory) -> None:
    for node in directory.read_cluster().nodes:
        replace_node(directory, node.name, node)
    assert directory.cluster_toml.read_text() == ORIGINAL


def test_replaced_node_can_revert_to_the_default_ssh_settings(directory: Directory) -> None:
    original = directory.read_cluster().node("b")
    replace_node(directory, "b", Node("b", "localhost", Ssh(user="ec2-user", sudo=False, key="k"), local=True))
    replace_node(directory, "b", original)
    assert directory.cluster_toml.read_text() == ORIGINAL


def test_renaming_the_build_node_updates_the_build_node_setting(directory: Directory) -> None:
    replace_node(directory, "b", Node("c", "10.0.0.2", DEFAULTS))
    assert directory.read_cluster().install.build_node == "c"


def test_edited_node_keeps_its_unexpanded_ssh_key_path(directory: Directory) -> None:
    for key in ("~/.ssh/id", "keys/id"):
        text = f'[cluster]\nname = "x"\n\n[[node]]\nname = "a"\nhost = "h"\nkey = "{key}"   # mine\n'
        directory.cluster_toml.write_text(text)
        replace_node(directory, "a", replace(directory.read_cluster().node("a"), host="i"))
        assert directory.cluster_toml.read_text() == text.replace('"h"', '"i"')


def test_new_table_is_preceded_by_a_blank_line(directory: Directory) -> None:
    text = '[cluster]\nname = "x"\n\n[install]\nmethod = "package"\n# my last word\n'
    directory.cluster_toml.write_text(text)
    directory.add_node(Node("a", "h"))
    assert directory.cluster_toml.read_text() == f'{text}\n[[node]]\nname = "a"\nhost = "h"\n'


def test_changing_the_build_node_preserves_the_corosync_version_setting(directory: Directory) -> None:
    install = '[install]\nmethod = "package"\nversion = "3.1.7"\nbuild_node = "a"\n'
    text = f'[cluster]\nname = "x"\n\n{install}\n[[node]]\nname = "a"\nhost = "h"\n'
    directory.cluster_toml.write_text(text)
    replace_node(directory, "a", Node("b", "h"))
    assert directory.cluster_toml.read_text() == text.replace('"a"', '"b"')
    replace_node(directory, "b")
    assert directory.read_cluster().install == Install(version="3.1.7")


@pytest.mark.parametrize(
    ("name", "node", "word"),
    [
        ("a", Node("b", "10.0.0.9"), "node.name: 'b'"),
        ("a", Node("a", "10.0.0.2"), "node.host: '10.0.0.2'"),
        ("a", Node("a", "-oProxyCommand=x"), "node.host: '-oProxyCommand=x'"),
    ],
)
def test_invalid_replacement_node_changes_nothing(directory: Directory, name: str, node: Node, word: str) -> None:
    with pytest.raises(UsageError, match=word):
        replace_node(directory, name, node)
    assert directory.cluster_toml.read_text() == ORIGINAL


def test_node_in_an_inline_table_can_be_replaced(directory: Directory) -> None:
    text = 'cluster = { name = "x" }\nnode = [\n  { name = "a", host = "h" }, # one\n]\n'
    directory.cluster_toml.write_text(text)
    replace_node(directory, "a", Node("b", "i", Ssh(user="root")))
    assert directory.read_cluster().nodes == (Node("b", "i", Ssh(user="root")),)
    assert "# one" in directory.cluster_toml.read_text()


def test_inline_tables_and_dotted_keys_can_be_edited(tmp_path: Path) -> None:
    (tmp_path / "cluster.toml").write_text(
        'cluster = { name = "db" } # one\ninstall.method = "present"\n'
        'node = [\n  { name = "a", host = "h" }, # two\n]\n'
    )
    directory = Directory.open(tmp_path)
    directory.add_node(Node("b", "i"))
    set_install(directory, Install(InstallMethod.SOURCE, "3.1.7"))
    cluster = directory.read_cluster()
    assert [node.name for node in cluster.nodes] == ["a", "b"]
    assert cluster.install.version == "3.1.7"
    assert all(word in directory.cluster_toml.read_text() for word in ("# one", "# two"))


names = st.from_regex(r"[a-z0-9_][a-z0-9._-]{0,8}", fullmatch=True)
hosts = st.from_regex(r"[a-z][a-z0-9-]{0,6}[a-z]", fullmatch=True)


@given(
    st.lists(
        st.builds(
            Node,
            names,
            hosts,
            st.builds(Ssh, st.none() | names, st.none() | st.integers(1, 65535), st.booleans(), st.none() | hosts),
        ),
        unique_by=(lambda node: node.name, lambda node: node.host),
        max_size=5,
    )
)
@settings(max_examples=40)
def test_adding_and_then_removing_arbitrary_nodes_restores_cluster_toml(
    tmp_path_factory: pytest.TempPathFactory, nodes: list[Node]
) -> None:
    directory = Directory.create(tmp_path_factory.mktemp("db"), "db")
    empty = directory.cluster_toml.read_text()
    for node in nodes:
        directory.add_node(node)
    assert list(directory.read_cluster().nodes) == nodes
    for node in nodes:
        replace_node(directory, node.name)
    assert directory.cluster_toml.read_text().strip() == empty.strip()


def test_conf_is_stored_byte_for_byte(directory: Directory) -> None:
    data = b"totem {\r\n  # caf\xe9\n}"
    directory.write_conf(data)
    assert directory.read_conf() == data
    assert mode(directory.corosync_conf) == 0o644


def test_rewritten_conf_keeps_its_mode(directory: Directory) -> None:
    directory.write_conf(b"old")
    directory.corosync_conf.chmod(0o640)
    directory.write_conf(b"new")
    assert directory.corosync_conf.read_bytes() == b"new"
    assert mode(directory.corosync_conf) == 0o640


def test_invalid_cluster_toml_prevents_an_edit(directory: Directory) -> None:
    directory.cluster_toml.write_text(ORIGINAL + "port = [\n")
    with pytest.raises(FileError, match="TOML"):
        directory.add_node(Node("c", "10.0.0.3"))


CHANGES: list[Callable[[Directory], object]] = [
    lambda directory: directory.write_conf(b"new"),
    lambda directory: directory.add_node(Node("c", "c")),
    lambda directory: directory.open_database().__enter__(),
    lambda directory: directory.lock().__enter__(),
]


@pytest.mark.parametrize("change", CHANGES)
def test_full_disk_raises_work_error_and_changes_nothing(
    directory: Directory, monkeypatch: pytest.MonkeyPatch, change: Callable[[Directory], object]
) -> None:
    directory.write_conf(b"old")

    really_open = os.open
    really_mkdir = os.mkdir

    def full(name: str, flags: int, mode: int = 0o777, *, dir_fd: int | None = None) -> int:
        if flags & os.O_CREAT:
            raise OSError(28, "No space left on device")
        return really_open(name, flags, mode, dir_fd=dir_fd)

    def no_folder(name: str, mode: int = 0o777, *, dir_fd: int | None = None) -> None:
        if name == ".corotui":
            raise OSError(28, "No space left on device")
        really_mkdir(name, mode, dir_fd=dir_fd)

    monkeypatch.setattr(os, "mkdir", no_folder)
    monkeypatch.setattr(os, "open", full)
    with pytest.raises(WorkError, match="No space left on device"):
        change(directory)
    monkeypatch.undo()
    assert directory.read_conf() == b"old"
    assert directory.cluster_toml.read_text() == ORIGINAL


@pytest.mark.parametrize("moment", ["os.fsync", "os.replace"])
def test_failed_write_keeps_the_old_file_and_leaves_no_temporary_file(
    directory: Directory, monkeypatch: pytest.MonkeyPatch, moment: str
) -> None:
    directory.write_conf(b"old")
    before = sorted(directory.path.iterdir())

    def fails(*_: object, **__: object) -> None:
        raise OSError(5, "Input/output error")

    monkeypatch.setattr(moment, fails)
    with pytest.raises(WorkError, match="Input/output error") as caught:
        directory.write_conf(b"new")
    monkeypatch.undo()
    assert "not changed" in caught.value.changed
    assert directory.read_conf() == b"old"
    assert sorted(directory.path.iterdir()) == before


def test_create_fails_if_the_path_is_a_file(tmp_path: Path) -> None:
    (tmp_path / "db").write_text("")
    with pytest.raises(CorotuiError, match="Not a directory"):
        Directory.create(tmp_path / "db", "db")


def test_replace_file_is_atomic(tmp_path: Path) -> None:
    target = tmp_path / "record.json"
    replace_file(target, b"old", mode=0o600)
    with pytest.raises(TypeError):
        replace_file(target, 3)  # fails after the new file is open
    assert target.read_text() == "old"
    replace_file(target, b"new", mode=0o644, durable=False)
    assert target.read_text() == "new"
    assert mode(target) == 0o644
    assert [path.name for path in tmp_path.iterdir()] == ["record.json"]


@pytest.mark.parametrize(("before", "after"), [(None, 0o600), (0o600, 0o600), (0o640, 0o640), (0o644, 0o640)])
def test_conf_with_an_inline_authkey_is_not_world_readable(
    directory: Directory, before: int | None, after: int
) -> None:
    if before is not None:
        directory.write_conf(b"totem {\n}\n")
        directory.corosync_conf.chmod(before)
    directory.write_conf(b"totem {\n    key: 0123456789abcdef\n}\n")
    assert mode(directory.corosync_conf) == after


def test_cluster_toml_is_the_same_whether_nodes_are_added_together_or_separately(tmp_path: Path) -> None:
    nodes = [Node(name, f"10.0.0.{number}") for number, name in enumerate("abc", 1)]
    one_by_one = Directory.create(tmp_path / "1", "db")
    for node in nodes:
        one_by_one.add_node(node)
    assert Directory.create(tmp_path / "2", "db", nodes).cluster_toml.read_text() == one_by_one.cluster_toml.read_text()


def test_several_nodes_are_added_in_one_atomic_write(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    writes: list[Path] = []

    def counted(path: Path, data: bytes) -> None:
        writes.append(path)
        replace_file(path, data)

    monkeypatch.setattr("corotui.directory.directory.write_atomic", counted)
    directory.add_node(*(Node(f"n{number}", f"10.1.0.{number}") for number in range(1, 51)))
    assert writes == [directory.cluster_toml]
    assert [node.name for node in directory.read_cluster().nodes[:4]] == ["a", "b", "n1", "n2"]
    with pytest.raises(UsageError):
        directory.add_node(Node("fine", "10.2.0.1"), Node("a", "10.2.0.2"))
    assert "fine" not in [node.name for node in directory.read_cluster().nodes]


def test_state_directory_is_ignored_by_git(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    assert (directory.state_dir / ".gitignore").read_text().splitlines()[-1] == "*"


def test_existing_state_directory_gets_gitignore_with_next_write_and_keeps_an_edited_one(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "db", "db")
    ignore_file = directory.state_dir / ".gitignore"
    ignore_file.unlink()
    with closing(directory.open_database()) as database:
        assert not ignore_file.exists()
        with database:
            assert ignore_file.exists()
    ignore_file.unlink()
    write_atomic(directory.state_dir / "yanked.txt", b"text")
    assert ignore_file.exists()
    ignore_file.write_text("*.db\n")
    write_atomic(directory.state_dir / "yanked.txt", b"text")
    assert ignore_file.read_text() == "*.db\n"
