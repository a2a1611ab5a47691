"""Put the obstacle of a case on its machines, on their switch, or on the server of the archives."""

import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.version import Version
from corotui.practice.faults import HOLD_PORT
from corotui.practice.lifecycle import load_running
from corotui.practice.network import remove_table
from corotui.practice.subprocesses import run
from tests.support.guided.cases import Case
from tests.support.guided.judge import installed_version
from tests.support.guided.machines import REPOSITORY, Machines
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import CONF, inside


def _firewall(rule: str) -> str:
    """Return a script for a permanent firewall that accepts only SSH, ICMP and the packets of one more rule."""
    return f"""
cat >/etc/nftables.conf <<END
flush ruleset
table inet filter {{
    chain input {{
        type filter hook input priority filter; policy drop;
        {rule} accept
        iif lo accept
        meta l4proto {{ {socket.IPPROTO_ICMP}, {socket.IPPROTO_ICMPV6} }} accept
        tcp dport 22 accept
    }}
}}
END
nft -f /etc/nftables.conf
systemctl -q enable --now nftables
"""


_ON_ALL_NODES = {
    "stateful-firewall": _firewall("ct state established,related"),
    "same-host-names": "echo debian >/etc/hostname; hostname debian; echo 127.0.1.1 debian >>/etc/hosts",
    "loopback-name": r'sed -i "s/^.*\t$(hostname)$/127.0.1.1 $(hostname)/" /etc/hosts; grep 127.0.1.1 /etc/hosts',
}
_ON_VICTIM = {
    "host-firewall": _firewall("tcp sport { 80, 443 }"),
    "unreachable-node": "systemctl stop ssh.socket ssh.service",
    "masked-unit": "systemctl -q mask corosync",
    "port-in-use": f"ADDRESS=0.0.0.0\n{HOLD_PORT}",
    "full-disk": "mount -t tmpfs -o size=1m full /var/log; head -c 1M /dev/zero >/var/log/large",
    "broken-repository": f"rm -r {REPOSITORY}",
}
_ON_SWITCH = {
    "udp-dropped": "oif {{ {all_ports} }} meta l4proto udp",
    "one-way-drop": "oif {{ {victim_ports} }} meta l4proto udp",
    "multicast-dropped": "oif {{ {all_ports} }} meta l4proto udp meta pkttype multicast",
}


@contextmanager
def obstacle_on(machines: Machines, obstacle: str) -> Iterator[None]:
    """Apply an obstacle of the nodes or the network. The obstacles of sudo are part of the login."""
    practice = machines.practice
    record = load_running(practice.name)
    table = f"{record.table}_guided"
    if obstacle in _ON_ALL_NODES:
        on_all(practice, _ON_ALL_NODES[obstacle])
    elif obstacle in _ON_VICTIM:
        inside(practice, machines.victim.name, _ON_VICTIM[obstacle])
    elif obstacle == "foreign-member":
        _join_other_cluster(machines)
    elif obstacle in _ON_SWITCH:
        # `oif` matches by index, so a rule that a killed run leaves behind cannot affect later nodes.
        ports = {node.name: ", ".join(record.resources_of(node.name).veths) for node in practice.nodes}
        match = _ON_SWITCH[obstacle].format(
            all_ports=", ".join(ports.values()), victim_ports=ports[machines.victim.name]
        )
        chain = f"chain switch {{ type filter hook forward priority 0; {match} drop; }}"
        run(["nft", "-f", "-"], stdin=f"table bridge {table} {{\n{chain}\n}}\n")
    try:
        yield
    finally:
        remove_table("bridge", table)


def _join_other_cluster(machines: Machines) -> None:
    """Run the victim in a cluster whose other node is powered off."""
    practice = machines.practice
    victim = machines.victim
    inside(practice, victim.name, "apt-get -q -y install corosync")
    release = Version(*map(int, installed_version(practice, victim).split(".")))
    unused_address = f"{victim.host.rpartition('.')[0]}.99"
    nodes = (NodeSpec(victim.name, 1, (victim.host,)), NodeSpec("stranger", 2, (unused_address,)))
    conf = generate_conf(ClusterSpec("other", nodes, release, crypto=False))
    inside(practice, victim.name, f"cat >{CONF}; systemctl daemon-reload; systemctl restart corosync", stdin=conf)


class _Mirror(SimpleHTTPRequestHandler):
    def log_message(self, *args: Any) -> None:
        return None


class _TruncatingMirror(_Mirror):
    def copyfile(self, source: Any, outputfile: Any) -> None:
        outputfile.write(source.read(20_000))


@contextmanager
def mirror_server(case: Case, archives: Path) -> Iterator[str]:
    """Serve a directory on this machine, and yield its URL."""
    handler = _TruncatingMirror if case.obstacle == "truncated-download" else _Mirror
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(handler, directory=str(archives))) as server:
        threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
