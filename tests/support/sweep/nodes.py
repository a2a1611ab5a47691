"""Runs corotui's requests on a practice node, while one program is broken for that request only.

The daemons of the node keep the real programs. Each reply is remembered, and the node's clock stands still, so that
thousands of runs see the same cluster.
"""

import re
import secrets
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

from corotui.practice import PracticeCluster
from corotui.practice.lifecycle import load_running, nsenter_command

_SENTINEL = re.compile(rb"corotui-[0-9a-f]{16}")
_NEUTRAL_SENTINEL = b"corotui-" + b"0" * 16
# The facts rightly report a stand-in for corosync as a second installation, which would refuse every set-up.
_SECOND_INSTALLATION = re.compile(rb"^shadowed /var/tmp/sweep-.*\n", re.MULTILINE)
_STAND_IN = Path(__file__).with_name("stand_in.sh")
_PREPARE = """
mkdir -p "$1/real" "$1/trace" "$1/clock" "$1/runs" && cd "$1" && cat >stand-in && chmod 755 stand-in
for folder in /usr/bin /usr/sbin /usr/local/bin /usr/local/sbin; do
    find "$folder" -mindepth 1 -maxdepth 1 -exec ln -sf -t real {} +
done
perl -e 'symlink "../stand-in", "trace/$_" for @ARGV' $(ls real)
ln -s ../stand-in clock/date
awk -v began="$2" -v now="$(date +%s.%N)" '{ printf "%.2f %s\\n", $1 - now + began, $2 }' /proc/uptime >uptime
"""
_HOLD = 'mount -n --bind "$1/uptime" /proc/uptime; echo ready; read -r _'
# A hang ends its timeout immediately, and /proc/uptime stands still. `limit` would take that for another SIGKILL.
_TIME_IS_UP = (b'! is_within "$2" "$began"', b"true")
# The outer timeout is the sweep's. The rest follows `wrapper_script` in ssh/commands.py.
_ENTER = 'export SWEEP_ROOT=$$; exec /usr/bin/timeout -s KILL "$SWEEP_LIMIT" /bin/sh -c "$1"'


class Mode(StrEnum):
    MISSING = "missing"
    FAILS = "fails"
    HANGS = "hangs"
    SILENT = "silent"
    """The program prints nothing and exits with 0, as a file does that a full disk has left empty."""


@dataclass(frozen=True)
class Breakage:
    program: str
    mode: Mode


@dataclass(frozen=True)
class Request:
    command: bytes
    stdin: bytes
    timeout: float

    @staticmethod
    def of(command: str, stdin: bytes, timeout: float) -> tuple[Request, bytes]:
        """Return a request without its random marker, and the marker."""
        found = _SENTINEL.search(stdin + command.encode())
        neutral = (_SENTINEL.sub(_NEUTRAL_SENTINEL, text) for text in (command.encode(), stdin))
        return Request(*neutral, timeout), found[0] if found else _NEUTRAL_SENTINEL


@dataclass(frozen=True)
class Reply:
    exit_code: int | None
    stdout: bytes
    stderr: bytes
    waited: float
    """The seconds for which programs have hung."""
    programs: frozenset[str]

    def outputs(self, sentinel: bytes) -> tuple[bytes, bytes]:
        return self.stdout.replace(_NEUTRAL_SENTINEL, sentinel), self.stderr.replace(_NEUTRAL_SENTINEL, sentinel)


@dataclass
class SweptNode:
    name: str
    holder: int
    """A process in the node's namespaces, for which the uptime stands still."""
    folder: str
    began: float
    _programs: dict[Request, frozenset[str]] = field(default_factory=dict)
    _replies: dict[tuple, Reply] = field(default_factory=dict)
    _first_run: dict[tuple, float] = field(default_factory=dict)

    def reply(self, request: Request, breakage: Breakage | None, *, now: float, since_first: float) -> Reply:
        """Return the reply at a virtual time. `since_first` is the time since the command first made this request."""
        if request not in self._programs:
            first = self._run(request, None, now)
            self._programs[request] = first.programs
            self._replies[self._key(request, None, now, 0.0)] = first
            self._first_run[request, None] = time.clock_gettime_ns(time.CLOCK_MONOTONIC) / 1e9
        if breakage is not None and breakage.program not in self._programs[request]:
            breakage = None
        key = self._key(request, breakage, now, since_first)
        if key not in self._replies:
            real_now = time.clock_gettime_ns(time.CLOCK_MONOTONIC) / 1e9
            # knet's counters must advance between two samples.
            time.sleep(max(0.0, self._first_run.setdefault((request, breakage), real_now) + key[-1] - real_now))
            self._replies[key] = self._run(request, breakage, now)
        return self._replies[key]

    def programs_of(self, request: Request) -> frozenset[str]:
        return self._programs[request]

    def _key(self, request: Request, breakage: Breakage | None, now: float, since_first: float) -> tuple:
        moment = round(now) if "date" in self._programs[request] else 0
        is_sample = b" ring" in request.command
        return request, breakage, moment, min(4 * (round(since_first) // 2), 12) if is_sample else 0

    def _path_on_host(self, name: str) -> Path:
        return Path(f"/proc/{self.holder}/root{self.folder}/{name}")

    def search_path(self, breakage: Breakage, *, stops_clock: bool) -> str:
        """Return a PATH in which a program is broken."""
        name = f"{breakage.mode}-{breakage.program}"
        folder = self._path_on_host(name)
        if not folder.exists():
            new = self._path_on_host(f"new-{secrets.token_hex(4)}")
            new.mkdir()
            if breakage.mode is Mode.MISSING:
                programs = {path.name for path in self._path_on_host("real").iterdir()}
                for program in programs - {breakage.program}:
                    (new / program).symlink_to(f"../real/{program}")
            else:
                (new / breakage.program).symlink_to("../stand-in")
            new.rename(folder)
        folders = ["clock", name] if stops_clock and breakage.program != "date" else [name]
        if breakage.mode is not Mode.MISSING:
            folders.append("real")
        return ":".join(f"{self.folder}/{item}" for item in folders)

    def _run(self, request: Request, breakage: Breakage | None, now: float) -> Reply:
        run = f"runs/{secrets.token_hex(8)}"
        limit = max(1, round(request.timeout))
        environment = {
            "PATH": f"{self.folder}/trace" if breakage is None else self.search_path(breakage, stops_clock=True),
            "LC_ALL": "C",
            "HOME": "/root",
            "SWEEP_RUN": f"{self.folder}/{run}",
            "SWEEP_NOW": f"{self.began + now:.3f}",
            "SWEEP_LIMIT": str(limit),
        }
        enter = ["/usr/bin/nsenter", "-t", str(self.holder), "-m", "-u", "-i", "-n", "-p", "-C", "--"]
        words = [*enter, "/bin/sh", "-c", _ENTER, "sh", request.command.replace(*_TIME_IS_UP)]
        script = request.stdin.replace(*_TIME_IS_UP)
        done = subprocess.run(words, input=script, env=environment, capture_output=True, check=False)
        waited = sum(map(float, self.take_words(f"{run}.waits")))
        programs = frozenset(self.take_words(f"{run}.programs"))
        stdout = _SECOND_INSTALLATION.sub(b"", done.stdout)
        if done.returncode < 0:
            return Reply(None, stdout, done.stderr, request.timeout, programs)
        return Reply(done.returncode, stdout, done.stderr, waited, programs)

    def take_words(self, name: str) -> list[str]:
        path = self._path_on_host(name)
        if not path.exists():
            return []
        words = path.read_text().split()
        path.unlink()
        return words


@contextmanager
def swept_node(practice: PracticeCluster, name: str, began: float) -> Iterator[SweptNode]:
    """Prepare a running node. `began` is the time at which its clock stops."""
    record = load_running(practice.name)
    folder = f"/var/tmp/sweep-{secrets.token_hex(4)}"
    prepare = nsenter_command(record, name, ["sh", "-ec", _PREPARE, "sh", folder, f"{began:.2f}"])
    subprocess.run(prepare, input=_STAND_IN.read_bytes(), check=True)
    hold = nsenter_command(record, name, ["unshare", "-m", "--propagation=slave", "sh", "-ec", _HOLD, "sh", folder])
    with subprocess.Popen(hold, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as entered:
        assert entered.stdout.readline() == b"ready\n"
        holder = int(Path(f"/proc/{entered.pid}/task/{entered.pid}/children").read_text())
        try:
            yield SweptNode(name, holder, folder, began)
        finally:
            entered.communicate(b"\n")
            subprocess.run(nsenter_command(record, name, ["rm", "-rf", folder]), check=True)
