"""Check whether practice nodes can run on this machine, and install missing system packages with apt."""

import os
import shutil
from collections.abc import Callable

from corotui.cluster.apt import APT_SETTINGS, apt_get_to_type
from corotui.cluster.events import EventSink, Note, ignore_event
from corotui.errors import RefusedError
from corotui.practice import instances, processes
from corotui.practice.subprocesses import run, search_path

_PROGRAMS = {  # maps each program to its Debian and Ubuntu package
    "debootstrap": "debootstrap",
    "ip": "iproute2",
    "mount": "mount",
    "nft": "nftables",
    "nsenter": "util-linux",
    "setpriv": "util-linux",
    "ssh-keygen": "openssh-client",
    "systemd-nspawn": "systemd-container",
    "unshare": "util-linux",
}
_BMC_PROGRAMS = {"ipmi_sim": "openipmi"}
_PRIVATE = ["unshare", "--mount", "--uts", "--ipc", "--net", "--pid", "--fork"]
# Tests the kernel features that practice nodes need. The network tests are skipped if ip or nft is not installed yet.
_PROBE = """
[ $# -gt 0 ] || { echo "no control groups are mounted" >&2; exit 1; }
for hierarchy; do rmdir "$(mktemp -d "$hierarchy/corotui.probe.XXXXXX")"; done
mount -t tmpfs tmpfs /mnt
mkdir /mnt/lower /mnt/upper /mnt/work /mnt/root
mount -t overlay probe -o lowerdir=/mnt/lower,upperdir=/mnt/upper,workdir=/mnt/work /mnt/root
command -v ip >/dev/null && command -v nft >/dev/null || exit 0
ip link add name probe type bridge
ip link add probe0 type veth peer name probe1
nft 'add table ip probe; add chain ip probe out { type nat hook postrouting priority srcnat; }'
nft 'add rule ip probe out ip saddr 10.0.0.0/8 masquerade'
"""


def obstacles() -> list[str]:
    """Return the reasons why practice nodes cannot run on this machine, or [] if they can.

    Kernel features are tested in private namespaces. Missing packages are reported by `missing_packages` instead.
    """
    if reason := instances.system_obstacle():
        return [reason]
    if os.geteuid() != 0:
        return ["Creating practice nodes requires root. Run the command with sudo."]
    result = run([*_PRIVATE, "sh", "-exc", _PROBE, "try", *map(str, processes.cgroup_hierarchies())], check=False)
    if result.returncode != 0:
        output = " ".join(result.stderr.decode("utf-8", "replace").splitlines()[-2:])
        reason = (
            f"Cannot create practice nodes on this machine, even as root: {output}. "
            "This machine may be a container without the required privileges."
        )
        return [reason]
    return []


def find_program(program: str) -> str | None:
    """Return the path of a local program, or None if it is not found. The sbin directories are also searched."""
    return shutil.which(program, path=search_path(os.environ.get("PATH", "")))


def missing_packages(*, bmc: bool = False) -> list[str]:
    """Return the Debian packages of the required programs that are not installed. `bmc` includes the BMC simulator."""
    programs = _PROGRAMS | _BMC_PROGRAMS if bmc else _PROGRAMS
    return sorted({package for program, package in programs.items() if not find_program(program)})


def unmet_requirements() -> list[str]:
    """Return the reasons why practice nodes cannot run on this machine.

    Missing packages are listed, one per message, only if there is no other reason.
    """
    return obstacles() or [f"The package {package} is missing." for package in missing_packages()]


def ensure_requirements(*, confirm: Callable[[str], bool], bmc: bool = False, report: EventSink = ignore_event) -> None:
    """Check that practice nodes can run here, and install missing packages if `confirm` returns True.

    Raises RefusedError if practice nodes cannot run or if installing the packages is not permitted.
    """
    instances.root()  # fail first with the error that shows the sudo command
    if reasons := obstacles():
        raise RefusedError(" ".join(reasons))
    packages = missing_packages(bmc=bmc)
    if not packages:
        return
    names = " ".join(packages)
    if not find_program("apt-get") or not confirm(
        f"Practice nodes need the packages {names}. Install them with apt-get?"
    ):
        raise RefusedError(
            f"Practice nodes need these packages: {names}.",
            next_step=f"Install them with `{apt_get_to_type('install', *packages)}`, or run the command again with "
            "--yes.",
        )
    report(Note(text=f"Installing {names}."))
    environment = {**os.environ, **dict(setting.split("=") for setting in APT_SETTINGS)}
    install = ["apt-get", "-q", "-y", "--no-install-recommends", "install", *packages]
    with instances.lock("packages"):
        done = run(install, timeout=900, check=False, environment=environment)
        if done.returncode != 0:  # a fresh machine may not have fetched the package lists yet
            run(["apt-get", "-q", "update"], timeout=900, environment=environment)
            run(install, timeout=900, environment=environment)
    if reasons := obstacles():
        raise RefusedError(" ".join(reasons), changed=f"These packages were installed: {names}.")
