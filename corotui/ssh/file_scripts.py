"""Idempotent scripts that replace files on nodes, including the authkey, as part of a transaction.

During a rollout, up to three files exist next to each target: `.corotui-new-ID` (the staged file), `.corotui-test-ID`
(the configuration to test, which refers to the staged authkey) and `.corotui-previous` (the target before the commit).
ID is unique to the rollout, so two rollouts never write the same staged file. It is the first argument of each script.

An authkey is copied from one node to the others through memory only.
"""

import hashlib
import re
import secrets

from corotui.classes import dataclass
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
"""Exit code of COMMIT and ROLL_BACK if a file matches neither its old nor its new content."""
EXIT_NOT_HELD = 5
"""Exit code of COMMIT and ROLL_BACK if the node's lock is no longer held with the given token."""
NO_LOCK = "-"
"""The lock token to pass to the scripts if the caller holds no lock."""
TIMEOUT = 30.0  # seconds for one script
MAX_KEY_SIZE = 4096
"""The maximum size of an authkey in bytes. corosync-keygen cannot generate a larger key."""


# The first `shift` drops the script's name, which labels it in process lists (`RemoteScript.name`). The second `shift`
# drops ID.
PREAMBLE = f"""\
shift
umask 077
new={_STAGED_SUFFIX}${{1:+-$1}} test=.corotui-test${{1:+-$1}} previous={PREVIOUS_SUFFIX}
shift
"""
"""The shell code with which every script in this module begins."""

SUMS = RemoteScript(PREAMBLE + 'print_sums "$@"\n', timeout=TIMEOUT, name="sums", reuse_shell=True)
"""A script that prints "sum TARGET SHA256" for each target file. Usage: `sums ID TARGET …`."""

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
print_sums "$1$new"
""",
    timeout=TIMEOUT,
    name="keygen",
)
"""A script that generates an authkey next to the target file. Usage: `keygen ID TARGET tool|random`.

It uses `corosync-keygen -l`, which does not wait for entropy, if the last argument is "tool".
"""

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
  print_sums "$1"
  shift 3
done
""",
    timeout=TIMEOUT,
    name="commit",
    reuse_shell=True,
)
"""A script that installs the staged files. Usage: `commit ID TOKEN TARGET BEFORE AFTER …`.

It replaces each target with its staged file, keeps the old file as `.corotui-previous`, and prints "sum TARGET SHA256".

BEFORE and AFTER are SHA-256 checksums, or "-" for a missing file. If BEFORE is "any", the comparison is skipped. If a
target matches neither checksum, the script prints "strange TARGET SHA256" and replaces nothing. A target without a
staged file is skipped, so a second run changes nothing. TOKEN is the token of the node's lock.
"""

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
  print_sums "$t"
done
exit $bad
""",
    timeout=TIMEOUT,
    name="put-back",
)
"""A script that restores the previous files and removes the staged ones.

Usage: `put-back ID TOKEN TARGET BEFORE AFTER …`. The arguments are the same as for COMMIT.

Only a file that this rollout wrote is restored or removed. For any other file, the script leaves it in place, prints
"strange TARGET SHA256" and exits with EXIT_FOREIGN_FILE.
"""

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
"""A script that removes the staged files. Usage: `unstage ID TARGET … in PATH …`.

It also removes each PATH, which is a test log or an empty directory.
"""

DROP_PREVIOUS = RemoteScript(PREAMBLE + 'for t; do rm -f "$t$previous"; done\n', timeout=TIMEOUT, name="forget")
"""A script that removes the `.corotui-previous` backup of each target file. Usage: `forget ID TARGET …`.

The old authkey is not needed once the cluster uses the new authkey.
"""


def new_file_id() -> str:
    """Return a unique, unguessable ID for the names of one rollout's staged files."""
    return secrets.token_hex(8)


def staged_path(path: str, file_id: str) -> str:
    """Return the temporary path at which the new content of a target file is staged."""
    return f"{path}{_STAGED_SUFFIX}{'-' if file_id else ''}{file_id}"


def expect_done(result: CommandResult) -> CommandResult:
    """Return the result of the COMMIT or ROLL_BACK script if the script succeeded.

    Raises WorkError if a file was changed externally or the lock was lost, and CommandError for any other failure.
    """
    if result.exit_code == EXIT_NOT_HELD:
        raise WorkError("the lock on the node was lost", node=result.node)
    if result.exit_code == EXIT_FOREIGN_FILE:
        foreign = ", ".join(re.findall(r"(?m)^strange (\S+)", result.text))
        raise WorkError(f"{foreign} was modified outside this rollout, so corotui did not replace it", node=result.node)
    return result.expect()


OWNER = RemoteScript(PREAMBLE + '[ ! -f "$1" ] || stat -L -c "%a %u %g" "$1"\n', timeout=TIMEOUT, name="owner")
"""A script that prints a file's numeric mode, uid and gid, or nothing if it is missing. Usage: `owner ID FILE`."""


@dataclass(frozen=True, slots=True)
class FileOwner:
    """Mode and owner of a file."""

    mode: int
    """The file's permission bits."""
    uid: int
    gid: int


def parse_owner(output: str) -> FileOwner | None:
    """Parse a `MODE UID GID` line into a FileOwner. Return None if the text has any other format."""
    match = re.fullmatch(r"([0-7]{1,4}) ([0-9]{1,10}) ([0-9]{1,10})", output.strip())
    return None if match is None else FileOwner(int(match[1], 8), int(match[2]), int(match[3]))


def parse_sums(output: str) -> dict[str, str]:
    """Parse "sum PATH SHA256" lines into a mapping from path to checksum, ignoring other lines.

    The checksum of a missing file is "-".
    """
    return dict(re.findall(r"(?m)^sum ([^ \n]*) ([^ \n]*)$", output))


async def make_key(shell: Shell, key_path: str, file_id: str, release: Version | None) -> None:
    """Generate an authkey on the node and stage it for installation at `key_path` by the rollout `file_id`.

    Before 3.0, corosync-keygen may write directly to /etc/corosync/authkey and wait for entropy, and in 1.4 it has no
    options. For those releases, the 128 bytes that they expect are read from /dev/urandom (tools/corosync-keygen.c).
    """
    has_safe_tool = release is None or release.major >= 3
    (await KEYGEN.run(shell, file_id, key_path, "tool" if has_safe_tool else "random")).expect()


async def fetch_key(shell: Shell, path: str) -> bytes:
    """Read an authkey from a node. The caller must keep the authkey in memory only.

    Raises WorkError if the file is not a usable authkey.
    """
    result = await shell.run(command("cat", path), privileged=True, limit=2 * MAX_KEY_SIZE, purpose=Purpose.SECRET)
    # Never include stdout in the error, because it may contain the key.
    if not result.ok or result.truncated or not MIN_KEY_SIZE <= len(result.stdout) <= MAX_KEY_SIZE:
        raise WorkError(f"{path} does not contain a usable key", node=shell.node, changed="")
    return result.stdout


def sha256_of(content: bytes) -> str:
    """Return the hexadecimal SHA-256 checksum of the data.

    Files are compared by checksum, so that an authkey does not have to leave its node.
    """
    return hashlib.sha256(content).hexdigest()
