"""Ownership and permission checks that stop other users from controlling what corotui reads or writes."""

import asyncio
import os
import re
import stat
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from corotui.cli.main import main
from corotui.console.background import BackgroundTasks
from corotui.console.terminal.clipboard import Clipboard
from corotui.directory.directory import Directory
from corotui.directory.files import make_folder, open_file, write_private
from corotui.errors import CorotuiError, RefusedError, UntrustedFileError
from corotui.setup.source.installation import BaselineStore
from corotui.setup.source.package_store import Package, PackageStore
from corotui.ssh.openssh import SshTarget, known_keys

OTHER = 12345
"""A uid that has no account and owns no files."""
as_root = pytest.mark.root(reason="only root can change file owners")
PRECIOUS = b"the precious content of another file\n"


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    created = Directory.create(tmp_path / "db", "db")
    created.write_conf(b"totem {\n}\n")
    return created


@pytest.fixture
def target(tmp_path: Path) -> Path:
    """A file outside the cluster directory that corotui must not read or change."""
    path = tmp_path / "precious"
    path.write_bytes(PRECIOUS)
    path.chmod(0o644)
    return path


NODE = SshTarget("a", (("hostname", "a"), ("port", "22")), (), None)
PACKAGE = Package("corosync", "corosync", "3.1.7", "key", "corosync.deb", "0" * 64, 1, "mark")


def refusal(path: Path) -> str:
    with pytest.raises(UntrustedFileError) as caught:
        os.close(open_file(path, os.O_RDONLY))
    return str(caught.value)


@as_root
def test_directory_owned_by_another_user_is_refused(directory: Directory) -> None:
    os.chown(directory.path, OTHER, OTHER)
    with pytest.raises(UntrustedFileError, match=rf"db .*\(uid {OTHER}\)"):
        Directory.open(directory.path)


@as_root
def test_parent_directory_owned_by_another_user_is_refused(tmp_path: Path) -> None:
    directory = Directory.create(tmp_path / "theirs" / "db", "db")
    os.chown(directory.path.parent, OTHER, OTHER)
    assert refusal(directory.cluster_toml).startswith(f"{directory.path.parent} belongs ")


@as_root
def test_root_trusts_the_user_who_invoked_sudo(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    for path in (directory.path, directory.cluster_toml):
        os.chown(path, OTHER, OTHER)
    refusal(directory.cluster_toml)
    monkeypatch.setenv("SUDO_UID", str(OTHER))
    assert Directory.open(directory.path).read_cluster().name == "db"
    monkeypatch.setenv("SUDO_UID", str(OTHER + 1))
    refusal(directory.cluster_toml)


@as_root
def test_path_writable_by_a_shared_group_is_refused(directory: Directory) -> None:
    os.chown(directory.path, 0, OTHER)
    directory.path.chmod(0o775)
    assert f"(gid {OTHER})" in refusal(directory.cluster_toml)
    directory.path.chmod(0o755)
    os.chown(directory.corosync_conf, 0, OTHER)
    directory.corosync_conf.chmod(0o664)
    message = refusal(directory.corosync_conf)
    assert f"chmod g-w {directory.corosync_conf}" in message
    assert "Nothing was changed." in message


def test_world_writable_path_is_refused(directory: Directory) -> None:
    directory.cluster_toml.chmod(0o666)
    assert f"chmod o-w {directory.cluster_toml}" in refusal(directory.cluster_toml)
    directory.cluster_toml.chmod(0o644)
    directory.path.chmod(0o1777)
    message = refusal(directory.cluster_toml)
    assert message.startswith(f"{directory.path} ")
    assert "chmod" not in message


def test_sticky_directory_is_allowed_only_as_a_parent(tmp_path: Path) -> None:
    shared = tmp_path / "tmp"
    shared.mkdir()
    shared.chmod(0o1777)
    assert Directory.create(shared / "db", "db").read_cluster().name == "db"
    with pytest.raises(UntrustedFileError, match="all users"):
        Directory.create(shared, "db")


def test_symlinks_in_the_path_to_the_directory_are_followed(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    Directory.create(tmp_path / "real" / "db", "db")
    (tmp_path / "relative").symlink_to("real/../real")
    (tmp_path / "absolute").symlink_to(tmp_path / "relative" / "db")
    assert Directory.open(tmp_path / "absolute").read_cluster().name == "db"
    with Directory.open(tmp_path / "absolute").lock():
        pass
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(CorotuiError, match="symbolic links"):
        Directory.open(tmp_path / "loop" / "db")


@as_root
def test_symlink_of_another_user_in_the_path_is_refused(tmp_path: Path) -> None:
    Directory.create(tmp_path / "db", "db")
    (tmp_path / "link").symlink_to("db")
    os.lchown(tmp_path / "link", OTHER, OTHER)
    assert refusal(tmp_path / "link" / "cluster.toml").startswith(f"{tmp_path / 'link'} belongs ")


@as_root
def test_file_replaced_under_sudo_keeps_its_owner(directory: Directory, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_UID", str(OTHER))
    directory.corosync_conf.write_bytes(b"old")
    directory.corosync_conf.chmod(0o600)
    os.chown(directory.corosync_conf, OTHER, OTHER)
    directory.write_conf(b"new")
    status = directory.corosync_conf.stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o777) == (OTHER, OTHER, 0o600)


@as_root
def test_sudo_user_owns_files_created_in_their_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO_UID", str(OTHER))
    home = tmp_path / "home"
    home.mkdir()
    os.chown(home, OTHER, OTHER + 1)
    for parent, owner in ((home, (OTHER, OTHER + 1)), (tmp_path, (0, 0))):
        directory = Directory.create(parent / "below" / "db", "db")
        directory.write_conf(b"totem {\n}\n")
        write_private(directory.path / "report.html", b"x")
        with directory.lock(), closing(directory.open_database()):
            created = [parent / "below", *(parent / "below").rglob("*")]
            assert {path.name for path in created} >= {"lock", "state.db-wal", "corosync.conf", "report.html", "db"}
            assert {(status.st_uid, status.st_gid) for status in map(Path.lstat, created)} == {owner}


def record_internal_error(directory: Directory) -> None:
    path = directory.state_dir / "console.log"
    message = BackgroundTasks(lambda _: None, path).record_internal_error(ValueError("x"))
    raise_reported_refusal(message, path)


def save_copied_text(directory: Directory) -> None:
    message = Clipboard(lambda _: None, directory.state_dir).copy("x", "x")
    raise_reported_refusal(message, directory.state_dir / "yanked.txt")


def raise_reported_refusal(message: str, path: Path) -> None:
    """Raise RefusedError if the message reports a failure and the console did not write its text to `path`."""
    assert re.search(r"\b(not|cannot|failed)\b", message, re.IGNORECASE), message
    assert not path.is_file() or path.read_bytes() == PRECIOUS
    raise RefusedError(message)


USES: list[tuple[str, Callable[[Directory], object]]] = [
    ("cluster.toml", lambda directory: directory.read_cluster()),
    ("cluster.toml", lambda directory: Directory.open(directory.path)),
    ("corosync.conf", lambda directory: directory.read_conf()),
    ("corosync.conf", lambda directory: directory.write_conf(b"new")),
    (".corotui/lock", lambda directory: directory.lock().__enter__()),
    (".corotui/state.db", lambda directory: directory.open_database()),
    (".corotui/state.db-wal", lambda directory: directory.open_database()),
    (".corotui/known_hosts", lambda directory: asyncio.run(known_keys(NODE, directory.known_hosts))),
    (".corotui/source/before/a.json", lambda directory: BaselineStore(directory.state_dir / "source/before").load("a")),
    (".corotui/source/packages/k/corosync.deb", lambda directory: save_package(directory)),
    (".corotui/console.log", record_internal_error),
    (".corotui/yanked.txt", save_copied_text),
]


def save_package(directory: Directory) -> None:
    PackageStore(directory.state_dir / "source" / "packages").save("k", [(PACKAGE, b"x")])


def chown_to_other_user(path: Path, target: Path) -> None:
    path.write_bytes(PRECIOUS)
    os.chown(path, OTHER, OTHER)


@as_root
@pytest.mark.parametrize(
    "put",
    [
        Path.symlink_to,
        Path.hardlink_to,
        chown_to_other_user,
        lambda path, target: os.mkfifo(path),
        lambda path, target: path.parent.chmod(0o777),
    ],
    ids=["link", "hard link", "other owner", "pipe", "open folder"],
)
@pytest.mark.parametrize(("name", "use"), USES)
def test_every_operation_on_the_cluster_directory_refuses_an_untrusted_file(
    directory: Directory,
    target: Path,
    put: Callable[[Path, Path], object],
    name: str,
    use: Callable[[Directory], object],
) -> None:
    path = directory.path / name
    make_folder(path.parent, mode=0o700)
    path.unlink(missing_ok=True)
    put(path, target)
    with pytest.raises(RefusedError):
        use(directory)
    assert target.read_bytes() == PRECIOUS
    assert stat.S_IMODE(target.stat().st_mode) == 0o644


@pytest.mark.parametrize("command", ["status", "apply", "recover"])
def test_command_refuses_a_symlinked_state_directory(
    directory: Directory, tmp_path: Path, command: str, capsys: pytest.CaptureFixture[str]
) -> None:
    (directory.state_dir / ".gitignore").unlink()
    directory.state_dir.rmdir()
    directory.state_dir.symlink_to(tmp_path)
    before = sorted(tmp_path.iterdir())
    assert main([command, str(directory.path)]) == 4
    message = capsys.readouterr().err
    assert f"{directory.state_dir} is a symbolic link" in message
    assert "rm " in message
    assert sorted(tmp_path.iterdir()) == before
