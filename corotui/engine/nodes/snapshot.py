"""Takes a snapshot of a node's configuration files, authkey and running daemons."""

import asyncio
import time
from collections.abc import Mapping
from dataclasses import field, replace
from functools import partial

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.cluster.gap_log import note_gaps
from corotui.cluster.gaps import Topic
from corotui.cluster.limits import bounded_conf
from corotui.cluster.reading import Unread
from corotui.cluster.text import lines_of, parse_int
from corotui.conf.constants import CONF_PATH
from corotui.engine.nodes.key_file import KeyFile, parse_key_file, parse_open_directory
from corotui.engine.nodes.node_plan import ABSENT
from corotui.engine.nodes.service import PACEMAKER_SECTIONS, PacemakerState, parse_pacemaker
from corotui.errors import WorkError
from corotui.monitor import tools
from corotui.monitor.node_report import OWN_GAPS, parse_report
from corotui.resets import query as stack_query
from corotui.resets.model import NO_NODE_STACK, NodeStack
from corotui.ssh import file_scripts
from corotui.ssh.fanout import Shells, on_nodes
from corotui.ssh.file_scripts import FileOwner
from corotui.ssh.remote_script import (
    MISSING_SECTION,
    FramedScript,
    OutputSection,
    describe_limits,
    required_text,
    text_seen,
)
from corotui.ssh.shell import Shell
from corotui.stack.facts import daemons
from corotui.stack.facts.daemons import Service

SCRIPT = FramedScript(
    file_scripts.PREAMBLE
    + """\
conf=$1 key=$2
shift 2
# Directories that do not exist, parents first.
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
# The attributes of the key file. For a symbolic link, the size is that of its target.
key_file() {
  [ -e "$key" ] || [ -L "$key" ] || return 0
  stat -c "file $(stat -L -c %s "$key" || echo 0) %f %u %g %Y %Z" "$key"
}
# The existing directories above a key that is not beside corosync.conf, innermost first.
key_directories() {
  [ "${key%/*}" != "${conf%/*}" ] || return 0
  d=$(answer_of 5 readlink -m "${key%/*}/") || return
  while :; do
    [ ! -d "$d" ] || stat -c 'dir %f %u %g %n' "$d"
    [ "$d" != / ] || break
    d=${d%/*}
    d=${d:-/}
  done
}
# The cmap does not show whether a quorum device is voting.
has_device() {
  local word
  [ -f "$conf" ] || return 1
  while read -r word _; do
    case $word in device*) return 0 ;; esac
  done <"$conf"
  return 1
}
quorum() { ! has_device || ask corosync-quorumtool -s -i; }
# Nor does it show the state of the links. A cluster with one link needs none, because all its members have that link.
has_second_link() {
  local line
  [ -f "$conf" ] || return 1
  while read -r line; do
    case $line in ring[1-7]_addr* | rrp_mode*) return 0 ;; esac
  done <"$conf"
  return 1
}
section sums print_sums "$conf" "$conf$previous" "$key" "$key$previous"
section missing missing "$@"
section key key_file
section key-directories key_directories
read_conf() { [ -e "$conf" ] && limit 5 head -c 1048576 "$conf"; }
section conf read_conf
section conf-stat stat -L -c '%a %u %g %Y' "$conf"
section service service_state
section processes processes
corosync_map
section quorum quorum
if [ -n "$corosync_pids" ] && has_second_link; then section cfgtool ask corosync-cfgtool -s; fi
"""
    + PACEMAKER_SECTIONS,
    name="snapshot",
    topics={**stack_query.TOPICS, **OWN_GAPS, "quorum": None},
    optional_topics=stack_query.PROXMOX_TOPICS,
    topic=Topic.FILES,
    seconds=stack_query.SECONDS,
    limit=stack_query.LIMIT,
    section_limit=stack_query.LIMIT,
    reuse_shell=True,
)


@dataclass(frozen=True, slots=True)
class NodeSnapshot:
    """The state of one node."""

    node: str
    sums: Mapping[str, str] = frozendict()
    """The sha256 (or ABSENT) of corosync.conf, the authkey and their backups, by path."""
    key: KeyFile | None = None
    """The attributes of the authkey file, or None if the file does not exist."""
    key_open_directory: str = ""
    """A parent directory of the authkey that users other than root can write to, or "" if there is none."""
    conf: bytes | None = None
    """The content of the node's corosync.conf, or None if the file does not exist."""
    conf_owner: FileOwner | None = None
    """The mode and owner of the node's corosync.conf, or None if the file does not exist."""
    conf_mtime: int | None = None
    """The modification time of corosync.conf in Unix seconds by the node's clock, or None if unknown."""
    service_manager: ServiceManager = ServiceManager.UNKNOWN
    service: Service = field(default_factory=Service)
    running: int = 0
    """The number of running corosync processes."""
    started: int | None = None
    """When the daemon started, in Unix seconds; None if no daemon runs, or if the time is unknown."""
    pacemaker: PacemakerState = field(default_factory=PacemakerState)
    stack: NodeStack = NO_NODE_STACK
    """The software above corosync."""
    cmap: Mapping[str, str] = frozendict()
    """The running daemon's cmap.

    For corosync 1.4 this is the object database, in which sections with the same name overwrite each other.
    """
    is_silent: bool = False
    """True if corosync is running, but the query of its cmap failed or timed out."""
    device_votes: int | Unread = 0
    """The quorum device votes that the daemon currently counts."""
    lacks_link: bool = False
    """True if one of several links to a member is down."""
    missing_directories: tuple[str, ...] = ()
    """The directories that were checked and do not exist on the node, including missing parents. Parents come first."""
    seconds: float = 0.0
    """The node's response time in seconds."""

    def sha256_of(self, path: str) -> str:
        """Return the sha256 of a file on the node, or ABSENT if the file does not exist or is not in the snapshot."""
        return self.sums.get(path, ABSENT)

    def has_key(self, path: str) -> bool:
        """True if `path` is a readable file that corosync would accept as an authkey."""
        return self.key is not None and self.key.has_key_size and self.sha256_of(path) not in (ABSENT, "unreadable")

    @property
    def may_use_other_key(self) -> bool:
        """True if the authkey file changed after corosync started, so corosync may still use the previous authkey."""
        return self.key is not None and self.started is not None and self.key.ctime > self.started


async def take_snapshot(shell: Shell, *, key_path: str, directories: tuple[str, ...] = ()) -> NodeSnapshot:
    """Return the snapshot of one node. `directories` are checked for existence.

    Raises the errors of `Shell.run`, and WorkError if the script did not run or one of its commands timed out. A plan
    cannot be made from a partial snapshot.
    """
    began = time.monotonic()
    sections = await SCRIPT.run(shell, "", CONF_PATH, key_path, *directories)
    seconds = time.monotonic() - began
    _require_complete(shell.node, sections)
    answers = {name: sections[name] for name in OWN_GAPS if name in sections}  # the CIB beside them can be large
    note_gaps(shell.node, "corosync's settings", parse_report(shell.node, answers, time.time()).gaps)
    snapshot = await asyncio.to_thread(parse_snapshot, shell.node, sections)
    _, excess = bounded_conf(snapshot.conf or b"")
    if excess:
        raise WorkError(
            f"{excess[0]}.", node=shell.node, next_step=f"Move {CONF_PATH} to another location on the node."
        )
    return replace(snapshot, seconds=seconds)


async def take_snapshots(
    shells: Shells,
    *,
    key_path: str,
    directories: tuple[str, ...] = (),
) -> dict[str, NodeSnapshot]:
    """Return the snapshots of all nodes, taken in parallel.

    Raises the error of a node that cannot be queried, or an ExceptionGroup of several.
    """

    async def take(shell: Shell) -> NodeSnapshot:
        return await take_snapshot(shell, key_path=key_path, directories=directories)

    results = await on_nodes(shells, take)
    results.raise_all()
    return results.ok


_REQUIRED_SECTIONS = ("sums", "missing", "key", "conf", "conf-stat", "service", "processes")
"""The sections of the snapshot script's output that every plan needs."""


def _require_complete(node: str, sections: Mapping[str, OutputSection]) -> None:
    """Raise WorkError if a required section of the snapshot script's output is missing or incomplete."""
    for name in (*_REQUIRED_SECTIONS, "key-directories"):
        if sections.get(name, MISSING_SECTION).failures:
            required_text(sections, name, node)
    missing = [name for name in _REQUIRED_SECTIONS if not sections.get(name, MISSING_SECTION).is_complete]
    if missing:
        hung, cut = describe_limits({name: section for name, section in sections.items() if name in _REQUIRED_SECTIONS})
        why = "; ".join((*hung, *cut)) or f"The output of the `{missing[0]}` check is missing"
        raise WorkError(
            f"{why}.", node=node, next_step="Log in to the node and check why the command does not complete."
        )


def parse_snapshot(node: str, sections: Mapping[str, OutputSection]) -> NodeSnapshot:
    """Parse the sections of the snapshot script. Never raises: invalid output is treated as missing."""
    text = partial(text_seen, sections)
    owner, _, mtime = text("conf-stat").rpartition(" ")
    quorum = tools.parse_quorum(text("quorum"))
    running = daemons.processes(text("processes"))
    answer = sections.get("cmap") or sections.get("objects", MISSING_SECTION)
    stack = stack_query.parse_stack(sections)
    has_answered = answer.is_complete and answer.exit_code == 0 and bool(answer.text.strip())
    cmap = tools.parse_map(text("cmap")) or tools.parse_objects(text("objects"))
    return NodeSnapshot(
        node=node,
        sums=file_scripts.parse_sums(text("sums")),
        key=parse_key_file(text("key")),
        key_open_directory=parse_open_directory(text("key-directories")),
        conf=text("conf").encode("latin-1", "replace") or None,
        conf_owner=file_scripts.parse_owner(owner),
        conf_mtime=_parse_time(mtime),
        service_manager=daemons.service_manager(text("service")),
        service=daemons.service(text("service")),
        running=len(running),
        started=max((process.started or 0 for process in running), default=0) or None,
        pacemaker=parse_pacemaker(sections, stack),
        stack=stack,
        cmap=cmap,
        is_silent=bool(running) and not has_answered,
        device_votes=Unread() if quorum is None else quorum.device_votes or 0,
        lacks_link=_lacks_link(tools.parse_links(text("cfgtool")), tools.member_ids(cmap)),
        missing_directories=tuple(dict.fromkeys(line for line in lines_of(text("missing")) if line)),
    )


def _lacks_link(status: tools.CfgtoolStatus | None, members: tuple[int, ...]) -> bool:
    if status is None:
        return False
    for states in status.links.values():
        if any(states.get(number, "").startswith("disconnected") for number in members):
            return True
    return any(status.faulty.values())


def _parse_time(text: str) -> int | None:
    """Parse a file time in Unix seconds. Return None for an implausible value, such as one after the year 4000."""
    seconds = parse_int(text)
    return seconds if seconds is not None and 0 < seconds < 1 << 36 else None
