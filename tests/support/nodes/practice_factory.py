"""Start practice clusters for tests, and clean up the clusters of killed test runs."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Protocol

from corotui import practice as practice_clusters
from corotui.errors import LockedError
from corotui.practice import PracticeCluster, Shape
from corotui.practice.instances import readable_records
from tests.support.nodes.ring_setup import inside

# Saves about a sixth of the CPU time by disabling work that no test depends on.
_LIGHTEN = r"""
# A call of apt takes 1.5 s with Debian's 60,000 packages, and 0.05 s with only those that corosync needs.
cp -r /var/cache/apt/archives /var/local/debian && cd /var/local/debian
apt-cache show $(ls *.deb | sed 's/_/=/; s/_.*//; s/%3a/:/') | sed 's#^Filename: .*/#Filename: ./#' >Packages
echo "deb [trusted=yes] file:$PWD ./" >/etc/apt/sources.list
apt-get -q update
# For SysV compatibility, `systemctl enable` reloads systemd two more times, which takes 0.1 s each.
ln -sf /bin/true /usr/lib/systemd/systemd-sysv-install
ln -s /dev/null /etc/systemd/system-generators/systemd-sysv-generator
"""
QUICK_COMMANDS = r"""
rm /etc/apt/apt.conf.d/70debconf
# Even without passwords, PAM loads its modules for each login and command. That takes 3 of sudo's 11 ms.
if grep -q 'PasswordAuthentication no' /etc/ssh/sshd_config.d/practice.conf; then
    printf '%s required pam_permit.so\n' auth account session | tee /etc/pam.d/sudo /etc/pam.d/sshd >/etc/pam.d/other
fi
echo 'DPKG_DEB_COMPRESSOR_TYPE=none' >/etc/sudo.env
echo 'Defaults !fqdn, env_file=/etc/sudo.env' >/etc/sudoers.d/light
"""


def lighten(practice: PracticeCluster) -> PracticeCluster:
    """Make apt, systemd and sudo faster on all nodes. Do not use this for bare nodes or for a specific release."""
    for machine in filter(None, (*practice.nodes, practice.qnetd)):
        inside(practice, machine.name, _LIGHTEN + QUICK_COMMANDS)
    return practice


@contextmanager
def shared_cluster(purpose: str, shape: Shape, packages: str = "") -> Iterator[PracticeCluster]:
    """Yield a cluster with these further packages, sped up by `lighten`, that several tests of this process share."""
    name = f"t{os.getpid()}-{purpose}"
    try:
        practice = practice_clusters.up(name, shape)
        for node in practice.nodes if packages else ():
            inside(practice, node.name, f"apt-get -q install -y --no-install-recommends {packages}")
        yield lighten(practice)
    finally:
        practice_clusters.down(name)


class PracticeFactory(Protocol):
    """Starts a practice cluster of the given shape. The cluster is removed when the test ends."""

    def __call__(
        self,
        *,
        nodes: int = 3,
        links: int = 1,
        bare: bool = True,
        user: str = practice_clusters.DEFAULT_USER,
        password_sudo: bool = False,
        qnetd: bool = False,
        release: str = "",
        pacemaker: bool = False,
        postgresql: bool = False,
    ) -> PracticeCluster: ...


def clear_after_killed_runs() -> None:
    """Remove clusters whose name contains the process ID of a test run that has exited, such as "t4711-all"."""
    for record in readable_records():
        pid, _, purpose = record.name.removeprefix("t").partition("-")
        if record.name.startswith("t") and pid.isdigit() and purpose and not Path("/proc", pid).exists():
            with suppress(LockedError):  # another test run is already removing it
                practice_clusters.down(record.name)
