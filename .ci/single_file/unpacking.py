"""Unpacks corotui.pyz, because Python cannot load extension modules from an archive.

Each start checks that all files are complete. A node can be fenced before they reach the disk, and systemd removes old
files from /var/tmp.
"""

import errno
import fcntl
import os
import shutil
import stat
import sys
import zlib
from collections.abc import Iterator
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from zipfile import BadZipFile, ZipFile, ZipInfo

_SPACE_FACTOR = 2  # Python adds its bytecode, and the disk of a node must not fill up


def use_unpacked(archive: ZipFile) -> None:
    """Put an unpacked copy in the archive's place on the module path. Exits with 1 if no directory is usable."""
    failures = []
    position = sys.path.index(archive.filename)
    for folder in _folders():
        try:
            sys.path[position] = str(_unpack(archive, folder))
            import_module("_cffi_backend")  # SELinux or fapolicyd may forbid binaries in this directory
            Path(sys.path[position], "corotui/__init__.py").read_bytes()  # fapolicyd has another rule for scripts
        except OSError as error:
            failures.append(f"  {folder}: {error.strerror or error}")
        except ImportError as error:
            failures.append(f"  {folder}: cannot load a library: {error}")
        except (BadZipFile, EOFError, zlib.error) as error:
            sys.exit(f"{archive.filename} is damaged: {error}. Copy the file again.")
        else:
            return
    megabytes = _space_for(archive.infolist()) // 1_000_000 + 1
    advice = f"Set XDG_CACHE_HOME to a directory of yours that has {megabytes} MB free and may contain programs."
    if Path("/run/fapolicyd.pid").exists():  # its stock rules deny Python files and libraries that no package has
        advice = (
            "fapolicyd is running. To trust the unpacked files, run `fapolicyd-cli --file add DIRECTORY` for the first "
            "directory, and then `fapolicyd-cli --update`. Or run corotui on another machine, with this node's name."
        )
    sys.exit("\n".join(["Could not unpack corotui.pyz in any of these directories:", *failures, advice]))


def _folders() -> Iterator[Path]:
    """Yield the possible directories, best first. /dev/shm is not among them, because corosync needs its space."""
    cache = os.path.expanduser(os.environ.get("XDG_CACHE_HOME") or "~/.cache")  # noqa: PTH111 - Path's method can raise
    if not cache.startswith("~"):  # the user has no home directory
        yield Path(cache, "corotui/unpacked").absolute()
    for shared in ("/var/tmp", "/tmp"):  # noqa: S108 - see _make_private
        yield Path(shared, f"corotui-unpacked-{os.geteuid()}")


def _unpack(archive: ZipFile, folder: Path) -> Path:
    """Return the complete copy of the archive in `folder`. It stays locked against removal until this process exits."""
    _make_private(folder)
    members = [member for member in archive.infolist() if not member.is_dir()]
    build = folder / f"{zlib.crc32(str([(member.filename, member.CRC) for member in members]).encode()):08x}"
    with suppress(FileNotFoundError):
        _hold(build)
        if not _incomplete(members, build):
            return build
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        for other in set(folder.iterdir()) - {build, folder / "lock"}:
            _remove_if_unused(other)
        missing = _incomplete(members, build)
        if missing and shutil.disk_usage(folder).free < _space_for(missing):
            raise OSError(errno.ENOSPC, "there is not enough free space")
        build.mkdir(0o700, exist_ok=True)
        _hold(build)
        archive.extractall(build, missing)
    return build


def _make_private(folder: Path) -> None:
    """Create the directory. Raises OSError if it cannot hold programs, or if another user could replace them."""
    existing = next(path for path in folder.parents if path.exists())
    if existing.stat().st_uid not in (0, os.geteuid()):  # sudo may keep the HOME of the calling user
        raise PermissionError(f"{existing} belongs to another user")
    if os.statvfs(folder if folder.exists() else existing).f_flag & os.ST_NOEXEC:
        raise PermissionError("the file system is mounted with noexec")
    folder.mkdir(0o700, parents=True, exist_ok=True)
    found = folder.lstat()
    if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o022:
        raise PermissionError("it is a symbolic link, or another user can write to it")


def _incomplete(members: list[ZipInfo], build: Path) -> list[ZipInfo]:
    """Return the members whose file is missing or has the wrong size."""
    incomplete = []
    for member in members:
        try:
            size = os.lstat(f"{build}/{member.filename}").st_size
        except FileNotFoundError:
            size = None
        if size != member.file_size:
            incomplete.append(member)
    return incomplete


def _space_for(members: list[ZipInfo]) -> int:
    return _SPACE_FACTOR * sum(member.file_size for member in members)


def _hold(build: Path) -> None:
    fcntl.flock(os.open(build, os.O_RDONLY), fcntl.LOCK_SH)


def _remove_if_unused(build: Path) -> None:
    descriptor = os.open(build, os.O_RDONLY)
    with suppress(OSError):  # another process is running that build
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        shutil.rmtree(build)
    os.close(descriptor)
