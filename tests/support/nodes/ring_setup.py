"""Form a cluster on practice nodes without corotui, for tests that only need a running cluster."""

import secrets
import time
from concurrent.futures import ThreadPoolExecutor

from corotui.practice import PracticeCluster, execute

CONF = "/etc/corosync/corosync.conf"
AUTHKEY = "/etc/corosync/authkey"
START = "systemctl start corosync; systemctl -q is-enabled corosync || systemctl -q enable corosync"
"""Checks first, because `systemctl enable` reloads systemd even if the unit is already enabled."""


def inside(practice: PracticeCluster, node: str, script: str, *, stdin: str | bytes = b"", timeout: float = 180) -> str:
    """Run an sh script as root on a node and return its output. Fail the test if the script fails."""
    done = execute(practice.name, node, ["sh", "-euc", script], stdin=stdin, timeout=timeout)
    assert done.returncode == 0, f"{node}: {script}: {(done.stderr or done.stdout).decode(errors='replace')}"
    return done.stdout.decode(errors="replace").strip()


def conf_text(practice: PracticeCluster, transport: str = "knet") -> str:
    """Return a corosync.conf with all nodes and links and a short token timeout. With knet, it enables encryption."""
    lines = [
        "totem {",
        "\tversion: 2",
        f"\tcluster_name: {practice.name}",
        f"\ttransport: {transport}",
        "\ttoken: 1000",
    ]
    lines += ["\tcrypto_cipher: aes256", "\tcrypto_hash: sha256"] if transport == "knet" else []
    lines += ["\tconfig_version: 1", "}", "", "nodelist {"]
    for number, node in enumerate(practice.nodes, 1):
        lines += ["\tnode {", f"\t\tname: {node.name}", f"\t\tnodeid: {number}"]
        lines += [f"\t\tring{link}_addr: {address}" for link, address in enumerate(node.addresses)]
        lines += ["\t}"]
    lines += ["}", "", "quorum {", "\tprovider: corosync_votequorum", "}", "", "logging {", "\tto_syslog: yes", "}"]
    return "\n".join(lines) + "\n"


def form_ring(practice: PracticeCluster, conf: str = "") -> None:
    """Write a configuration and a key to all nodes, restart corosync, and wait until every node sees all members.

    `conf` defaults to `conf_text`. This also enables corosync at boot.
    """
    key = secrets.token_bytes(256)
    write_key = f"umask 277; cat >{AUTHKEY}.new; mv {AUTHKEY}.new {AUTHKEY}"

    def prepare(node: str) -> None:
        # Pacemaker retries its start on a new node, and each attempt cancels a pending stop of corosync.
        stop = "systemctl stop pacemaker 2>/dev/null; systemctl stop corosync"
        inside(practice, node, f"{{ {stop}; }} || {{ {stop}; }} || {{ {stop}; }}")
        inside(practice, node, "rm -f /etc/corosync/*.corotui-*")
        inside(practice, node, f"cat >{CONF}", stdin=conf or conf_text(practice))
        inside(practice, node, write_key, stdin=key)
        inside(practice, node, "systemctl reset-failed corosync 2>/dev/null || true")

    def start(node: str) -> None:
        inside(practice, node, START)

    names = [node.name for node in practice.nodes]
    with ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(prepare, names))
        # Stop all first: a running daemon with a higher config_version makes a joining daemon exit.
        list(pool.map(start, names))
    wait_for_members(practice, {name: len(names) for name in names})


def picture(practice: PracticeCluster) -> dict[str, str]:
    """Return the state of each node that a fault may change and that `heal` must restore."""
    files = f"cat {CONF} /etc/hosts; sha256sum {AUTHKEY} /etc/ssh/*.pub"
    permissions = "stat -c '%a %U %n' /etc/corosync/* /usr/bin/sudo"
    folders = "ls -A -I corotui-changes /var/log /var/lib /var/lib/corosync /etc/init.d; findmnt -no OPTIONS /dev/shm"
    network = "ip -br addr; ip route; nft list ruleset; ip -o link | grep -o ' eth.* mtu [0-9]*'"
    service = "systemctl show corosync -p LoadState -p UnitFileState -p FragmentPath"
    script = "; ".join((files, permissions, folders, network, service))
    return {node.name: inside(practice, node.name, script) for node in practice.nodes}


def has_own_conf(practice: PracticeCluster) -> bool:
    """True if every node has the configuration of `form_ring`. The faults depend on its ports and options."""
    wanted = conf_text(practice).strip()
    return all(inside(practice, node.name, f"cat {CONF} || true").strip() == wanted for node in practice.nodes)


def members(practice: PracticeCluster, node: str) -> int:
    """Return the number of members that a node sees, or 0 if corosync does not respond."""
    done = execute(practice.name, node, ["timeout", "5", "corosync-quorumtool", "-s"])
    counts = [line.split()[-1] for line in done.stdout.decode().splitlines() if line.startswith("Nodes:")]
    return int(counts[0]) if counts else 0


def wait_for_members(practice: PracticeCluster, wanted: dict[str, int], *, limit: float = 240.0) -> None:
    """Wait until each given node sees the given number of members."""
    deadline = time.monotonic() + limit
    while other := next((name for name in wanted if members(practice, name) != wanted[name]), None):
        assert time.monotonic() < deadline, f"after {limit:g} s {other} counts {members(practice, other)}: {wanted}"
        time.sleep(0.4)
