"""Fake nodes backed by directories: sh runs the real scripts, with stubs in place of the corosync programs.

They can fail at an exact point on an exact node, which practice nodes cannot do on demand.
"""

import asyncio
import os
import signal
import time
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from corotui.cluster.model import Node
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.summary import summarize
from corotui.errors import NodeUnreachableError
from corotui.monitor.model import NodeView, Ring
from corotui.ssh.local import LocalShell
from corotui.ssh.lock import RECORD_FOLDER
from corotui.ssh.shell import LineSession
from tests.support.fake_shell import FakeShell, Reply, Request, local_processes
from tests.support.isolation import isolated_path, redirected
from tests.support.pings import SILENT

_NO_RESOURCES = Path(__file__).parents[2] / "fixtures" / "pacemaker" / "no-resources.xml"
CRM_MON = f"[ \"$1\" != --output-as=xml ] || exec cat {_NO_RESOURCES}; echo '  * Node {{name}}: online:'"
"""A stub of crm_mon for a cluster without resources, to be formatted with the node's name."""
_PROGRAMS = {
    "corosync": """
[ "$1" = -v ] && { echo "Corosync Cluster Engine, version '3.1.7'"; exit 0; }
while [ $# -gt 0 ]; do [ "$1" = -c ] && file=$2; shift; done
[ -e "$ROOT/hang" ] && exec sleep 5
[ -e "$ROOT/refuse" ] && { echo "parser error: $file:1: no" >&2; exit 8; }
key=$(sed -n 's/^ *keyfile: //p' "$file" | tail -n 1) key=${key#"$ROOT"}
grep -q '^ *key: ' "$file" && exit
[ -e "$ROOT${key:-/etc/corosync/authkey}" ] && exit
echo "Could not open /etc/corosync/authkey: No such file or directory" >&2
exit 8
""",
    "corosync-keygen": """
[ "$1" = -h ] && { echo "usage: corosync-keygen [-k <keyfile>]"; exit 0; }
head -c 256 /dev/urandom > "$3"
""",
    "systemctl": """
case $1 in show|is-enabled) ;; *) echo "$*" >> "$ROOT/systemctl.log" ;; esac
daemon() {
  mkdir -p "$ROOT/proc/$1" && cd "$ROOT/proc/$1" && echo $2 | tee comm > cmdline
  echo "$1 ($2) S 1" > stat && ln -sf "$ROOT/usr/sbin/$2" exe && ln -sfn / root
}
case "$1 $2" in
"start pacemaker") daemon 8 pacemakerd; exit ;;
"stop pacemaker") rm -rf "$ROOT/proc/8"; exit ;;
"enable pacemaker"|"disable pacemaker") echo $1d > "$ROOT/pacemaker"; exit ;;
"is-enabled pacemaker") exec cat "$ROOT/pacemaker" ;;
esac
case $1 in
start|restart)
  [ $1 = start ] || rm -rf "$ROOT/running" "$ROOT/proc"
  [ -e "$ROOT/no-start" ] && exit 1
  [ -e "$ROOT/refuses" ] && grep -qFf "$ROOT/refuses" "$ROOT/etc/corosync/corosync.conf" && exit 1
  cp "$ROOT/etc/corosync/corosync.conf" "$ROOT/running"
  daemon 7 corosync ;;
stop) rm -rf "$ROOT/running" "$ROOT/proc" ;;
is-active)
  [ "$2" = corosync ] && [ -e "$ROOT/running" ] || { echo inactive; exit 3; }
  echo active ;;
show)
  echo LoadState=loaded
  if [ -e "$ROOT/running" ]; then echo ActiveState=active; else echo ActiveState=inactive; fi
  if [ -e "$ROOT/enabled" ]; then echo UnitFileState=enabled; else echo UnitFileState=disabled; fi ;;
enable) touch "$ROOT/enabled" ;;
disable) rm -f "$ROOT/enabled" ;;
esac
""",
    "corosync-cfgtool": 'echo "cfgtool $*" >> "$ROOT/systemctl.log"; [ ! -e "$ROOT/no-reload" ] || exit 1\n'
    '[ ! -e "$ROOT/refuses" ] || ! grep -qFf "$ROOT/refuses" "$ROOT/etc/corosync/corosync.conf"',
    "journalctl": "cat \"$ROOT/journal\" 2>/dev/null || echo '  [MAIN  ] from the daemon'",
    "sync": "",
    "logger": "",
    "corosync-objctl": "echo runtime",  # the daemon answers with an object that has no settings
    "crm_node": "echo own",
    "crm_mon": CRM_MON.format(name="own"),
    # Like the real tool, this prints the root element alone, or the configuration section.
    "cibadmin": """
stored=$ROOT/var/lib/pacemaker/cib/cib.xml
case "$*" in
*--no-children*) echo '<cib epoch="1" num_updates="0" admin_epoch="0"/>' ;;
*"-o configuration"*) grep -qs '<configuration' "$stored" || exec echo '<configuration/>'
  tr -d '\\n' <"$stored" | sed 's/.*<configuration/<configuration/; s/<.configuration>.*/<\\/configuration>/' ;;
*) grep -qs '<configuration' "$stored" && cat "$stored" || echo '<cib><configuration/><status/></cib>' ;;
esac
""",
}


@dataclass(frozen=True)
class _LocalLines:
    """A session that rewrites paths to the machine's root directory."""

    inner: LineSession
    local: Callable[[str], str]

    async def write_line(self, line: str) -> None:
        await self.inner.write_line(self.local(line))

    async def read_line(self) -> str:
        return await self.inner.read_line()


class Machine(FakeShell):
    """A fake node whose files are below the directory `root`.

    Writing fails for paths that contain `fail_put`. `lost` means that the connection is down. The connection drops
    before a command that contains `lost_at`, or after a command that contains `lost_after`. Each command is delayed by
    `slow` seconds.
    """

    def __init__(self, node: str, root: Path) -> None:
        super().__init__(self._handle, node)
        self.root = root
        self.fail_put = ""
        self.lost = False
        self.lost_at = ""
        self.lost_after = ""
        self.slow = 0.0
        self.session_closed = asyncio.Event()
        for folder in ("etc/corosync", "var/lib/corosync", "run/systemd/system", "bin"):
            (root / folder).mkdir(parents=True, exist_ok=True)
        for name, text in _PROGRAMS.items():
            self.install(name, text)
        (root / "systemctl.log").touch()

    @property
    def etc(self) -> Path:
        return self.root / "etc" / "corosync"

    def files(self) -> dict[str, bytes]:
        """Return all files and directories that a rollout could touch, without the record of changes."""
        content = {}
        for top in ("etc", "var"):
            for path in sorted((self.root / top).rglob("*")):
                if path.is_relative_to(self.root / RECORD_FOLDER[1:]):
                    continue
                content[str(path.relative_to(self.root))] = path.read_bytes() if path.is_file() else b"folder"
        return content

    @property
    def running(self) -> bool:
        return (self.root / "running").exists()

    @property
    def conf(self) -> bytes:
        """The machine's corosync.conf."""
        return (self.etc / "corosync.conf").read_bytes()

    @property
    def log(self) -> str:
        """The commands that systemctl and corosync-cfgtool received."""
        return (self.root / "systemctl.log").read_text()

    def write(self, name: str, text: str = "") -> None:
        """Write a file that controls the stubs, such as `no-start` or `journal`."""
        (self.root / name).write_text(text)

    def replace_systemctl(self, script: str) -> None:
        """Replace all commands of systemctl with a shell script, except `show`, without which there is no plan."""
        original = (self.root / "bin" / "systemctl").rename(self.root / "bin" / "original-systemctl")
        self.install("systemctl", f'[ "$1" != show ] || exec {original} "$@"\n{script}')

    def install(self, program: str, script: str) -> None:
        """Replace a program with a shell script."""
        path = self.root / "bin" / program
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)

    @property
    def runs_pacemaker(self) -> bool:
        return (self.root / "proc/8").exists()

    async def start_pacemaker(self) -> None:
        """Start the Pacemaker stub. It runs until it or corosync is stopped."""
        (await self.run("systemctl start pacemaker")).expect()

    def _local(self, text: str) -> str:
        text = redirected(text, self.root)
        text = text.replace("$PROC/mounts", f"{self.root}/mounts")  # the stubs delete `proc` when corosync stops
        return text.replace("PROC=/proc", f"PROC={self.root}/proc")

    def _raise_if_lost(self) -> None:
        if self.lost:
            raise NodeUnreachableError("the connection was lost", node=self.node, stage="run", changed="")

    @asynccontextmanager
    async def session(self, command: str, *, privileged: bool = False) -> AsyncIterator[LineSession]:
        """Run the command in its own process, like the lock on a real node."""
        self._raise_if_lost()
        local = LocalShell(Node(self.node, "localhost", local=True))
        self.session_closed.clear()
        setup = f"export PATH={isolated_path(self.root / 'bin')} ROOT={self.root}; echo $$ >{self.root}/session.pid"
        try:
            async with local.session(f"{setup}; {self._local(command)}") as session:
                yield _LocalLines(session, self._local)
        finally:
            self.session_closed.set()

    def kill_session(self) -> None:
        """Kill the process of the latest session, as an administrator on the node might."""
        os.kill(int((self.root / "session.pid").read_text()), signal.SIGKILL)

    async def _handle(self, request: Request) -> Reply:
        if self.lost_at and self.lost_at in request.command:
            self.lost = True
        self._raise_if_lost()
        await asyncio.sleep(self.slow)
        if self.fail_put and self.fail_put in "corosync.conf.corotui-new" and " stage " in request.command:
            return Reply(exit_code=1, stderr=b"No space left on device")
        if request.path:
            return self._write(request)
        process = local_processes(
            ("/bin/sh", "-c"), {"PATH": isolated_path(self.root / "bin"), "ROOT": str(self.root)}, inherit=False
        )
        is_script = request.command.startswith("sh -s")
        script = self._local((request.stdin or b"").decode()).encode() if is_script else request.stdin
        reply = await process(replace(request, command=self._local(request.command), stdin=script))
        if self.lost_after and self.lost_after in request.command:
            self.lost = True
            self._raise_if_lost()
        out, err = (text.replace(str(self.root).encode(), b"") for text in (reply.stdout, reply.stderr))
        return Reply(out, reply.exit_code, err)

    def _write(self, request: Request) -> Reply:
        if self.fail_put and self.fail_put in request.path:
            return Reply(exit_code=1, stderr=b"No space left on device")
        path = Path(self._local(request.path))
        path.write_bytes(request.stdin or b"")
        path.chmod(request.mode)
        return Reply()


def view(machine: Machine, members: tuple[str, ...], *, quorate: bool = True) -> NodeView:
    """Return the cluster state as the machine would report it."""
    loaded = (machine.root / "running").read_bytes() if machine.running else b""
    return NodeView(
        name=machine.node,
        reachable=not machine.lost,
        taken_at=time.time(),
        corosync_version="3.1.7",
        running=machine.running,
        ring_id="1.2",
        quorate=quorate and machine.running,
        members=members if machine.running else (),
        votes=1,
        total_votes=len(members),
        quorum=2,
        settings=summarize(loaded, DEFAULT_RELEASE).cmap,
    )


def ring_of(machines: dict[str, Machine]) -> Ring:
    """Return a cluster whose members are the running machines."""
    up = tuple(name for name, machine in machines.items() if machine.running)
    healthy = len(up) == len(machines)
    views = tuple(view(machine, up) for machine in machines.values())
    return Ring(healthy, bool(up), len(machines), up, views)


def power_off(machines: Mapping[str, Machine], name: str) -> None:
    """Let a machine answer neither SSH nor the pings of the others."""
    (machines[name].root / "running").unlink(missing_ok=True)
    machines[name].lost = True
    for machine in machines.values():
        machine.install("ping", f"echo '{SILENT.format(name)}'; exit 1")
