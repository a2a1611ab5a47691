"""Decides whether the configured key file can safely be read or replaced as an authkey. Pure."""

import posixpath
import stat
from pathlib import PurePosixPath

from corotui.classes import dataclass
from corotui.cluster.text import lines_of
from corotui.conf.constants import CONF_DIR, MIN_KEY_SIZE
from corotui.patterns import regex
from corotui.ssh.file_scripts import MAX_KEY_SIZE

_DIRECTORY = regex(r"dir ([0-9a-f]{1,8}) ([0-9]{1,10}) ([0-9]{1,10}) (/.*)")
_OTHER_PROGRAMS = (
    "/boot",
    "/dev",
    "/etc/krb5",
    "/etc/pacemaker",
    "/etc/pki",
    "/etc/ssh",
    "/etc/ssl",
    "/proc",
    "/root/.ssh",
    "/sys",
    "/usr",
    "/var/lib/pcsd",
)
"""Directories in which an authkey is unsafe, as another program might read it as its own key or configuration."""
_FILE = regex(r"file ([0-9]{1,18}) ([0-9a-f]{1,8}) ([0-9]{1,10}) ([0-9]{1,10}) ([0-9]{1,12}) ([0-9]{1,12})")


@dataclass(frozen=True, slots=True)
class KeyFile:
    """The attributes of the authkey file. For a symbolic link, all attributes but the size describe the link itself."""

    size: int = 0
    """The size of the authkey file in bytes."""
    mode: int = stat.S_IFREG | 0o400
    """The file type and permission bits, as in st_mode."""
    uid: int = 0
    gid: int = 0
    mtime: int = 0
    """When the file's content last changed, in Unix seconds."""
    ctime: int = 0
    """When the file's content, name or mode last changed, in Unix seconds. Unlike `mtime`, this cannot be backdated."""

    @property
    def is_regular(self) -> bool:
        """True for a regular file, as opposed to a link, device, pipe or directory."""
        return stat.S_ISREG(self.mode)

    @property
    def has_key_size(self) -> bool:
        """True if the file has a type and size that corosync accepts for an authkey."""
        return (self.is_regular or stat.S_ISLNK(self.mode)) and MIN_KEY_SIZE <= self.size <= MAX_KEY_SIZE


def key_problem(path: str, file: KeyFile | None, *, in_use: bool, open_directory: str = "") -> str:
    """Return the reason why `path` may not be safe to use as the authkey, or "" if it is safe.

    The reason is a phrase that follows the path in a message. `file` is None if the path does not exist. `in_use` is
    True if the running daemon reads its key from this path. `open_directory` is the result of `parse_open_directory`.
    """
    if file is not None and (problem := _attribute_problem(file)):
        return problem
    location = PurePosixPath(posixpath.normpath(path))
    if str(location.parent) == CONF_DIR and not location.name.startswith("corosync.conf"):
        return ""
    if open_directory:
        return f"is below {open_directory}, which users other than root can write to"
    if in_use:
        return ""
    if any(f"{location}/".startswith((f"{other}/", f"{other}.")) for other in _OTHER_PROGRAMS):
        return "is in a location that belongs to another program"
    if file is not None:
        return f"is not a key file directly in {CONF_DIR}, and the running corosync does not use it"
    return ""


def _attribute_problem(file: KeyFile) -> str:
    if not file.is_regular:
        return "is not a regular file"
    others_have_access = file.uid != 0 or file.mode & 0o007
    group_can_write = file.mode & 0o020 and file.gid != 0
    if others_have_access or group_can_write:
        mode = stat.S_IMODE(file.mode)
        return f"has owner {file.uid}:{file.gid} and mode {mode:04o}, so users other than root can access it"
    if file.size > MAX_KEY_SIZE:
        return f"has {file.size} bytes, but a key has at most {MAX_KEY_SIZE}"
    return ""


def parse_open_directory(text: str) -> str:
    """Return the first listed directory in which users other than root can replace files, or "". Never raises."""
    for line in lines_of(text):
        if match := _DIRECTORY.fullmatch(line):
            mode = int(match[1], 16)
            group_can_write = mode & 0o020 and int(match[3]) != 0
            if int(match[2]) != 0 or mode & 0o002 or group_can_write:
                return match[4]
    return ""


def parse_key_file(text: str) -> KeyFile | None:
    """Parse the authkey section of the snapshot output. Return None if the file does not exist. Never raises."""
    found = _FILE.fullmatch(text.strip())
    if found is None:
        return None
    size, mode, uid, gid, mtime, ctime = found.groups()
    return KeyFile(int(size), int(mode, 16), int(uid), int(gid), int(mtime), int(ctime))
