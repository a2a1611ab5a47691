"""A cluster of the real Proxmox VE on practice nodes, and an operator who follows the doctor and the manual."""

import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.moves import Site
from tests.support.nodes.ring_setup import inside

GUESTS = "/etc/pve/nodes/*/qemu-server"
BLOCK_COROSYNC = "nft 'table inet cut { chain in { type filter hook input priority 0; udp dport 5405 drop; }; }'"
_STOP = "systemctl stop corosync-qdevice || true; systemctl stop pve-cluster corosync; systemctl reset-failed"
_STATE = "var/lib/pve-cluster etc/corosync var/lib/corosync"
_ERASE = f"{_STOP}; cd /; find {_STATE} -mindepth 1 -delete"
_FRESH = f"""
{_ERASE}
rm -rf /var/lib/corotui-changes /root/.ssh/known_hosts; nft flush ruleset
systemctl disable -q corosync-qdevice || true; systemctl enable -q corosync
"""
_NEW_KEYS = "rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh"
_STANDALONE = """
systemctl stop pve-cluster corosync; pmxcfs -l
rm /etc/pve/corosync.conf; find /etc/corosync /var/lib/corosync -mindepth 1 -delete
kill "$(cat /run/pve-cluster.pid)"; while grep -q /etc/pve /proc/mounts; do sleep 1; done; sleep 2
systemctl start pve-cluster
"""
_WAIT_FOR_QUORUM = "timeout 60 sh -c 'until touch /etc/pve/ready 2>/dev/null; do sleep 1; done'"
_SAVED = "/root/formed.tar"


@dataclass
class ProxmoxSite(Site):
    """The guests are only configurations. Guest 10N belongs to nodeN."""

    guests: set[str] = field(default_factory=set)
    procedures: dict[str, Callable[[], None]] = field(default_factory=dict)
    """The manual's procedures, by the title of the section to which the screen refers."""
    on_diagnosis: Callable[[], None] = lambda: None

    def run(self, command: str, *words: str) -> subprocess.CompletedProcess[str]:
        done = super().run(command, *words)
        if command == "doctor" and "--fix" not in words:
            self.on_diagnosis()
        return done

    def on(self, name: str, script: str, stdin: str = "") -> str:
        return inside(self.practice, name, script, stdin=stdin)

    def host(self, name: str) -> str:
        return self.moved.get(name, self.practice.node(name).host)

    def add_guest(self, name: str, number: int) -> None:
        self.on(name, f"echo 'name: guest{number}' >/etc/pve/qemu-server/{number}.conf")
        self.guests.add(f"{number}.conf")

    def lost_guests(self) -> list[str]:
        return sorted(self.guests - set(self.on("node1", f"find {GUESTS} -type f -printf '%f\\n'").split()))

    def reinstall(self, name: str) -> None:
        self.on(name, f"{_FRESH}\n{_NEW_KEYS}; systemctl start pve-cluster; pvecm updatecerts")
        self.reinstalled.add(name)

    def make_standalone(self, name: str) -> None:
        self.on(name, _STANDALONE)

    def wait_for_quorum(self, name: str) -> None:
        self.on(name, _WAIT_FOR_QUORUM)

    def pvecm_add(self, name: str, seconds: int = 120) -> None:
        """Let the node and node1 trust each other, as the password would, and join."""
        first = self.host("node1")
        self.on("node1", "cat >>/etc/pve/priv/authorized_keys", self.on(name, "cat /root/.ssh/id_rsa.pub") + "\n")
        join = f"timeout {seconds} pvecm add {first} --use_ssh --link0 {self.host(name)}"
        self.on(name, f"ssh-keyscan {first} >/root/.ssh/known_hosts; cd /; {join} || [ $? = 124 ]")

    def form(self) -> None:
        """Create the cluster with pvecm, and save its state on each node, unless an earlier run has done that."""
        if all(on_all(self.practice, f"ls {_SAVED} || true").values()):
            return
        on_all(self.practice, f"{_FRESH}\nsystemctl start pve-cluster; pvecm updatecerts")
        self.on("node1", f"pvecm create pve --link0 {self.host('node1')}")
        for name in self.names[1:]:
            self.wait_for_quorum("node1")
            self.pvecm_add(name)
        on_all(self.practice, f"{_STOP}; tar -cf {_SAVED} -C / {_STATE} etc/ssh etc/hosts")

    def restore(self) -> None:
        """Return to the saved state, and import it into a new directory."""
        for node in self.practice.nodes:
            self.on(node.name, "ip link set eth0 up")
            self.set_addresses(node.name, node.addresses)
        start = "systemctl restart ssh; systemctl start corosync pve-cluster"
        forget = "journalctl -q --rotate; sleep 1; journalctl -q --vacuum-time=1s"
        on_all(self.practice, f"{_FRESH}\ntar -xf {_SAVED} --overwrite -C /; chmod 400 etc/corosync/authkey; {start}")
        for number, name in enumerate(self.names, 101):
            self.wait_for_quorum(name)
            self.add_guest(name, number)
        on_all(self.practice, forget)
        key = str(self.practice.key)
        done = self.run("adopt", f"root@{self.host('node1')}", "--key", key, "--accept-new-host-keys")
        assert done.returncode == 0, done.stderr

    def pvecm_add_device(self) -> None:
        """Set up the quorum device for node1 and node2."""
        host = self.practice.node("qnetd").host
        key = self.on("node1", "cat /root/.ssh/id_rsa.pub") + "\n"
        self.on("qnetd", "mkdir -p /root/.ssh; cat >>/root/.ssh/authorized_keys", key)
        for name in self.names[:2]:
            self.on(name, "command -v corosync-qdevice || apt-get install -qq corosync-qdevice")
        self.on("node1", f"ssh-keyscan {host} >/root/.ssh/known_hosts; pvecm qdevice setup {host} --force")
        self.on("node1", "timeout 40 sh -c 'until pvecm status | grep -q \"Total votes: *3\"; do sleep 1; done'")

    def try_pvecm(self) -> None:
        """Fail unless pvecm can still remove and add a node and the quorum device."""
        self.on("node1", "! grep -q 'device {' /etc/pve/corosync.conf || pvecm qdevice remove")
        self.on("node3", f"ip link set eth0 up\n{_FRESH}\nsystemctl start pve-cluster; pvecm updatecerts")
        time.sleep(5)  # until the others have noticed
        self.on("node1", "! grep -q 'name: node3' /etc/pve/corosync.conf || pvecm delnode node3")
        self.pvecm_add_device()
        self.on("node1", "pvecm qdevice remove")
        self.pvecm_add("node3")
        self.on("node3", "pvecm status | grep -q 'Total votes: *3'")

    def _take_manual_step(self, step: dict) -> bool:
        advice = " ".join(remedy["manual"] for remedy in step["remedies"])
        return self.follow_manual(advice) or super()._take_manual_step(step)

    def follow_manual(self, advice: str) -> bool:
        """Carry out the procedure to which a text refers. Return False if it refers to none."""
        for title in list(self.procedures):
            if f'"{title}" in `corotui man proxmox`' in advice:
                self.steps.append(title)
                self.procedures.pop(title)()
                return True
        return False

    def _applicable(self, words: list[str]) -> list[str]:
        if words[1:3] in (["qdevice", "add"], ["qdevice", "remove"]):
            return [*words[:3], str(self.directory), *words[3:], "--yes", "--accept-new-host-keys"]
        return super()._applicable(words)
