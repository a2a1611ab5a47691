"""A snapshot of a node before or during a rollout: its files, its key, and the corosync that runs there."""

from __future__ import annotations

import re
import stat
import time
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial

from corotui.cluster.commands import ServiceManager
from corotui.cluster.text import lines_of
from corotui.conf.constants import CONF_DIR, CONF_PATH, MIN_KEY_SIZE
from corotui.errors import WorkError
from corotui.facts import daemons
from corotui.facts.daemons import Service
from corotui.ring import tools
from corotui.rollout.model import ABSENT
from corotui.rollout.node.service import PACEMAKER_SECTIONS, PacemakerState, parse_pacemaker
from corotui.ssh import file_scripts
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.file_scripts import MAX_KEY_SIZE, FileOwner
from corotui.ssh.remote_script import MISSING_SECTION, FramedScript, OutputSection, describe_limits, text_of
from corotui.ssh.shell import Shell

_FILE = re.compile(r"file ([0-9]{1,18}) ([0-9a-f]{1,8}) ([0-9]{1,10}) ([0-9]{1,10}) ([0-9]{1,12}) ([0-9]{1,12})")


@dataclass(frozen=True, slots=True)
class KeyFile:
    """The file at the path of the key. Where that is a link: the link itself, but with the size of its target."""

    size: int = 0
    """Bytes."""
    mode: int = stat.S_IFREG | 0o400
    """Type and mode bits, as st_mode has them."""
    uid: int = 0
    """Number of the owner."""
    gid: int = 0
    """Number of the group."""
    mtime: int = 0
    """When its content changed last, in Unix seconds."""
    ctime: int = 0
    """When its content, its name or its mode changed last, in Unix seconds. Unlike `mtime`, no tool can set it back."""

    @property
    def is_regular(self) -> bool:
        """Whether it is a file, not a link, a device, a pipe or a directory."""
        return stat.S_ISREG(self.mode)

    @property
    def has_key_size(self) -> bool:
        """Whether corosync could read it as a key."""
        return (self.is_regular or stat.S_ISLNK(self.mode)) and MIN_KEY_SIZE <= self.size <= MAX_KEY_SIZE


def key_problem(path: str, file: KeyFile | None, *, in_use: bool) -> str:
    """Returns why the file at `path` may be no key of corosync's, as the rest of a sentence that begins with the path.

    "" if it looks like a key. `in_use`: whether the daemon that runs there reads its key from this path.
    """
    if file is None:
        return ""
    if not file.is_regular:
        return "is no regular file"
    others_can_use = file.uid != 0 or file.mode & 0o007
    group_can_write = file.mode & 0o020 and file.gid != 0
    if others_can_use or group_can_write:
        return (
            f"has the owner {file.uid}:{file.gid} and the mode {stat.S_IMODE(file.mode):04o}, so not only root uses it"
        )
    if in_use or path.startswith(f"{CONF_DIR}/"):
        return ""
    return f"is outside {CONF_DIR}, and no corosync that runs there reads it"


def parse_key_file(text: str) -> KeyFile | None:
    """Parses what the snapshot's script prints of the key; None if there is no such file. Never raises."""
    found = _FILE.fullmatch(text.strip())
    if found is None:
        return None
    size, mode, uid, gid, mtime, ctime = found.groups()
    return KeyFile(int(size), int(mode, 16), int(uid), int(gid), int(mtime), int(ctime))


SCRIPT = FramedScript(
    file_scripts.PREAMBLE
    + """\
conf=$1 key=$2
shift 2
# Directories that do not exist, upper ones first.
missing() {
  for path; do
    list=
    case $path in /*) ;; *) continue ;; esac
    while [ -n "$path" ] && [ ! -e "$path" ]; do
      list="$path
$list"
      path=${path%/*}
    done
    printf '%s' "$list"
  done
}
# The file at the path of the key, with the size of what it leads to where it is a link.
key_file() {
  [ -e "$key" ] || [ -L "$key" ] || return 0
  stat -c "file $(stat -L -c %s "$key" || echo 0) %f %u %g %Y %Z" "$key"
}
# Whether a quorum device votes is in no map.
quorum() { ! grep -q '^[[:space:]]*device' "$conf" || ask corosync-quorumtool -s -i; }
section sums say_sums "$conf" "$conf$previous" "$key" "$key$previous"
section missing missing "$@"
section key key_file
section conf limit 5 head -c 1048576 "$conf"
section conf-stat stat -L -c '%a %u %g %Y' "$conf"
section service service_state
section processes processes
corosync_map
section quorum quorum
"""
    + PACEMAKER_SECTIONS,
    name="snapshot",
    limit=4 << 20,  # 1 MiB of corosync.conf, and the map
    reuse_shell=True,
)


@dataclass(frozen=True, slots=True)
class NodeSnapshot:
    """The state of one node."""

    node: str
    """Name of the node."""
    sums: Mapping[str, str] = field(default_factory=dict)
    """Path -> sha256 or ABSENT, of the target files and of the previous ones beside them."""
    key: KeyFile | None = None
    """What is at the path of the key, None if nothing is."""
    conf: bytes | None = None
    """Content of corosync.conf, None if there is none."""
    conf_owner: FileOwner | None = None
    """Mode and owner of corosync.conf, None if there is none."""
    conf_mtime: int | None = None
    """When corosync.conf was changed last, by the node's clock in Unix seconds; None if the node did not say."""
    service_manager: ServiceManager = ServiceManager.UNKNOWN
    """What manages services on the node."""
    service: Service = field(default_factory=Service)
    """State of the corosync service."""
    running: int = 0
    """How many corosync daemons run there."""
    started: int | None = None
    """When the daemon started, in Unix seconds; None if no daemon runs, or if the time is unknown."""
    pacemaker: PacemakerState = field(default_factory=PacemakerState)
    """Pacemaker there, and what it runs."""
    cmap: Mapping[str, str] = field(default_factory=dict)
    """What the running daemon holds. For 1.4 its object database, in which the keys of equal sections overwrite each
    other."""
    device_votes: int = 0
    """Votes of a quorum device that the running daemon counts, 0 while none are cast."""
    missing_directories: tuple[str, ...] = ()
    """The requested directories that do not exist, with the missing directories above them, upper ones first."""
    seconds: float = 0.0
    """How long the node took to answer, in seconds."""

    def sha256_of(self, path: str) -> str:
        """Returns the sha256 of a file, ABSENT if there is none or it was not asked for."""
        return self.sums.get(path, ABSENT)

    def has_key(self, path: str) -> bool:
        """Whether corosync could read the file at the path of the key as one."""
        return self.key is not None and self.key.has_key_size and self.sha256_of(path) not in (ABSENT, "unreadable")

    @property
    def may_use_other_key(self) -> bool:
        """Whether the key was put there after the daemon started: then the daemon may still use an earlier key."""
        return self.key is not None and self.started is not None and self.key.ctime > self.started


async def take_snapshot(shell: Shell, *, key_path: str, directories: tuple[str, ...] = ()) -> NodeSnapshot:
    """Returns the snapshot of one node. `directories` are checked for existence.

    Raises what `Shell.run` raises, and WorkError if the node's sh did not run the script, or a tool in it hangs: with
    only some of the answers nothing can be planned.
    """
    began = time.monotonic()
    sections = await SCRIPT.run(shell, "", CONF_PATH, key_path, *directories)
    seconds = time.monotonic() - began
    _require_whole(shell.node, sections)
    return replace(parse_snapshot(shell.node, sections), seconds=seconds)


async def take_snapshots(
    shells: Shells,
    *,
    key_path: str,
    directories: tuple[str, ...] = (),
) -> dict[str, NodeSnapshot]:
    """Returns the snapshots of all nodes, taken at once.

    Raises the error of a node that has no connection or cannot be asked; an ExceptionGroup of several.
    """

    async def take(shell: Shell) -> NodeSnapshot:
        return await take_snapshot(shell, key_path=key_path, directories=directories)

    results = await on_nodes(shells, take)
    results.raise_all()
    return results.ok


_NEEDED = ("sums", "missing", "key", "conf", "conf-stat", "service", "processes")
"""The sections without which nothing can be planned."""


def _require_whole(node: str, sections: Mapping[str, OutputSection]) -> None:
    """Raises WorkError unless all sections in _NEEDED are whole."""
    missing = [name for name in _NEEDED if not sections.get(name, MISSING_SECTION).is_whole]
    if missing:
        hung, cut = describe_limits({name: each for name, each in sections.items() if name in _NEEDED})
        why = "; ".join((*hung, *cut)) or f"the answer to `{missing[0]}` is missing"
        raise WorkError(f"{why}.", node=node, next_step="Log in there and see what keeps it.")


def parse_snapshot(node: str, sections: Mapping[str, OutputSection]) -> NodeSnapshot:
    """Parses the sections of the script. Never raises: what is not understood counts as absent."""
    text = partial(text_of, sections)
    owner, _, mtime = text("conf-stat").rpartition(" ")
    quorum = tools.parse_quorum(text("quorum"))
    running = daemons.processes(text("processes"))
    return NodeSnapshot(
        node=node,
        sums=file_scripts.parse_sums(text("sums")),
        key=parse_key_file(text("key")),
        conf=text("conf").encode("latin-1", "replace") or None,
        conf_owner=file_scripts.parse_owner(owner),
        conf_mtime=_parse_time(mtime),
        service_manager=daemons.service_manager(text("service")),
        service=daemons.service(text("service")),
        running=len(running),
        started=max((process.started or 0 for process in running), default=0) or None,
        pacemaker=parse_pacemaker(sections),
        cmap=tools.parse_map(text("cmap")) or tools.parse_objects(text("objects")),
        device_votes=(quorum.device_votes or 0) if quorum is not None else 0,
        missing_directories=tuple(dict.fromkeys(line for line in lines_of(text("missing")) if line)),
    )


def _parse_time(text: str) -> int | None:
    """Returns the Unix seconds of a file's time; None for a senseless time, such as one after the year 4000."""
    seconds = tools.parse_int(text)
    return seconds if seconds is not None and 0 < seconds < 1 << 36 else None
