"""Reads a node's boot ID, kernel and packages, and reboots the node."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from corotui.cluster.events import Purpose
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line
from corotui.errors import CommandTimeoutError, NodeUnreachableError, WorkError
from corotui.source.package_managers import Apt, Dnf
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell
from corotui.stack.values import parse_assignments

_MAX_PACKAGES = 20_000

_STATE = RemoteScript(
    """\
read -r boot <"$PROC/sys/kernel/random/boot_id" || exit 1
echo "Boot=$boot"
echo "Machine=$(cat /etc/machine-id 2>/dev/null) $(uname -n)"
echo "Kernel=$(uname -r)"
echo "System=$(limit 5 systemctl is-system-running 2>/dev/null)"
""",
    name="boot-state",
    reuse_shell=True,
)

_PACKAGES = RemoteScript(
    f"""\
if [ -e /etc/debian_version ]; then {Apt().list_installed()}
elif command -v rpm >/dev/null; then {Dnf("dnf").list_installed()}
fi
""",
    timeout=120.0,
    limit=4 << 20,
    name="packages",
    reuse_shell=True,
)

# Debian creates /run/reboot-required only if unattended-upgrades is installed, so the kernels are compared too. A
# kernel that was installed after the boot has a newer inode than the running one, and may have the same name.
# `needs-restarting -r` exits with 1 (dnf-needs-restarting(8)), and `zypper needs-rebooting` with 102 (zypper(8)).
_NEEDS_REBOOT = RemoteScript(
    """\
if [ -e /run/reboot-required ] || [ -e /run/reboot-needed ]; then
  echo yes
elif [ -e /etc/debian_version ]; then
  booted=$(sed -n 's/^btime //p' "$PROC/stat")
  newest=$(ls /boot/vmlinu[xz]-* 2>/dev/null | sort -V | tail -n 1)
  if [ -z "$newest" ]; then echo no
  elif [ "${newest#/boot/vmlinu?-}" != "$(uname -r)" ] || [ "$(stat -c %Z "$newest")" -gt "$booted" ]; then echo yes
  else echo no
  fi
elif command -v zypper >/dev/null; then
  limit 100 zypper --non-interactive needs-rebooting >/dev/null 2>&1
  case $? in 0) echo no ;; 102) echo yes ;; esac
elif command -v needs-restarting >/dev/null; then
  limit 100 needs-restarting -r >/dev/null 2>&1
  case $? in 0) echo no ;; 1) echo yes ;; esac
fi
""",
    timeout=120.0,
    name="needs-reboot",
)

# The log line lets `corotui why` tell this reboot from one that someone else requests during the change.
_REBOOT = 'logger -t corotui "corotui change: reboot, user ${SUDO_USER:-root}"; systemctl reboot'


@dataclass(frozen=True, slots=True)
class BootState:
    """The running system of a node."""

    boot_id: str = ""
    machine: str = ""
    """The machine ID and the host name."""
    kernel: str = ""
    system: str = ""
    """The output of `systemctl is-system-running`, such as starting, running, degraded or stopping."""

    @property
    def is_booting(self) -> bool:
        """True until systemd has finished the jobs of the boot."""
        return self.system in ("initializing", "starting")


@dataclass(frozen=True, slots=True)
class PackageChange:
    """A package whose version has changed. "" means that it is not installed."""

    name: str
    before: str
    after: str


async def read_boot_state(shell: Shell, timeout: float | None = None) -> BootState:
    """Return the state of a node. Raises WorkError if it has no boot ID, and the errors of `Shell.run`."""
    result = await _STATE.run(shell, timeout=timeout, purpose=Purpose.POLL)
    values = {name: one_line(value, limit=MAX_NAME) for name, value in parse_assignments(result.text).items()}
    if not result.ok or not values.get("Boot"):
        raise WorkError("Cannot read the boot ID from /proc/sys/kernel/random/boot_id", node=shell.node, changed="")
    return BootState(values["Boot"], values.get("Machine", ""), values.get("Kernel", ""), values.get("System", ""))


async def read_packages(shell: Shell) -> dict[str, str]:
    """Return the version of each installed package; empty if that is unknown. Raises NodeUnreachableError."""
    try:
        result = await _PACKAGES.run(shell)
    except CommandTimeoutError:
        return {}
    return parse_packages(result.text) if result.ok and not result.truncated else {}


def parse_packages(text: str) -> dict[str, str]:
    """Parse lines of a name and a version. rpm can have several versions of one package, such as the kernel."""
    versions: dict[str, list[str]] = {}
    for line in lines_of(text)[:_MAX_PACKAGES]:
        name, _, version = one_line(line, limit=MAX_NAME).partition(" ")
        if version and version not in versions.setdefault(name, []):
            versions[name].append(version)
    return {name: ", ".join(found) for name, found in versions.items() if found}


def package_changes(before: Mapping[str, str], after: Mapping[str, str]) -> tuple[PackageChange, ...]:
    """Return the packages that were installed, removed or replaced."""
    changes = [PackageChange(name, before.get(name, ""), after.get(name, "")) for name in sorted({*before, *after})]
    return tuple(change for change in changes if change.before != change.after)


async def needs_reboot(shell: Shell) -> bool | None:
    """Return whether the distribution requires a reboot, or None if it does not say. Raises NodeUnreachableError."""
    try:
        answer = (await _NEEDS_REBOOT.run(shell)).text.strip()
    except CommandTimeoutError:
        return None
    return {"yes": True, "no": False}.get(answer)


async def request_reboot(shell: Shell) -> None:
    """Start an orderly reboot. Raises CommandError if systemd refuses. Only a new boot ID shows that it happened."""
    try:
        result = await shell.run(_REBOOT, privileged=True, timeout=10)
    except (NodeUnreachableError, CommandTimeoutError):
        return  # the shutdown can end the connection before the exit code arrives
    if result.exit_code is not None:
        result.expect()
