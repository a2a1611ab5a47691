"""Runs the operator's command on a node so that it survives corotui, and keeps the stack stopped meanwhile.

The command runs in its own systemd scope, which neither the end of the SSH session nor a restart of sshd affects.
Unlike a service, a scope is not restarted by needrestart. Its wrapper holds a lock on the log file while it runs, and
writes the exit code to a second file, so that `recover` can find out how the command ended.
"""

from collections.abc import Iterable, Sequence

from corotui.classes import dataclass
from corotui.cluster.apt import APT_SETTINGS
from corotui.cluster.events import Purpose
from corotui.cluster.text import bounded_text, lines_of, parse_int
from corotui.errors import WorkError
from corotui.patterns import regex
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

LOG_FOLDER = "/var/log/corotui"
HOLD_FILE = "/run/corotui/stopped-by-corotui-reboot"
"""While this file exists, systemd skips every start of the held units. `systemctl status` shows its name."""
_DROP_IN = "corotui-reboot.conf"
_STACK_UNITS = ("corosync", "corosync-qdevice", "pacemaker", "sbd", "dlm")
_UNIT_NAME = regex(r"[A-Za-z0-9][A-Za-z0-9:_.@-]{0,200}")
_OTHER_UNITS = (".socket", ".mount", ".timer", ".path", ".target")
_CHUNK = 64 << 10  # bytes of output per query
_MIN_SPACE = 1 << 20  # bytes
_MIN_INODES = 3

# A condition is used instead of a mask. The start then succeeds without an effect, so package scripts do not fail, and
# it also works for a unit file in /etc. Everything is in /run, so a reboot ends the hold.
_HOLD = RemoteScript(
    f"""\
shift
set -e
[ -d /run/corotui ] || mkdir -m 700 /run/corotui
: >{HOLD_FILE}
umask 022
for unit; do
  mkdir -p "/run/systemd/system/$unit.d"
  printf '[Unit]\\nConditionPathExists=!%s\\n' {HOLD_FILE} >"/run/systemd/system/$unit.d/{_DROP_IN}"
done
systemctl daemon-reload
""",
    timeout=120.0,
    name="hold",
)

_RELEASE = RemoteScript(
    f"""\
rm -f {HOLD_FILE} || exit 1
found=
for file in /run/systemd/system/*.d/{_DROP_IN}; do
  [ -e "$file" ] || continue
  found=yes
  rm -f "$file"
  rmdir "${{file%/*}}" 2>/dev/null
done
[ -z "$found" ] || systemctl daemon-reload
""",
    timeout=120.0,
    name="release",
)

_WRAPPER = """\
cd /
umask 022
sh "$1" 9>&-
code=$?
rm -f "$1"
umask 077
echo $code 1<>"$2.new" && mv "$2.new" "$2"
"""

# After a successful patch, zypper exits with 102 if a reboot is needed, and with 103 if it has updated itself and must
# run again (zypper(8), EXIT CODES). A function also lets `zypper patch && NEXT` continue.
_ZYPPER = """\
command -v zypper >/dev/null && zypper() (
  set +e
  for attempt in 1 2 3; do
    command zypper "$@"
    code=$?
    [ $code = 103 ] || break
  done
  case "$code $* " in
    *" needs-rebooting "*) exit $code ;;
    "102 "*) touch /run/reboot-needed ;;
    *) exit $code ;;
  esac
)
"""

_START = RemoteScript(
    f"""\
umask 077
mkdir -p {LOG_FOLDER} /run/corotui || exit 1
log={LOG_FOLDER}/$1.log status={LOG_FOLDER}/$1.exit script=/run/corotui/$1.sh
exec 9>>"$log" || exit 1
flock -w 2 9 || exit 0
# The space for the exit code is taken now, because the command may fill the disk.
cat >"$script" && echo >"$status.new" && rm -f "$status" || exit 1
echo "corotui started the command at $(date '+%F %T %Z')" >>"$log" || exit 1
export COROTUI_NODE="$2" {" ".join(APT_SETTINGS)}
setsid systemd-run --quiet --scope sh -c '{_WRAPPER}' corotui-command "$script" "$status" </dev/null >>"$log" 2>&1 &
# The end of this session must not find the process still in its process group.
tries=0
while [ $tries -lt 100 ] && [ -d "$PROC/$!" ] && cmp -s "$PROC/$!/cgroup" "$PROC/$$/cgroup"; do
  sleep 0.05
  tries=$((tries + 1))
done
"""
)

_POLL = RemoteScript(
    f"""\
log={LOG_FOLDER}/$2.log
[ -e "$log" ] || {{ echo ended 0; exit; }}
if flock -s -w "$4" "$log" true; then state=ended; else state=running; fi
size=$(wc -c <"$log")
from=$3
[ $((size - from)) -le {_CHUNK} ] || from=$((size - {_CHUNK}))
echo "$state" $size "$(cat "{LOG_FOLDER}/$2.exit" 2>/dev/null)"
[ "$from" -ge "$size" ] || tail -c +$((from + 1)) "$log" | head -c $((size - from))
""",
    name="command-state",
    reuse_shell=True,
)

_SPACE = RemoteScript(
    f"""\
cd {LOG_FOLDER} 2>/dev/null || cd /var/log || exit 1
stat -f -c '%S %b %a %c %d' .
""",
    name="log-space",
    reuse_shell=True,
)


@dataclass(frozen=True, slots=True)
class JobState:
    """The state of the operator's command on a node."""

    is_running: bool = False
    exit_code: int | None = None
    """None if the command is running, has not started, or was lost in a reboot."""
    size: int = 0
    """The size of the log in bytes."""
    lines: tuple[str, ...] = ()
    """The output since the last query. Control characters are not escaped."""


def log_path(job: str) -> str:
    """Return the path of a job's output on the node."""
    return f"{LOG_FOLDER}/{job}.log"


def units_to_hold(agents: Iterable[str]) -> tuple[str, ...]:
    """Return the units of the stack, and those that Pacemaker runs as resources with these agents."""
    names = list(_STACK_UNITS)
    for agent in agents:
        standard, _, name = agent.partition(":")
        if standard in ("systemd", "service") and _UNIT_NAME.fullmatch(name):
            names.append(name)
    units = [name if name.endswith((".service", *_OTHER_UNITS)) else f"{name}.service" for name in names]
    return tuple(dict.fromkeys(units))


async def hold_units(shell: Shell, units: Sequence[str]) -> None:
    """Make systemd skip every start of these units, until `release_units` or a reboot. Raises CommandError."""
    (await _HOLD.run(shell, *units)).expect()


async def release_units(shell: Shell) -> None:
    """End the hold, if there is one. Raises CommandError."""
    (await _RELEASE.run(shell)).expect()


async def is_log_disk_full(shell: Shell) -> bool:
    """True if a job's files are known not to fit. A file system without a limit reports a total of 0."""
    numbers = [parse_int(word) or 0 for word in (await _SPACE.run(shell)).text.split()]
    if len(numbers) != 5:
        return False
    block_size, blocks, free_blocks, inodes, free_inodes = numbers
    return (blocks > 0 and free_blocks * block_size < _MIN_SPACE) or (inodes > 0 and free_inodes < _MIN_INODES)


async def require_log_space(shell: Shell) -> None:
    """Raise WorkError if the disk is too full for a job."""
    if await is_log_disk_full(shell):
        what = f"The disk of {LOG_FOLDER} on {shell.node} is full, and the command needs 1 MiB for its log"
        raise WorkError(what, changed="")


def job_script(line: str) -> str:
    """Return the script for the operator's command. A command that reads exit codes gets zypper's own."""
    if "zypper" in line and "$?" not in line:
        return f"{_ZYPPER}{line}\n"
    return f"{line}\n"


async def start_job(shell: Shell, job: str, line: str) -> None:
    """Start a command as root, unless this job is still running. Raises CommandError."""
    (await _START.run(shell, job, shell.node, data=job_script(line).encode())).expect()


async def poll_job(shell: Shell, job: str, offset: int = 0, patience: int = 0) -> JobState:
    """Return the state of a job, after waiting up to `patience` seconds for its end. Raises WorkError."""
    result = (await _POLL.run(shell, job, str(offset), str(patience), purpose=Purpose.POLL)).expect()
    head, _, output = result.stdout.partition(b"\n")
    state, size, code = [*bounded_text(head).split(), "", "", ""][:3]
    if state not in ("running", "ended"):
        raise WorkError(f"Cannot read the state of the command from {log_path(job)}", node=shell.node, changed="")
    is_running = state == "running"
    lines = [line for line in lines_of(bounded_text(output).replace("\r", "\n")) if line.strip()]
    return JobState(is_running, None if is_running else parse_int(code), parse_int(size) or 0, tuple(lines))
