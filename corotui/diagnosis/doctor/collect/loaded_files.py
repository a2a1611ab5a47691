"""When the daemons started, and which of their files changed afterwards: the script section and its parser."""

import re
from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.cluster.reading import Unread
from corotui.conf.constants import AUTHKEY_PATH
from corotui.patterns import regex
from corotui.ssh.remote_script import OutputSection, read_text

HOSTS_PATH = "/etc/hosts"
READ_AT_START = {
    "corosync-qdevice": ("/etc/corosync/qdevice/net/nssdb/cert9.db", "/etc/corosync/qdevice/net/nssdb/cert8.db"),
    "pacemakerd": ("/etc/default/pacemaker", "/etc/sysconfig/pacemaker"),
    "sbd": ("/etc/default/sbd", "/etc/sysconfig/sbd"),
}
"""The files that each daemon other than corosync reads only when it starts."""
_FILES = (AUTHKEY_PATH, HOSTS_PATH, *(path for paths in READ_AT_START.values() for path in paths))

LOADED_SECTION = rf"""
# Any user can give a process the name of a daemon, so only root's processes outside containers count.
loaded() {{
    now=$(date +%s) maps=
    read -r up _ <"$PROC/uptime"
    echo "now $now"
    for process in $(grep -lsxE 'corosync|corosync-qdevic|pacemakerd|sbd|pmxcfs' "$PROC"/[0-9]*/comm); do
        process=${{process%/comm}}
        [ -O "$process" ] && [ "$process/root/." -ef / ] || continue
        read -r name <"$process/comm" && read -r line <"$process/stat" || continue
        set -- ${{line##*) }}
        echo "started $name ${{process##*/}} $((now - ${{up%%.*}} + ${{20:-0}} / 100))"
        [ "$name" = pmxcfs ] || maps="$maps $process/maps"
    done
    [ -z "$maps" ] || grep -sHE ' r-xp .* /(usr|lib|opt).*(corosync|knet|libqb|pacemaker|libcrm|sbd).* .deleted.$' $maps
    stat -L -c 'file %Y %Z %n' {" ".join(_FILES)}
    return 0
}}
section loaded loaded
"""

_MARGIN = 2  # seconds; start times are calculated from the uptime in whole seconds
_NOW = regex(r"^now ([0-9]{1,11})$", re.MULTILINE)
_STARTED = regex(r"^started (\S{1,15}) ([0-9]{1,10}) ([0-9]{1,11})$", re.MULTILINE)
_FILE = regex(r"^file ([0-9]{1,11}) ([0-9]{1,11}) (\S{1,200})$", re.MULTILINE)
_REPLACED = regex(r"^/proc/([0-9]{1,10})/maps:[^/\n]*(/\S{1,200}) \(deleted\)$", re.MULTILINE)
_FULL_NAMES = {"corosync-qdevic": "corosync-qdevice"}  # the kernel keeps 15 characters


@dataclass(frozen=True, slots=True)
class LoadedFiles:
    """The start times of a node's daemons and the times of their files, in Unix seconds by the node's clock."""

    now: int = 0
    """The time of the query, or 0 if it failed."""
    started: Mapping[str, int] = frozendict()
    """The start time of each running daemon, by program name."""
    modified: Mapping[str, int] = frozendict()
    """The modification time of each file, by path."""
    changed: Mapping[str, int] = frozendict()
    """The inode change time of each file. Unlike the modification time, it also advances with `mv` and `cp -p`."""
    replaced: Mapping[str, tuple[str, ...]] = frozendict()
    """The executables and cluster libraries that each daemon still runs although they were replaced or deleted."""

    def is_modified_since_start(self, daemon: str, path: str) -> bool:
        """True if the file was written after the daemon started. A time in the future proves nothing."""
        return self._is_since_start(daemon, self.modified.get(path, 0))

    def may_differ_since_start(self, daemon: str, path: str) -> bool:
        """True if the file was written or replaced, or its owner or mode was changed, after the daemon started."""
        return self._is_since_start(daemon, self.changed.get(path, 0))

    def _is_since_start(self, daemon: str, at: int) -> bool:
        return daemon in self.started and self.started[daemon] + _MARGIN < at <= self.now + _MARGIN


def parse_loaded_files(sections: Mapping[str, OutputSection]) -> LoadedFiles:
    """Parse the output of LOADED_SECTION."""
    text = read_text(sections, "loaded")
    if isinstance(text, Unread):
        return LoadedFiles()
    now = _NOW.search(text)
    names: dict[str, str] = {}
    started: dict[str, int] = {}
    for short_name, pid, at in _STARTED.findall(text):
        name = _FULL_NAMES.get(short_name, short_name)
        names[pid] = name
        started[name] = min(int(at), started.get(name, int(at)))
    replaced: dict[str, dict[str, None]] = {}
    for pid, path in _REPLACED.findall(text):
        if pid in names and path.isprintable():
            replaced.setdefault(names[pid], {})[path] = None
    files = [(path, int(modified), int(changed)) for modified, changed, path in _FILE.findall(text) if path in _FILES]
    return LoadedFiles(
        now=int(now[1]) if now else 0,
        started=started,
        modified={path: modified for path, modified, _ in files},
        changed={path: changed for path, _, changed in files},
        replaced={name: tuple(paths)[:8] for name, paths in replaced.items()},
    )
