"""Split, lose, reinstall, join and renumber nodes of the real Proxmox VE, and do only what corotui says.

    python -m tests.bench.proxmox_recovery NAME [--only SITUATION ...] [--record FOLDER]

NAME is a running practice cluster (`--nodes 3 --links 2 --installed --qnetd --user root`) on whose nodes you have
installed pve-cluster. The script erases its state. A run fails if the cluster does not end healthy, if node1 and node2
lose a quorum that they had, if a guest's configuration is lost, or if `pvecm` can no longer remove and add a node and
the quorum device. Where the screen refers to a procedure of the manual, the script carries that out.
Prints one JSON document for each run. --record saves the nodes' replies before each step, for the quick tests.
"""

import argparse
import json
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from corotui import practice as practice_clusters
from tests.support.cases.proxmox_recordings import record_situation
from tests.support.nodes.cli_runner import disturb, on_all, step
from tests.support.nodes.moves import BREAK_QUERIES, REPAIR_QUERIES
from tests.support.nodes.proxmox_site import BLOCK_COROSYNC, GUESTS, ProxmoxSite
from tests.support.nodes.quorum_watch import QuorumWatch
from tests.support.nodes.ring_setup import CONF, wait_for_members

_TWO = {"node1": 2, "node2": 2}


def _split(site: ProxmoxSite) -> None:
    """The side that is given up has more writes, and a guest of its own."""
    site.on("node3", BLOCK_COROSYNC)
    wait_for_members(site.practice, {**_TWO, "node3": 1})
    site.on("node3", "pvecm expected 1")
    site.wait_for_quorum("node3")
    site.add_guest("node1", 110)
    site.add_guest("node3", 130)
    site.on("node3", "for i in $(seq 150); do echo $i >/etc/pve/notes; done")

    def choose_side() -> None:
        for name in ("node1", "node3"):
            site.on(
                name, "sqlite3 'file:/var/lib/pve-cluster/config.db?mode=ro&readonly_shm=1' '.backup /root/config.db'"
            )
        site.on("node3", "cp /etc/pve/qemu-server/130.conf /root; systemctl stop pve-cluster corosync")
        site.on("node3", "mv /var/lib/pve-cluster/config.db* /tmp; nft flush ruleset")
        site.on("node3", "systemctl start corosync pve-cluster")
        site.wait_for_quorum("node3")
        site.on("node3", "cp /root/130.conf /etc/pve/qemu-server/")

    site.procedures["A split /etc/pve"] = choose_side


def _dead(site: ProxmoxSite) -> None:
    site.on("node3", "ip link set eth0 down; systemctl stop corosync pve-cluster")
    site.gone.add("node3")
    wait_for_members(site.practice, _TWO)


def _reinstalled(site: ProxmoxSite) -> None:
    site.reinstall("node3")
    site.gone.add("node3")  # the old installation


def _add_again(site: ProxmoxSite) -> None:
    arguments = ("member", "add", str(site.directory), f"node3={site.host('node3')}", "--yes")
    done = site.paste(["corotui", *arguments])
    if site.follow_manual(done.stderr):
        return
    assert done.returncode == 0, done.stderr


def _unfinished_join(site: ProxmoxSite, *, keeps_certificate: bool) -> None:
    site.reinstall("node3")
    wait_for_members(site.practice, _TWO)
    site.on("node1", "pvecm delnode node3")
    if not keeps_certificate:
        site.on("node1", "cd /etc/pve/nodes; mv node3/qemu-server/*.conf node1/qemu-server; rm -r node3")
    site.on("node3", BLOCK_COROSYNC)
    site.pvecm_add("node3", seconds=25)


def _disturbed_join(site: ProxmoxSite, *, failure: str, repair: str) -> None:
    """Something fails on a member just before corotui runs `pvecm add` on the new node."""
    _reinstalled(site)
    wait_for_members(site.practice, _TWO)
    assert site.follow()
    site.steps.clear()
    site.gone.clear()

    def fail(process: subprocess.Popen[str]) -> None:
        process.send_signal(signal.SIGSTOP)
        site.on("node1", failure)
        process.send_signal(signal.SIGCONT)

    words = ("member", "add", str(site.directory), f"node3={site.host('node3')}", "--accept-new-host-keys")
    code, events = disturb(site.directory, step("fix", "done", "node1"), fail, words)
    site.note(f"{events[-1]}\n[{code}]")
    site.on("node1", repair)


def _standalone(site: ProxmoxSite) -> None:
    site.make_standalone("node3")
    site.gone.add("node3")


def _standalone_with_new_guest(site: ProxmoxSite) -> None:
    _standalone(site)
    site.add_guest("node3", 130)

    def join_with_guests() -> None:
        site.on("node3", f"mkdir -p /root/guests; cp /etc/pve/qemu-server/*.conf /root/guests; rm {GUESTS}/*.conf")
        _add_again(site)
        site.on("node3", "cp /root/guests/*.conf /etc/pve/qemu-server/")

    site.procedures["Joining with guests"] = join_with_guests


def _new_qnetd_certificates(site: ProxmoxSite) -> None:
    _dead(site)
    assert site.follow()
    site.steps.clear()
    site.pvecm_add_device()
    site.run("pull")
    site.on("qnetd", "cd /etc/corosync/qnetd; rm -r nssdb; corosync-qnetd-certutil -i; chown -R coroqnetd nssdb")
    site.on("qnetd", "systemctl restart corosync-qnetd")
    time.sleep(10)


def _typo(site: ProxmoxSite) -> None:
    good = site.on("node1", "sed 's/config_version: .*/config_version: 20/' /etc/pve/corosync.conf") + "\n"
    damage = "0,/^  }/{/^  }/d}; s/config_version: .*/config_version: 19/"
    site.on(
        "node1", f"sed '{damage}' /etc/pve/corosync.conf >/root/typo; cp /root/typo /etc/pve/corosync.conf; sleep 3"
    )
    on_all(site.practice, "systemctl restart corosync || true")

    def correct() -> None:
        for name in site.names:
            site.on(name, f"cat >{CONF}", good)
        on_all(site.practice, "systemctl restart corosync")
        site.wait_for_quorum("node1")
        site.on("node1", f"cp {CONF} /etc/pve/corosync.conf; sleep 3")
        site.run("pull")

    site.procedures["A syntax error"] = correct


def _renumbered(site: ProxmoxSite) -> None:
    for name in site.names:
        site.readdress(name)


@dataclass(frozen=True)
class Situation:
    cause: Callable[[ProxmoxSite], None]
    has_quorum: bool = True
    adds_node_again: bool = False


SITUATIONS = {
    "split": Situation(_split),
    "dead": Situation(_dead),
    "reinstalled": Situation(_reinstalled, adds_node_again=True),
    "unfinished-join": Situation(partial(_unfinished_join, keeps_certificate=False)),
    "unfinished-rejoin": Situation(partial(_unfinished_join, keeps_certificate=True)),
    "join-with-failing-queries": Situation(
        partial(_disturbed_join, failure=BREAK_QUERIES, repair=REPAIR_QUERIES), adds_node_again=True
    ),
    "join-with-failing-member": Situation(
        partial(_disturbed_join, failure="systemctl stop pve-cluster", repair="true"), adds_node_again=True
    ),
    "standalone": Situation(_standalone),
    "join-with-guests": Situation(_standalone_with_new_guest, adds_node_again=True),
    "quorum-device": Situation(_new_qnetd_certificates),
    "typo": Situation(_typo, has_quorum=False),
    "one-readdressed": Situation(lambda site: site.readdress("node3")),
    "renumbered": Situation(_renumbered, has_quorum=False),
}


def run(site: ProxmoxSite, name: str, folder: Path | None, result: dict[str, object]) -> None:
    situation = SITUATIONS[name]
    site.restore()
    situation.cause(site)
    if folder is not None:
        site.on_diagnosis = lambda: record_situation(site.directory, folder / f"{name}-{len(site.steps)}.json.xz")
    majority = list(_TWO) if situation.has_quorum else []
    with QuorumWatch(site.practice, majority or ["node1"]) as watch:
        is_healthy = site.follow()
        is_listed = "node3" in (site.directory / "cluster.toml").read_text() and "node3" not in site.gone
        if is_healthy and situation.adds_node_again and not is_listed:
            _add_again(site)
            is_healthy = site.follow()
    result["healthy"] = is_healthy
    result["kept_quorum"] = all(sample.quorate for node in majority for sample in watch.samples[node])
    result["kept_guests"] = not site.lost_guests()
    if is_healthy:
        site.try_pvecm()
        result["pvecm_works"] = True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("name")
    parser.add_argument("--only", nargs="+", choices=SITUATIONS, default=list(SITUATIONS), metavar="SITUATION")
    parser.add_argument("--record", type=Path)
    args = parser.parse_args()
    running = practice_clusters.status(args.name)
    assert running is not None, f"The practice cluster {args.name} is not running."
    note = partial(print, file=sys.stderr, flush=True)
    failures = 0
    ProxmoxSite(running.cluster, Path()).form()
    for name in args.only:
        result: dict[str, object] = dict.fromkeys(("healthy", "kept_quorum", "kept_guests", "pvecm_works"), False)
        note(f"=== {name}")
        with tempfile.TemporaryDirectory() as folder:
            site = ProxmoxSite(running.cluster, Path(folder, "pve"), note)
            try:
                run(site, name, args.record, result)
            except AssertionError:  # the next situation starts from the saved state
                note(traceback.format_exc())
        failures += not all(result.values())
        print(json.dumps({"situation": name, **result, "steps": site.steps}), flush=True)
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
