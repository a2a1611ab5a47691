"""Reads a node's boot ID, kernel and packages, and reboots the node."""

from collections.abc import Mapping

from corotui.classes import dataclass
from corotui.cluster.events import Purpose
from corotui.cluster.limits import MAX_NAME
from corotui.cluster.text import lines_of, one_line
from corotui.errors import CommandStoppedError, CommandTimeoutError, NodeUnreachableError, WorkError
from corotui.resets.values import parse_assignments
from corotui.setup.source.package_managers import Apt, Dnf
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

STACK_PACKAGES = ("corosync", "pacemaker", "resource-agents", "corosync-qdevice", "sbd", "pve-manager")
"""The packages whose versions the report shows even if they have not changed."""

_MAX_PACKAGES = 20_000

_STATE = RemoteScript(
    """\
read -r boot <"$PROC/sys/kernel/random/boot_id" || exit 1
echo "Boot=$boot"
machine=
[ ! -r /etc/machine-id ] || read -r machine </etc/machine-id
read -r name </proc/sys/kernel/hostname
read -r kernel </proc/sys/kernel/osrelease
echo "Machine=$machine $name"
echo "Kernel=$kernel"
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

# Prints yes or no, or nothing if the answer is unknown.
# Debian creates /run/reboot-required only if unattended-upgrades is installed, so the kernels are compared too. A
# kernel that was installed after the boot has a newer inode, and may have the name of the running one. Otherwise only
# the running flavor (amd64, cloud-amd64, pve) is compared, because the boot loader has already passed over the others.
# proxmox-boot-tool stores a pinned kernel in /etc/kernel. A container runs the kernel of its host.
# `needs-restarting -r` exits with 1 if a reboot is required, but also after any error (plugins/needs_restarting.py of
# dnf-plugins-core). dnf5 has only the subcommand. `zypper needs-rebooting` exits with 102 (zypper(8)).
_NEEDS_REBOOT = RemoteScript(
    r"""
debian() {
  if systemd-detect-virt --quiet --container; then echo no; return; fi
  running=$(uname -r)
  flavor=$(echo "$running" | sed 's/^[^-]*\(-[0-9][^-]*\)*//')
  pinned=$(cat /etc/kernel/next-boot-pin /etc/kernel/proxmox-boot-pin | awk 'NF { print $1; exit }')
  booted=$(sed -n 's/^btime //p' "$PROC/stat")
  fresh=$(find /boot/ -maxdepth 1 -name "vmlinu[xz]-${pinned:-*}" -newerct "@$booted") || return
  newest=$(ls /boot/ | sed -n "s/^vmlinu[xz]-\([^-]*\(-[0-9][^-]*\)*\)$flavor\$/\1/p" | sort -V | tail -n 1)
  if [ -n "$fresh" ]; then echo yes
  elif [ -z "$newest" ]; then return
  elif [ "${pinned:-$newest$flavor}" = "$running" ]; then echo no
  else echo yes
  fi
}
red_hat() {
  hint=$(limit 100 "$@" -r)
  case $?:$hint in 0:*) echo no ;; 1:*"Reboot is required"*) echo yes ;; esac
}
export LC_ALL=C
if [ -e /run/reboot-required ] || [ -e /run/reboot-needed ]; then
  echo yes
elif [ -e /etc/debian_version ]; then
  debian
elif [ ! -e /etc/redhat-release ] && command -v zypper >/dev/null; then
  limit 100 zypper --non-interactive needs-rebooting >/dev/null
  case $? in 0) echo no ;; 102) echo yes ;; esac
elif command -v needs-restarting >/dev/null; then
  red_hat needs-restarting
else
  red_hat dnf needs-restarting
fi </dev/null 2>/dev/null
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
    except CommandStoppedError:
        return {}
    return parse_packages(result.text) if result.ok and not result.truncated else {}


def parse_packages(text: str) -> dict[str, str]:
    """Parse lines of a name and a version. rpm can have several versions of one package, such as the kernel."""
    versions: dict[str, list[str]] = {}
    for line in lines_of(text)[:_MAX_PACKAGES]:
        name, _, version = one_line(line, limit=MAX_NAME).partition(" ")
        if version and version not in versions.setdefault(name, []):
            versions[name].append(version)
    return {name: ", ".join(sorted(found)) for name, found in versions.items() if found}


def package_changes(before: Mapping[str, str], after: Mapping[str, str]) -> tuple[PackageChange, ...]:
    """Return the packages that were installed, removed or replaced."""
    changes = [PackageChange(name, before.get(name, ""), after.get(name, "")) for name in sorted({*before, *after})]
    return tuple(change for change in changes if change.before != change.after)


async def needs_reboot(shell: Shell) -> bool | None:
    """Return whether the distribution requires a reboot, or None if it does not say. Raises NodeUnreachableError."""
    try:
        answer = (await _NEEDS_REBOOT.run(shell)).text.strip()
    except CommandStoppedError:
        return None
    return {"yes": True, "no": False}.get(answer)


async def request_reboot(shell: Shell) -> None:
    """Start an orderly reboot. Raises CommandError if systemd refuses. Only a new boot ID shows that it happened."""
    try:
        result = await shell.run(_REBOOT, privileged=True, timeout=10)
    except NodeUnreachableError, CommandTimeoutError:
        return  # the shutdown can end the connection before the exit code arrives
    if result.exit_code is not None:
        result.expect()
