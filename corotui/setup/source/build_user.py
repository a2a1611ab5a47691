"""Manage the dedicated build account, which has no password, supplementary groups or sudo rights.

The build scripts of a release run only under this account. They have no access to root or to the files of the SSH user,
who has passwordless sudo on many nodes.
"""

import re
from dataclasses import dataclass

from corotui.cluster.commands import command, quote
from corotui.errors import RefusedError, WorkError
from corotui.ssh.shell import Shell

USER = "corotui-build"
HOME = "/var/lib/corotui-build"
BUILD_FOLDER = f"{HOME}/build"
MIN_FREE_BYTES = 300 << 20  # the three components of corosync 3.1 and their packages need 120 MB

# Creates the account if it is missing, and rejects an existing account that has additional privileges.
# `sudo -l -U` exits with 0 if the account may run the command (sudo(8)).
_PREPARE = f"""
refuse() {{ echo "refused: $*"; exit 0; }}
if ! id -u {USER} >/dev/null 2>&1; then
    shell=$(command -v nologin) || shell=/bin/false
    useradd --system --user-group --create-home --home-dir {HOME} --shell "$shell" {USER} || exit 1
fi
number=$(id -u {USER}) || exit 1
[ "$number" != 0 ] || refuse "it has user ID 0"
[ "$(getent passwd {USER} | cut -d : -f 6)" = {HOME} ] || refuse "its home directory is not {HOME}"
[ "$(id -Gn {USER})" = {USER} ] || refuse "it belongs to groups other than {USER}"
[ ! -L {HOME} ] && [ "$(stat -c %u {HOME})" = "$number" ] || refuse "it does not own {HOME}"
if command -v sudo >/dev/null 2>&1 && sudo -n -l -U {USER} true >/dev/null 2>&1; then
    refuse "it has sudo rights"
fi
chmod 0700 {HOME} && runuser -u {USER} -- mkdir -p -m 0700 {BUILD_FOLDER} {BUILD_FOLDER}/temporary || exit 1
echo "ready $(getconf _NPROCESSORS_ONLN || echo 1) $(df -Pk {BUILD_FOLDER} | awk 'NR == 2 {{ print $4 }}')"
"""

REMOVE = f"""
id -u {USER} >/dev/null 2>&1 || exit 0
pkill -KILL -u {USER}
userdel --force --remove {USER} 2>/dev/null
rm -rf {HOME}
if id -u {USER} >/dev/null 2>&1; then
    echo "Could not remove the account {USER}. Run \\`userdel {USER}\\` to see the reason." >&2
    exit 1
fi
echo removed
"""


@dataclass(frozen=True, slots=True)
class BuildUser:
    """The build account on a node."""

    name: str
    build_folder: str
    """The build directory, owned by the account."""
    cores: int
    """Number of cores that make may use."""

    def command(self, script: str) -> str:
        """Return a command line with which root runs `script` as this account in a clean environment."""
        settings = (
            f"HOME={HOME}",
            f"USER={self.name}",
            f"LOGNAME={self.name}",
            f"TMPDIR={self.build_folder}/temporary",
        )
        words = command("runuser", "-u", self.name, "--", "env", "-i", *settings, "LC_ALL=C")
        return f'cd / && {words} PATH="$PATH" sh -c {quote(f"umask 022; {script}")}'


async def ensure_build_user(shell: Shell) -> BuildUser:
    """Return the build account, creating the account and its directory if necessary.

    Raises RefusedError if an existing account has additional privileges, or if the file system of the build directory
    has less than MIN_FREE_BYTES free.
    """
    text = (await shell.run(_PREPARE, privileged=True, timeout=120)).expect().text.strip()
    if text.startswith("refused: "):
        raise RefusedError(
            f"Cannot build with the account {USER} because {text.removeprefix('refused: ')[:200]}.",
            node=shell.node,
            next_step=f"Correct the account, or remove it and {HOME} so that corotui can create it again.",
        )
    ready = re.search(r"^ready (\d{1,4}) (\d{1,15})$", text, re.MULTILINE)
    if ready is None:
        raise WorkError("Could not determine whether the build account exists.", node=shell.node)
    free = int(ready[2]) * 1024
    if free < MIN_FREE_BYTES:
        raise RefusedError(
            f"{BUILD_FOLDER} has {free >> 20} MB free, but the build needs {MIN_FREE_BYTES >> 20} MB.",
            node=shell.node,
            next_step="Free disk space, or choose another build node.",
        )
    return BuildUser(USER, BUILD_FOLDER, int(ready[1]))


async def remove_build_user(shell: Shell) -> bool:
    """Remove the build account with its processes and files. Return True if the account existed.

    Raises CommandError if the account cannot be removed.
    """
    removed = await shell.run(REMOVE, privileged=True, timeout=120)
    return removed.expect().text.strip() == "removed"
