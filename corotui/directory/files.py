"""Reads and writes files of the operator: whole or not at all, and only where no other user can choose what is opened.

corotui often runs as root in a directory that a user made, cloned or unpacked. The rules are those of sshd for
authorized_keys (StrictModes in sshd_config(5)), and stricter about links, because git and tar create links that belong
to whoever unpacks them:

- Each directory from / to the file belongs to this user or to root. Nobody else may write to it; of those above the
  cluster directory, one with the sticky bit (/tmp) may be written to by all.
- The file is a regular one, has one name, belongs to this user or to root, and nobody else may write to it.
- In the cluster directory and below it no symbolic link is followed. On the way to it links are, if their owner is
  this user or root.
- Under sudo the user who called it counts as this user, and what root creates in their directory is theirs.
- Write permission of a group is harmless where the group holds nobody but the owner (the default of many
  distributions).

Where that holds, no other user can exchange a file between its check and its use.
"""

from __future__ import annotations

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
from corotui.errors import FileError, UntrustedFileError, WorkError

STATE_DIR = ".corotui"
"""Name of corotui's own folder in a cluster directory."""


def read_file(path: Path, *, hint: str = "", limit: int | None = None) -> bytes:
    """The bytes of a file. `hint` says what to do about a missing file. `limit` is its maximum size.

    Raises FileError with the reason, and UntrustedFileError.
    """
    data = read_optional(path, limit=limit)
    if data is None:
        what = "there is no such file"
        raise FileError(str(path), f"{what}; {hint}" if hint else what)
    return data


def read_optional(path: Path, *, limit: int | None = None) -> bytes | None:
    """The bytes of a file, None if there is none. Raises FileError with the reason, and UntrustedFileError."""
    try:
        with os.fdopen(open_file(path, os.O_RDONLY), "rb") as file:
            return file.read() if limit is None else read_limited(file, limit, str(path))
    except FileNotFoundError:
        return None
    except OSError as error:
        raise FileError(str(path), f"cannot be read: {os_error_text(error)}") from None


def read_limited(file: BinaryIO, limit: int, name: str) -> bytes:
    """Read a stream to its end. Raises FileError as soon as it exceeds `limit` bytes, so it may be endless."""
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
    """Replaces a file as a whole, and waits for the disk.

    Under sudo the file stays the caller's. `mode` None keeps the mode of the old file; a new file gets 0644. Raises
    WorkError, and UntrustedFileError if there is something that is not the user's own file; what was there is then
    unchanged.
    """
    try:
        replace_file(path, data, mode=mode)
    except OSError as error:
        raise write_error(path, error) from None


def replace_file(path: Path, data: bytes, *, mode: int | None = None, durable: bool = True) -> None:
    """Does the work of `write_atomic` and raises OSError; the old file is then unchanged.

    `durable` False does not wait for the disk, for text that is saved at each keystroke.
    """
    check_folder(path.parent)
    old = check_file(path)
    if mode is None:
        mode = 0o644 if old is None else stat.S_IMODE(old.st_mode)
    _put_in_place(path, data, mode, old, durable=durable)
    if durable:
        folder = os.open(path.parent, os.O_RDONLY)
        try:
            os.fsync(folder)  # so that the rename survives a loss of power
        finally:
            os.close(folder)


def write_private(path: Path, data: bytes) -> None:
    """Writes a new file that only the user can read, in any folder, also /tmp. A file or link of that name is replaced.

    Raises WorkError; what was there is then unchanged.
    """
    try:
        _put_in_place(path, data, 0o600, None, durable=False)
    except OSError as error:
        raise write_error(path, error) from None


def _put_in_place(path: Path, data: bytes, mode: int, old: os.stat_result | None, *, durable: bool) -> None:
    made = path.with_name(f".{path.name[:200]}.{os.urandom(8).hex()}")
    try:
        with os.fdopen(os.open(made, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(data)
            file.flush()
            if old is None:
                _give_to_caller(made)
            elif os.geteuid() == 0:
                os.chown(made, old.st_uid, old.st_gid)
            made.chmod(mode)
            if durable:
                os.fsync(file.fileno())
        made.replace(path)
    except BaseException:
        made.unlink(missing_ok=True)
        raise


def append_file(path: Path, data: bytes) -> None:
    """Adds bytes to the end of a file, which is created with mode 0600. Raises OSError, and UntrustedFileError."""
    with os.fdopen(open_file(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND), "ab") as file:
        file.write(data)


def open_file(path: Path, flags: int) -> int:
    """Opens a file as open(2) does and returns the descriptor, which the caller closes. A new file has mode 0600.

    Raises UntrustedFileError, and OSError as open(2) does.
    """
    check_folder(path.parent)
    is_new = check_file(path) is None
    handle = os.open(path, flags | os.O_NOFOLLOW, 0o600)
    if is_new:
        _give_to_caller(path)
    return handle


def make_folder(path: Path, *, mode: int = 0o755) -> None:
    """Creates a folder and its parents. An existing folder is left as it is.

    Raises WorkError, UntrustedFileError if another user could exchange the folder, and FileError if it belongs into a
    cluster directory that is gone: that would come back without its files.
    """
    path = path.absolute()
    missing = [folder for folder in (path, *path.parents) if not os.path.lexists(folder)]
    if missing and STATE_DIR in path.parts and STATE_DIR not in missing[-1].parts:
        what = "its cluster directory is gone: somebody deleted it, or gave it another name"
        raise FileError(str(path), what)
    try:
        for folder in reversed(missing):
            folder.mkdir(mode, exist_ok=True)
            _give_to_caller(folder)
        check_folder(path)
    except OSError as error:
        raise write_error(path, error) from None


def _give_to_caller(made: Path) -> None:
    """Gives what was created just now to the user who called sudo, if the directory that holds it is theirs."""
    parent = made.parent.stat()
    if parent.st_uid != 0 and parent.st_uid == _sudo_caller():
        with suppress(OSError):  # a file system may know no owners, or not let root choose them
            os.chown(made, parent.st_uid, parent.st_gid, follow_symlinks=False)


def os_error_text(error: OSError) -> str:
    """The message of the operating system, such as "No space left on device"."""
    return error.strerror or str(error)


class LocalWriteError(WorkError):
    """A file on this machine cannot be written: the disk is full, or permission is missing."""

    def to_json(self) -> dict[str, object]:
        return {**super().to_json(), "error": WorkError.__name__}  # programs match on this name


def write_error(path: Path, error: OSError) -> LocalWriteError:
    """The error for a file that cannot be written; the file itself is unchanged."""
    return LocalWriteError(
        f"{path} cannot be written: {os_error_text(error)}",
        changed="It is as it was.",
        next_step="Make room or give write permission there, then do the same again.",
    )


def check_folder(path: Path) -> None:
    """Raises UntrustedFileError if another user could exchange what lies in a folder, and OSError if there is none."""
    written = path.absolute()
    for way in (written, Path(os.path.realpath(written))):  # with the links that lead there, and without them
        cluster_depth = way.parts.index(STATE_DIR) if STATE_DIR in way.parts else len(way.parts)
        for depth in range(1, len(way.parts) + 1):
            folder = Path(*way.parts[:depth])
            status = folder.lstat()
            _check_owner(status, folder)
            is_link = stat.S_ISLNK(status.st_mode)
            if is_link and depth > cluster_depth:
                raise _no_own_file(folder, "a symbolic link")
            is_like_tmp = depth < cluster_depth and bool(status.st_mode & stat.S_ISVTX)
            if not is_link and not is_like_tmp:
                _check_writers(status, folder)


def check_file(path: Path) -> os.stat_result | None:
    """Returns the status of a file in a folder that was checked, None if there is none. Raises UntrustedFileError."""
    try:
        status = path.lstat()
    except FileNotFoundError:
        return None
    if stat.S_ISLNK(status.st_mode):
        raise _no_own_file(path, "a symbolic link")
    if not stat.S_ISREG(status.st_mode) and not stat.S_ISDIR(status.st_mode):
        raise _no_own_file(path, "no regular file")
    _check_owner(status, path)
    _check_writers(status, path)
    if status.st_nlink > 1 and stat.S_ISREG(status.st_mode):
        raise _no_own_file(path, "a hard link")
    return status


def _no_own_file(path: Path, kind: str) -> UntrustedFileError:
    step = f"Put the file itself there, or remove it: rm {quote(str(path))}"
    return UntrustedFileError(f"{path} is {kind}, which may lead to a file elsewhere", next_step=step)


def _check_owner(status: os.stat_result, path: Path) -> None:
    """Root under sudo trusts the user who called sudo, as git does."""
    caller = _sudo_caller()
    if status.st_uid not in (0, os.geteuid() if caller is None else caller):
        raise UntrustedFileError(
            f"{path} belongs to another user (uid {status.st_uid}), who could change at any time what corotui does",
            next_step="Work as that user, or read the files and copy cluster.toml and corosync.conf into a directory "
            "of your own.",
        )


def _check_writers(status: os.stat_result, path: Path) -> None:
    if status.st_mode & stat.S_IWOTH:
        writers, change = "every user of this machine", "o-w"
    elif status.st_mode & stat.S_IWGRP and not _is_private_group(status.st_uid, status.st_gid):
        writers, change = f"a group (gid {status.st_gid})", "g-w"
    else:
        return
    if status.st_mode & stat.S_ISVTX:  # /tmp and its like are meant so
        raise UntrustedFileError(f"{path} can be changed by {writers}", next_step="Use a directory of your own.")
    raise UntrustedFileError(
        f"{path} can be changed by {writers}",
        next_step=f"See that its content is yours, then: chmod {change} {quote(str(path))} "
        "(a team shares a cluster's files by a repository, each member with a copy).",
    )


def _is_private_group(user: int, group: int) -> bool:
    """Whether a group is the user's own, of the same name and without other members."""
    try:
        account, members = pwd.getpwuid(user), grp.getgrgid(group)
    except KeyError:
        return False
    return account.pw_gid == group and members.gr_name == account.pw_name and set(members.gr_mem) <= {account.pw_name}


def _sudo_caller() -> int | None:
    """Returns the number of the user who called sudo, None if this process is not root's or nobody did."""
    caller = os.environ.get("SUDO_UID", "")
    return int(caller) if os.geteuid() == 0 and caller.isdecimal() else None
