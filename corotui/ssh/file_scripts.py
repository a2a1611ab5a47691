"""Replaces files on nodes in a transaction, the ring's key among them. Each script can be run again without harm.

While a rollout runs, three files may be beside each target: `.corotui-new-ID` (staged), `.corotui-test-ID` (the
configuration for the test, with the staged key) and `.corotui-previous` (the target before the commit). ID is the
rollout's own: two rollouts never write the same staged file. It is the first argument of each script.

A key passes from one node to the others through memory. Its bytes reach nothing else.
"""

from __future__ import annotations

import hashlib
import re
import secrets
from dataclasses import dataclass

from corotui.cluster.commands import command
from corotui.cluster.events import Purpose
from corotui.conf.constants import MIN_KEY_SIZE
from corotui.conf.version import Version
from corotui.errors import WorkError
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import CommandResult, Shell

_STAGED_SUFFIX = ".corotui-new"
PREVIOUS_SUFFIX = ".corotui-previous"
EXIT_FOREIGN_FILE = 3
"""Exit code of COMMIT and ROLL_BACK: a file is neither the one from before nor the one that was written."""
EXIT_NOT_HELD = 5
"""Exit code of COMMIT and ROLL_BACK: the lock of the node is not held with the given token any more."""
NO_LOCK = "-"
"""Given instead of a token by a caller that holds no lock."""
TIMEOUT = 30.0  # seconds for one script
MAX_KEY_SIZE = 4096
"""Bytes; corosync-keygen makes no larger key."""


# The first argument is the script's name, for process lists (`RemoteScript.name`): the first `shift` drops it. The
# second `shift` drops ID.
PREAMBLE = f"""\
shift
umask 077
new={_STAGED_SUFFIX}${{1:+-$1}} test=.corotui-test${{1:+-$1}} previous={PREVIOUS_SUFFIX}
shift
"""
"""What the scripts begin with."""

SUMS = RemoteScript(PREAMBLE + 'say_sums "$@"\n', timeout=TIMEOUT, name="sums", reuse_shell=True)
"""`sums ID TARGET …`: prints "sum TARGET SHA256" for each target."""

KEYGEN = RemoteScript(
    PREAMBLE
    + """\
rm -f "$1$new"
if [ "$2" = tool ]; then
  limit 10 corosync-keygen -l -k "$1$new" >/dev/null || exit
else
  dd if=/dev/urandom of="$1$new" bs=128 count=1 2>/dev/null || exit 1
fi
chmod 0400 "$1$new" || exit 1
sync "$1$new" 2>/dev/null || sync
settle "$1"
say_sums "$1$new"
""",
    timeout=TIMEOUT,
    name="keygen",
)
"""`keygen ID TARGET tool|random`: makes a key beside the target. corosync-keygen -l does not wait for entropy."""

COMMIT = RemoteScript(
    PREAMBLE
    + f"""\
set -e
is_held "$1" || exit {EXIT_NOT_HELD}
shift
bad=0
check_targets() {{
  while [ $# -ge 3 ]; do
    if [ "$2" != any ] && [ -e "$1$new" ]; then
      now=$(sum_of "$1")
      if [ "$now" != "$2" ] && [ "$now" != "$3" ]; then
        printf 'strange %s %s\\n' "$1" "$now"
        bad={EXIT_FOREIGN_FILE}
      fi
    fi
    shift 3
  done
}}
check_targets "$@"
[ "$bad" = 0 ] || exit "$bad"
while [ $# -ge 3 ]; do
  if [ -e "$1$new" ]; then
    if [ -e "$1" ]; then
      ln -f "$1" "$1$previous" 2>/dev/null || cp -p "$1" "$1$previous"
    else
      rm -f "$1$previous"
    fi
    mv -f "$1$new" "$1"
    if command -v restorecon >/dev/null 2>&1; then restorecon "$1" 2>/dev/null || true; fi
  fi
  rm -f "$1$test"
  settle "$1"
  say_sums "$1"
  shift 3
done
""",
    timeout=TIMEOUT,
    name="commit",
    reuse_shell=True,
)
"""`commit ID TOKEN TARGET BEFORE AFTER …`: replaces each target by its staged file, keeps the old one as
`.corotui-previous`, and prints "sum TARGET SHA256".

BEFORE and AFTER are sha256 sums, "-" for no file; BEFORE "any" compares nothing. A target that is neither is
"strange TARGET SHA256", and nothing is replaced. A target without a staged file is not touched, so that a second run
changes nothing. TOKEN is that of the node's lock."""

ROLL_BACK = RemoteScript(
    PREAMBLE
    + f"""\
is_held "$1" || exit {EXIT_NOT_HELD}
shift
bad=0
while [ $# -ge 3 ]; do
  t=$1 before=$2 after=$3
  shift 3
  now=$(sum_of "$t") || exit
  kept=$(sum_of "$t$previous") || exit
  if [ "$now" = "$before" ]; then
    rm -f "$t$previous"
  elif [ "$now" = "$after" ] && [ "$before" = - ]; then
    rm -f "$t"
  elif [ "$now" = "$after" ] && [ "$kept" = "$before" ]; then
    mv -f "$t$previous" "$t"
  else
    printf 'strange %s %s\\n' "$t" "$now"
    bad={EXIT_FOREIGN_FILE}
  fi
  rm -f "$t$new" "$t$test"
  settle "$t"
  say_sums "$t"
done
exit $bad
""",
    timeout=TIMEOUT,
    name="put-back",
)
"""`put-back ID TOKEN TARGET BEFORE AFTER …`: undoes commit and staging; BEFORE and AFTER are sha256 sums, "-" for no
file. Only the file that this rollout wrote is replaced or removed. Any other stays; then it prints "strange TARGET
SHA256" and exits with 3. TOKEN is that of the node's lock."""

UNSTAGE = RemoteScript(
    PREAMBLE
    + """\
while [ $# -gt 0 ] && [ "$1" != in ]; do
  rm -f "$1$new" "$1$new".?????? "$1$test"
  shift
done
[ $# -gt 0 ] && shift
for made; do
  if [ -d "$made" ]; then rmdir "$made" 2>/dev/null; else rm -f "$made"; fi
done
exit 0
""",
    timeout=TIMEOUT,
    name="unstage",
)
"""`unstage ID TARGET … in PATH …`: removes what staging and testing made: staged files, and each PATH, a log of the
test or an empty directory."""

DROP_PREVIOUS = RemoteScript(PREAMBLE + 'for t; do rm -f "$t$previous"; done\n', timeout=TIMEOUT, name="forget")
"""`forget ID TARGET …`: removes the previous files. An old key is of no use once the ring runs with the new one."""


def new_file_id() -> str:
    """Returns what the names of one run's staged files carry. Nobody can guess it, and no other run has it."""
    return secrets.token_hex(8)


def staged_path(path: str, file_id: str) -> str:
    """Returns the path of the staged file of a target."""
    return f"{path}{_STAGED_SUFFIX}{'-' if file_id else ''}{file_id}"


def expect_done(result: CommandResult) -> CommandResult:
    """Returns the result of COMMIT or ROLL_BACK.

    Raises WorkError if the script found a file of somebody else or the lock lost, CommandError if it failed.
    """
    if result.exit_code == EXIT_NOT_HELD:
        raise WorkError("the lock on the node was lost", node=result.node)
    if result.exit_code == EXIT_FOREIGN_FILE:
        foreign = ", ".join(re.findall(r"(?m)^strange (\S+)", result.text))
        raise WorkError(f"{foreign} was changed by somebody else; left as it is", node=result.node)
    return result.expect()


OWNER = RemoteScript(PREAMBLE + '[ ! -f "$1" ] || stat -L -c "%a %u %g" "$1"\n', timeout=TIMEOUT, name="owner")
"""`owner ID FILE`: prints mode, user and group of a file as numbers, nothing if there is none."""


@dataclass(frozen=True, slots=True)
class FileOwner:
    """Mode and owner of a file."""

    mode: int
    """Permission bits."""
    uid: int
    """Number of the owner."""
    gid: int
    """Number of the group."""


def parse_owner(output: str) -> FileOwner | None:
    """Parses `MODE UID GID`; None if the output is anything else."""
    match = re.fullmatch(r"([0-7]{1,4}) ([0-9]{1,10}) ([0-9]{1,10})", output.strip())
    return None if match is None else FileOwner(int(match[1], 8), int(match[2]), int(match[3]))


def parse_sums(output: str) -> dict[str, str]:
    """Parses lines "sum PATH SHA256" to path -> sha256 ("-" for no file); other lines are ignored."""
    return dict(re.findall(r"(?m)^sum ([^ \n]*) ([^ \n]*)$", output))


async def make_key(shell: Shell, key_path: str, file_id: str, release: Version | None) -> None:
    """Creates a key on the node as the staged file of `key_path`; `file_id` is that of the rollout.

    corosync-keygen before 3.0 may write straight to /etc/corosync/authkey and wait for entropy, and that of 1.4 takes
    no options: with those releases the kernel makes the 128 bytes that they read (tools/corosync-keygen.c).
    """
    has_safe_tool = release is None or release.major >= 3
    (await KEYGEN.run(shell, file_id, key_path, "tool" if has_safe_tool else "random")).expect()


async def fetch_key(shell: Shell, path: str) -> bytes:
    """Returns the bytes of a key, to be held in memory only. Raises WorkError if the file is no usable key."""
    result = await shell.run(command("cat", path), privileged=True, limit=2 * MAX_KEY_SIZE, purpose=Purpose.SECRET)
    # The message of a failed `cat` is on stderr; stdout is never shown.
    if not result.ok or result.truncated or not MIN_KEY_SIZE <= len(result.stdout) <= MAX_KEY_SIZE:
        raise WorkError(f"{path} holds no usable key", node=shell.node, changed="")
    return result.stdout


def sha256_of(content: bytes) -> str:
    """Returns the sha256 in hex, by which files are compared. Nodes are asked for it instead of a key."""
    return hashlib.sha256(content).hexdigest()
