"""Changes nodes for good, and follows the doctor as an operator who knows only what has happened to the machines."""

import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import corotui, directory, document, on_all
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import CONF, conf_text, form_ring, inside, wait_for_members

_COMMAND = re.compile(r"`((?:corotui|ssh-keygen) [^`]*)`")
_SHIFT = 100  # a new address has this much more in its last octet
_REINSTALL = """
systemctl disable -q --now corosync
rm -rf /etc/corosync/* /var/lib/corosync/* /etc/ssh/ssh_host_*
ssh-keygen -A >/dev/null
systemctl restart ssh
"""
_MAX_ROUNDS = 9
BREAK_QUERIES = "for tool in cmapctl quorumtool; do mount --bind /bin/false /usr/sbin/corosync-$tool; done"
REPAIR_QUERIES = "umount /usr/sbin/corosync-cmapctl /usr/sbin/corosync-quorumtool"


@dataclass
class Site:
    """A plain cluster with two links, and what the operator knows about its machines."""

    practice: PracticeCluster
    directory: Path
    note: Callable[[str], None] = lambda text: None
    moved: dict[str, str] = field(default_factory=dict)
    """The new SSH address of each node that has one."""
    gone: set[str] = field(default_factory=set)
    reinstalled: set[str] = field(default_factory=set)
    cut: str = ""
    """The node whose second link is down."""
    steps: list[str] = field(default_factory=list)

    @property
    def names(self) -> list[str]:
        return [node.name for node in self.practice.nodes]

    def set_addresses(self, name: str, addresses: tuple[str, ...]) -> None:
        for link, address in enumerate(addresses):
            inside(self.practice, name, f"ip -4 address flush dev eth{link}; ip address add {address}/24 dev eth{link}")
        inside(self.practice, name, f"ip route replace default via {addresses[0].rpartition('.')[0]}.254")

    def readdress(self, name: str, *, second_network: str = "") -> None:
        """Give a node other addresses, and restart corosync there as a reboot would."""
        node = self.practice.node(name)
        networks = [address.rpartition(".")[0] for address in node.addresses]
        networks[1] = second_network or networks[1]
        addresses = tuple(f"{network}.{node.number + _SHIFT}" for network in networks)
        inside(self.practice, name, "systemctl stop corosync")
        self.set_addresses(name, addresses)
        inside(self.practice, name, "systemctl start corosync 2>/dev/null || true")
        self.moved[name] = addresses[0]

    def cut_link(self, name: str) -> None:
        inside(self.practice, name, "ip link set eth1 down")
        self.cut = name

    def repair_link(self) -> None:
        if self.cut:
            inside(self.practice, self.cut, "ip link set eth1 up")
        self.cut = ""

    def run(self, command: str, *words: str) -> subprocess.CompletedProcess[str]:
        """Run a command of corotui with the cluster's directory."""
        return self.paste(["corotui", command, str(self.directory), *words])

    def paste(self, words: list[str]) -> subprocess.CompletedProcess[str]:
        is_own = words[0] == "corotui"
        done = corotui(*words[1:]) if is_own else subprocess.run(words, capture_output=True, text=True, check=False)
        self.note(f"$ {shlex.join(words)}\n{'' if '--json' in words else done.stdout}{done.stderr}[{done.returncode}]")
        return done

    def follow(self) -> bool:
        """Take the doctor's next step until there is none. Return True if the cluster is then healthy."""
        for _ in range(_MAX_ROUNDS):
            trust = ["--accept-new-host-keys"] * ("ssh-keygen" in self.steps)
            report = document(self.run("doctor", "--json", *trust))
            self.note("\n".join(f"  {item['code']}: {item['what']}" for item in report["findings"]))
            step = report["next_step"]
            if step is None and report["health"]["state"] == "healthy":
                return True
            if step is None or "wait_for" in step:
                time.sleep(3)
            elif step["automatic"]:
                self.steps.append(step["code"])
                self.run("doctor", "--fix", "next", "--yes")
            elif step["has_alternative"] and step["remedies"][0]["kind"] == "decision":
                self.steps.append(step["code"])
                self.run("doctor", "--fix", step["code"], "--yes")
            elif not self._take_manual_step(step):
                self.steps.append(f"stuck at {step['code']}")
                return False
        return False

    def _take_manual_step(self, step: dict) -> bool:
        self.note("\n".join(f"  -> {remedy['title']}: {remedy['manual']}" for remedy in step["remedies"]))
        for remedy in step["remedies"]:
            for line in _COMMAND.findall(remedy["manual"]):
                if words := self._applicable(shlex.split(line)):
                    self.steps.append(words[1] if words[0] == "corotui" else words[0])
                    self.paste(words)
                    return True
        return False

    def _applicable(self, words: list[str]) -> list[str]:
        """Return a suggested command as the operator types it, or nothing if its condition does not hold."""
        if words[0] == "ssh-keygen":
            return words if self.reinstalled else []
        # JSON has the suggestions without the cluster.
        place = 3 if words[1] in ("member", "link", "qdevice") else 2
        if str(self.directory) not in words:
            words = [*words[:place], str(self.directory), *words[place:]]
        if words[1] == "set-login":
            names = [word.partition("=")[0] for word in words if word.endswith("=ADDRESS")]
            if not all(name in self.moved for name in names):
                return []
            return [re.sub(r"(.*)=ADDRESS", lambda found: f"{found[1]}={self.moved[found[1]]}", word) for word in words]
        if words[-2:] == ["--fix", "other-addresses"]:
            return [*words, "--yes"] if self.moved else []
        if words[1:3] == ["member", "remove"]:
            return [*words, "--yes", "--allow-finding=declared-dead"] if self.gone.intersection(words) else []
        return [*words, "--yes"] if words[1] in ("apply", "pull", "recover") else []


def _one_readdressed(site: Site) -> None:
    site.readdress(site.names[-1])


def _all_readdressed(site: Site) -> None:
    for name in site.names:
        site.readdress(name, second_network="198.18.0")


def _one_gone(site: Site) -> None:
    practice_clusters.inject("node-off", site.names[-1], name=site.practice.name)
    site.gone.add(site.names[-1])


def _one_reinstalled(site: Site) -> None:
    inside(site.practice, site.names[-1], _REINSTALL)
    site.reinstalled.add(site.names[-1])


def _one_missed_a_change(site: Site) -> None:
    """A colleague changes the timeout on the others, while the node is stopped."""
    *others, absent = site.names
    inside(site.practice, absent, "systemctl stop corosync")
    for name in others:
        inside(
            site.practice, name, f"sed -i 's/token: 3000/token: 3500/; s/config_version: 1$/config_version: 7/' {CONF}"
        )
    inside(site.practice, others[0], "corosync-cfgtool -R; sleep 1; corosync-cfgtool -R")
    inside(site.practice, absent, "systemctl start corosync 2>/dev/null || true")


SITUATIONS: dict[str, Callable[[Site], None]] = {
    "one-readdressed": _one_readdressed,
    "all-readdressed": _all_readdressed,
    "one-gone": _one_gone,
    "one-reinstalled": _one_reinstalled,
    "one-missed-a-change": _one_missed_a_change,
}


@contextmanager
def open_site(
    practice: PracticeCluster, where: Path, note: Callable[[str], None] = lambda text: None
) -> Iterator[Site]:
    """Yield a healthy cluster with a directory of its own, and give the machines their old state afterwards."""
    conf = conf_text(practice).replace("token: 1000", "token: 3000")
    if len(practice.nodes) == 2:
        conf = conf.replace("corosync_votequorum\n", "corosync_votequorum\n\ttwo_node: 1\n")
    on_all(practice, "rm -rf /var/lib/corotui-changes; [ ! -e /etc/hosts.corotui ] || mv /etc/hosts.corotui /etc/hosts")
    form_ring(practice, conf)
    on_all(practice, "journalctl -q --rotate; sleep 1; journalctl -q --vacuum-time=1s")  # the earlier situations
    site = Site(practice, directory(practice, where), note)
    (where / "corosync.conf").write_text(conf)
    inside(practice, site.names[-1], "tar -cf /root/host-keys.tar -C /etc/ssh .")
    try:
        yield site
    finally:
        site.repair_link()
        for name in site.moved:
            site.set_addresses(name, practice.node(name).addresses)
        if site.gone:
            for name in site.names[:-1]:  # `heal` waits for all members
                inside(practice, name, f"systemctl stop corosync; cat >{CONF}", stdin=conf)
            for name in site.names[:-1]:
                inside(practice, name, "systemctl start corosync")
            practice_clusters.heal(name=practice.name)
        if site.reinstalled:
            inside(practice, site.names[-1], "tar -xf /root/host-keys.tar -C /etc/ssh; systemctl restart ssh")
        shutil.rmtree(where)


def recover(site: Site, situation: str, *, with_link_down: bool) -> dict[str, object]:
    """Cause a situation, follow the doctor, and return what has happened."""
    if with_link_down:
        site.cut_link(site.names[0])
    SITUATIONS[situation](site)
    majority = [] if situation == "all-readdressed" else site.names[:-1]
    wait_for_members(site.practice, dict.fromkeys(majority, len(majority)))
    began = time.monotonic()
    with QuorumWatch(site.practice, majority or site.names[:1]) as watch:
        is_healthy = site.follow()
    return {
        "situation": situation,
        "nodes": len(site.names),
        "link_down": with_link_down,
        "healthy": is_healthy,
        "kept_quorum": all(sample.quorate for name in majority for sample in watch.samples[name]),
        "steps": site.steps,
        "seconds": round(time.monotonic() - began),
    }
