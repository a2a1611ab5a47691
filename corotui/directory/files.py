"""Safe access to the operator's files: writes are atomic, and paths that another user could control are rejected.

corotui often runs as root in a directory that a user created, cloned or unpacked. It applies the rules that sshd uses
for authorized_keys (StrictModes in sshd_config(5)). It is stricter about links, because links created by git or tar
belong to the user who unpacks them.

- Every directory from / to the file must belong to this user or root, and must not be writable by other users. Above
  the cluster directory, a directory with the sticky bit (such as /tmp) may be world-writable.
- The file must be a regular file without additional hard links. It must belong to this user or root, and must not be
  writable by other users.
- Symbolic links in or below the cluster directory are not followed. Links in the path to the cluster directory are
  followed if they belong to this user or root.
- Under sudo, the invoking user counts as this user, and becomes the owner of files created in their directories.
- Group write permission is allowed if the owner is the only member of the group (the default on many distributions).

Under these rules, no other user can replace a file between its check and its use.
"""

import grp
import os
import pwd
import stat
from contextlib import suppress
from pathlib import Path
from typing import Any, BinaryIO

from corotui.cluster.commands import quote
from corotui.cluster.limits import check_size
from corotui.cluster.toml_input import MAX_TOML_SIZE, parse_toml
from corotui.errors import FileError, UntrustedFileError, UsageError, WorkError

STATE_DIR = ".corotui"
"""The name of corotui's state directory inside a cluster directory."""
_GITIGNORE = b"# Written by corotui. This directory has logs and can have secrets, so keep it out of git.\n*\n"


def read_file(path: Path, *, hint: str = "", limit: int | None = None) -> bytes:
    """Return the content of a file of at most `limit` bytes. `hint` is the advice shown if the file is missing.

    Raises FileError or UntrustedFileError.
    """
    data = read_optional(path, limit=limit)
    if data is None:
        what = "no such file"
        raise FileError(str(path), f"{what}; {hint}" if hint else what)
    return data


def read_optional(path: Path, *, limit: int | None = None) -> bytes | None:
    """Return the content of a file, or None if it does not exist. Raises FileError or UntrustedFileError."""
    try:
        with os.fdopen(open_file(path, os.O_RDONLY), "rb") as file:
            return file.read() if limit is None else read_limited(file, limit, str(path))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise FileError(str(path), f"cannot be read: {os_error_text(error)}") from None


def read_limited(file: BinaryIO, limit: int, name: str) -> bytes:
    """Read a stream to its end. Raises FileError once it exceeds `limit` bytes, so an endless stream is safe."""
    data = file.read(limit + 1)
    check_size(data, limit, name)
    return data


def read_toml(path: Path, *, check_owner: bool = True) -> dict[str, Any] | None:
    """Return the root table of an operator's TOML file, or None if the file does not exist.

    `check_owner=False` skips the ownership rules and follows links. Use it only for a file that cannot make corotui run
    a command or contact a host. Raises FileError, and UntrustedFileError.
    """
    data = read_optional(path, limit=MAX_TOML_SIZE) if check_owner else _read_unchecked(path, MAX_TOML_SIZE)
    return None if data is None else parse_toml(data, str(path))


def _read_unchecked(path: Path, limit: int) -> bytes | None:
    try:
        # Opening a named pipe would block until another process writes to it.
        if path.is_fifo():
            raise FileError(str(path), "is a named pipe, not a regular file")
        with path.open("rb") as file:
            return read_limited(file, limit, str(path))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise FileError(str(path), f"cannot be read: {os_error_text(error)}") from None


def write_atomic(path: Path, data: bytes, *, mode: int | None = None) -> None:
    """Replace a file atomically and sync it to disk.

    Under sudo, the file still belongs to the invoking user afterwards. If `mode` is None, an existing file keeps its
    mode and a new file gets 0644. Raises WorkError, or UntrustedFileError if the existing file is not trusted. After an
    error, the existing file is unchanged.
    """
    try:
        replace_file(path, data, mode=mode)
    except OSError as error:
        raise write_error(path, error) from None


def replace_file(path: Path, data: bytes, *, mode: int | None = None, durable: bool = True) -> None:
    """Like `write_atomic`, but raise OSError instead of WorkError.

    `durable=False` skips the sync to disk, for text that is saved on every keystroke.
    """
    check_folder(path.parent)
    old = check_file(path)
    if mode is None:
        mode = 0o644 if old is None else stat.S_IMODE(old.st_mode)
    keep_out_of_git(path)
    _put_in_place(path, data, mode, old, durable=durable)
    if durable:
        folder = os.open(path.parent, os.O_RDONLY)
        try:
            os.fsync(folder)  # makes the rename survive a power loss
        finally:
            os.close(folder)


def check_writable(path: Path) -> None:
    """Raise UsageError unless `write_private` may create this file. A long change checks that before it begins."""
    if path.is_dir() or not path.parent.is_dir() or not os.access(path.parent, os.W_OK | os.X_OK):
        raise UsageError(f"{path} cannot be written. Choose a file in a writable folder.", changed="")


def write_private(path: Path, data: bytes) -> None:
    """Write a file with mode 0600 in any directory, including /tmp. An existing file or link is replaced.

    Raises WorkError, in which case the existing file is unchanged.
    """
    try:
        _put_in_place(path, data, 0o600, None, durable=False)
    except OSError as error:
        raise write_error(path, error) from None


def _put_in_place(path: Path, data: bytes, mode: int, old: os.stat_result | None, *, durable: bool) -> None:
    created = path.with_name(f".{path.name[:200]}.{os.urandom(8).hex()}")
    try:
        with os.fdopen(os.open(created, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(data)
            file.flush()
            if old is None:
                _chown_to_sudo_caller(created)
            elif os.geteuid() == 0:
                os.chown(created, old.st_uid, old.st_gid)
            created.chmod(mode)
            if durable:
                os.fsync(file.fileno())
        created.replace(path)
    except BaseException:
        created.unlink(missing_ok=True)
        raise


def append_file(path: Path, data: bytes) -> None:
    """Append to a file, creating it with mode 0600 if necessary. Raises OSError or UntrustedFileError."""
    with os.fdopen(open_file(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND), "ab") as file:
        keep_out_of_git(path)
        file.write(data)


def open_file(path: Path, flags: int) -> int:
    """Open a file like open(2), after checking that no other user can control it, and return its descriptor.

    The caller must close the descriptor. A new file gets mode 0600. Raises OSError or UntrustedFileError.
    """
    check_folder(path.parent)
    is_new = check_file(path) is None
    handle = os.open(path, flags | os.O_NOFOLLOW, 0o600)
    if is_new:
        _chown_to_sudo_caller(path)
    return handle


def make_folder(path: Path, *, mode: int = 0o755) -> None:
    """Create a directory and any missing parents. An existing directory is not changed.

    Raises WorkError, or UntrustedFileError if another user could replace the directory. Raises FileError if the
    enclosing cluster directory no longer exists, because it would be recreated without its files.
    """
    path = path.absolute()
    missing = [folder for folder in (path, *path.parents) if not os.path.lexists(folder)]
    if missing and STATE_DIR in path.parts and STATE_DIR not in missing[-1].parts:
        what = "the cluster directory no longer exists; it was deleted or renamed"
        raise FileError(str(path), what)
    try:
        for folder in reversed(missing):
            folder.mkdir(mode, exist_ok=True)
            _chown_to_sudo_caller(folder)
        check_folder(path)
    except OSError as error:
        raise write_error(path, error) from None
    if missing:
        keep_out_of_git(path)


def keep_out_of_git(written: Path) -> None:
    """Give the state directory that contains a path a .gitignore, unless it has one.

    Operators keep the cluster directory in git, but its state has logs, copied text and any inline key. Call this
    only together with a write, because a read-only command leaves the directory as it is.
    """
    if STATE_DIR not in written.parts:
        return
    state_dir = next(folder for folder in (written, *written.parents) if folder.name == STATE_DIR)
    ignore_file = state_dir / ".gitignore"
    if not os.path.lexists(ignore_file):
        with suppress(OSError):  # the write that follows reports why the directory cannot be written
            _put_in_place(ignore_file, _GITIGNORE, 0o600, None, durable=False)


def _chown_to_sudo_caller(created: Path) -> None:
    """Make the user who invoked sudo the owner of a new file or directory, if that user owns its parent."""
    parent = created.parent.stat()
    if parent.st_uid != 0 and parent.st_uid == _sudo_caller():
        with suppress(OSError):  # a file system may not support owners, or may not let root change them
            os.chown(created, parent.st_uid, parent.st_gid, follow_symlinks=False)


def os_error_text(error: OSError) -> str:
    """Return the operating system's error message, such as "No space left on device"."""
    return error.strerror or str(error)


class LocalWriteError(WorkError):
    """A local file cannot be written because the disk is full or permission is denied."""

    def to_json(self) -> dict[str, object]:
        return {**super().to_json(), "error": WorkError.__name__}  # programs match on this name


def write_error(path: Path, error: OSError) -> LocalWriteError:
    """Return the error for a failed write that left the file unchanged."""
    return LocalWriteError(
        f"{path} cannot be written: {os_error_text(error)}",
        changed="The file was not changed.",
        next_step="Free disk space or grant write permission, then try again.",
    )


def check_folder(path: Path) -> None:
    """Raise UntrustedFileError if another user could replace files in a directory, or OSError if it is missing."""
    absolute_path = path.absolute()
    resolved_path = Path(os.path.realpath(absolute_path))
    for variant in dict.fromkeys((absolute_path, resolved_path)):
        cluster_depth = variant.parts.index(STATE_DIR) if STATE_DIR in variant.parts else len(variant.parts)
        for depth, folder in enumerate((*reversed(variant.parents), variant), 1):
            status = folder.lstat()
            _check_owner(status, folder)
            is_link = stat.S_ISLNK(status.st_mode)
            if is_link and depth > cluster_depth:
                raise _file_type_error(folder, "a symbolic link")
            is_sticky_parent = depth < cluster_depth and bool(status.st_mode & stat.S_ISVTX)
            if not is_link and not is_sticky_parent:
                _check_writers(status, folder)


def check_file(path: Path) -> os.stat_result | None:
    """Return the stat result of a file, or None if it is missing. Raises UntrustedFileError.

    The caller must check the file's directory first.
    """
    try:
        status = path.lstat()
    except FileNotFoundError:
        return None
    if stat.S_ISLNK(status.st_mode):
        raise _file_type_error(path, "a symbolic link")
    if not stat.S_ISREG(status.st_mode) and not stat.S_ISDIR(status.st_mode):
        raise _file_type_error(path, "a special file")
    _check_owner(status, path)
    _check_writers(status, path)
    if status.st_nlink > 1 and stat.S_ISREG(status.st_mode):
        raise _file_type_error(path, "a hard link")
    return status


def _file_type_error(path: Path, kind: str) -> UntrustedFileError:
    step = f"Replace it with a regular file or directory, or remove it with: rm {quote(str(path))}"
    return UntrustedFileError(f"{path} is {kind}, so it could refer to data elsewhere", next_step=step)


def _check_owner(status: os.stat_result, path: Path) -> None:
    """Require the owner to be root or this user. Under sudo, the invoking user is trusted, as in git."""
    caller = _sudo_caller()
    if status.st_uid not in (0, os.geteuid() if caller is None else caller):
        raise UntrustedFileError(
            f"{path} belongs to another user (uid {status.st_uid}), who could use it to control what corotui does",
            next_step="Run corotui as that user, or review cluster.toml and corosync.conf and copy them to a "
            "directory that you own.",
        )


def _check_writers(status: os.stat_result, path: Path) -> None:
    if status.st_mode & stat.S_IWOTH:
        writers = "all users"
        change = "o-w"
    elif status.st_mode & stat.S_IWGRP and not _is_private_group(status.st_uid, status.st_gid):
        writers = f"a group (gid {status.st_gid})"
        change = "g-w"
    else:
        return
    if status.st_mode & stat.S_ISVTX:  # directories such as /tmp are meant to be shared, so do not suggest chmod
        raise UntrustedFileError(f"{path} is writable by {writers}", next_step="Use a directory that you own.")
    raise UntrustedFileError(
        f"{path} is writable by {writers}",
        next_step=f"Review its content, then run `chmod {change} {quote(str(path))}`. "
        "To share a cluster's files with a team, use a repository with one copy per user.",
    )


def _is_private_group(user: int, group: int) -> bool:
    """True if the group is the user's primary group, has the user's name and has no other members."""
    try:
        account = pwd.getpwuid(user)
        members = grp.getgrgid(group)
    except KeyError:
        return False
    return account.pw_gid == group and members.gr_name == account.pw_name and set(members.gr_mem) <= {account.pw_name}


def _sudo_caller() -> int | None:
    """Return the uid of the user who invoked sudo, or None if this process is not running as root under sudo."""
    caller = os.environ.get("SUDO_UID", "")
    return int(caller) if os.geteuid() == 0 and caller.isdecimal() else None
