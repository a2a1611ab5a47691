"""Practice clusters that tests bring up, and what is left of those of killed runs."""

from __future__ import annotations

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

# A sixth of the processor's time went into work that no test looks at.
_LIGHTEN = r"""
# With the 60,000 packages of Debian each call of apt takes 1.5 s, with those of corosync alone 0.05 s.
cp -r /var/cache/apt/archives /var/local/debian && cd /var/local/debian
apt-cache show $(ls *.deb | sed 's/_/=/; s/_.*//; s/%3a/:/') | sed 's#^Filename: .*/#Filename: ./#' >Packages
echo "deb [trusted=yes] file:$PWD ./" >/etc/apt/sources.list
apt-get -q update
rm /etc/apt/apt.conf.d/70debconf
# For SysV's sake `systemctl enable` reloads systemd twice more, for 0.1 s each.
ln -sf /bin/true /usr/lib/systemd/systemd-sysv-install
ln -s /dev/null /etc/systemd/system-generators/systemd-sysv-generator
# Where no password is asked for, PAM still loads its modules for each login and command: 3 of sudo's 11 ms.
if grep -q 'PasswordAuthentication no' /etc/ssh/sshd_config.d/practice.conf; then
    printf '%s required pam_permit.so\n' auth account session | tee /etc/pam.d/sudo /etc/pam.d/sshd >/etc/pam.d/other
fi
echo 'DPKG_DEB_COMPRESSOR_TYPE=none' >/etc/sudo.env
echo 'Defaults !fqdn, env_file=/etc/sudo.env' >/etc/sudoers.d/light
"""


def lighten(practice: PracticeCluster) -> PracticeCluster:
    """For tests of what corotui does to a ring. Bare nodes and those of a named release stay as people get them."""
    for machine in filter(None, (*practice.nodes, practice.qnetd)):
        inside(practice, machine.name, _LIGHTEN)
    return practice


@contextmanager
def shared_cluster(purpose: str, shape: Shape) -> Iterator[PracticeCluster]:
    """A lightened cluster for many tests of this process."""
    name = f"t{os.getpid()}-{purpose}"
    try:
        yield lighten(practice_clusters.up(name, shape))
    finally:
        practice_clusters.down(name)


class PracticeFactory(Protocol):
    """Brings up a practice cluster of that shape; it is taken down when the test ends."""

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
    ) -> PracticeCluster: ...


def clear_after_killed_runs() -> None:
    """Takes down the clusters whose names have the process id of a run that has ended: "t4711-all", "t4711-1"."""
    for record in readable_records():
        pid, _, _ = record.name.removeprefix("t").partition("-")
        if record.name.startswith("t") and pid.isdigit() and not Path("/proc", pid).exists():
            with suppress(LockedError):  # another run clears it just now
                practice_clusters.down(record.name)
