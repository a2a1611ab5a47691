"""Every file that corotui installs has the SELinux label of its path. The policy is Debian's, and is not enforced."""

import pytest

from corotui.directory.directory import Directory
from corotui.engine.nodes.fence_secrets import secret_script, write_secret_script
from corotui.setup.network.names import correct_names_remedy
from corotui.setup.source.installation import COMPLETE_INSTALLATION
from corotui.setup.source.package_managers import Prefix
from corotui.ssh.connections import Connections
from corotui.ssh.prompts import NonInteractive
from tests.support.vms.actions import run_corotui
from tests.support.vms.clusters import write_cluster_directory
from tests.support.vms.guests import booted_guests, run_on_all

pytestmark = [pytest.mark.vms, pytest.mark.timeout(3600)]

_PLACES = "/etc /usr/local /var/lib /var/log"
_CONF = """\
totem {
    version: 2
    cluster_name: guests
    token: 5000
    crypto_cipher: aes256
    crypto_hash: sha256
}
nodelist {
    node {
        name: node1
        nodeid: 1
        ring0_addr: 10.99.0.1
    }
}
quorum {
    provider: corosync_votequorum
}
"""
# These paths have other labels than their directories.
_ARCHIVE = """
mkdir -p /root/tree/etc/init.d /root/tree/usr/local/lib /root/tree/var/log/cluster
touch /root/tree/etc/init.d/corosync /root/tree/usr/local/lib/libqb.so.100 /root/tree/var/log/cluster/corosync.log
tar -C /root/tree -czf /root/corosync-3.1.9-0123.tar.gz .
rm -rf /var/lib/corosync /etc/init.d/corosync
"""


def mislabelled(guest) -> set[str]:
    return set(guest.run(f"restorecon -nvR {_PLACES}").splitlines())


async def test_installed_files_have_the_labels_of_their_paths(tmp_path):
    with booted_guests(1, selinux=True) as guests:
        (guest,) = guests
        assert guest.run("getenforce || cat /sys/fs/selinux/enforce").strip() in ("Permissive", "0")
        run_on_all(guests, f"{_ARCHIVE}cat >/etc/corosync/corosync.conf", stdin=_CONF.encode())
        path = write_cluster_directory(guests, tmp_path / "db")
        guest.run("rm /etc/corosync/corosync.conf; touch /root/moved; mv /root/moved /etc")
        before = mislabelled(guest)
        assert any("/etc/moved" in line for line in before), "a moved file keeps its label, so the check must find it"

        guest.run(Prefix().install(["/root/corosync-3.1.9-0123.tar.gz"]))
        guest.run(COMPLETE_INSTALLATION)
        guest.run("\n".join(correct_names_remedy("node1", {"node9": "10.99.0.9"}).commands))
        for words in (
            ("apply", path, "--yes"),
            ("conf", "set", path, "totem.token", "6000"),
            ("apply", path, "--yes"),
            ("restore", path, "--yes"),
            ("key", "rotate", path, "--allow-quorum-loss", "--yes"),
        ):
            done = run_corotui(guests, *words)
            assert done.returncode == 0, (words, done.stderr)
        directory = Directory.open(path)
        connections = Connections(
            directory.read_cluster(), known_hosts=directory.known_hosts, prompter=NonInteractive()
        )
        async with connections:
            shell = (await connections.open()).shell("node1")
            await write_secret_script(shell, "/etc/corotui/fencing/password.1.sh", secret_script("secret"))
        assert mislabelled(guest) - before == set()
