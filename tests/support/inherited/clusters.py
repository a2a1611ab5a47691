"""Build clusters on practice nodes with pcs and crmsh. corotui only boots the machines.

Each cluster has a promotable Redis with its address, nginx as a systemd resource, and no fencing.
"""

import os
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.postgres import virtual_address
from tests.support.nodes.postgresql import output_of, wait_until
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.workloads import PASSWORD, Redis

DOMAIN = "dc1.corp.example"
REMOTE = "app1"
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get -q -y --no-install-recommends install"

_PREPARE = f"""
systemctl -q disable --now practice-pacemaker
systemctl stop corosync
{INSTALL} $packages || {{ apt-get -q update && {INSTALL} $packages; }}
systemctl -q disable --now redis-server nginx pacemaker corosync
rm -f /var/lib/pacemaker/cib/* /etc/corosync/corosync.conf
{Redis.CONFIGURE}
"""
_START_PCSD = f"""
echo hacluster:{PASSWORD} | chpasswd
chage -E -1 hacluster # newer packages create an expired account
systemctl restart pcsd
"""
_PCS = """
pcs host auth {members} -u hacluster -p {password}
pcs cluster setup shop {members} --start --enable --wait=300
cd /root
pcs cluster cib new.xml
edit() {{ pcs -f new.xml "$@"; }}
edit property set {fencing_option}=false --force
edit resource defaults update resource-stickiness=100
edit resource create redis ocf:heartbeat:redis op monitor interval=7s monitor interval=5s role=Promoted
edit resource promotable redis
edit resource meta redis-clone notify=true
edit resource create address ocf:heartbeat:IPaddr2 ip={address} cidr_netmask=24
edit resource create web systemd:nginx
edit constraint colocation add address with Promoted redis-clone
edit constraint order promote redis-clone then start address
pcs cluster cib-push new.xml --config
"""
_PCS_REMOTE = f"""
pcs constraint location redis-clone rule resource-discovery=never score=-INFINITY '#kind' eq remote
pcs resource meta redis-clone clone-max=2
pcs host auth {REMOTE} addr=$host -u hacluster -p {PASSWORD}
pcs cluster node add-remote {REMOTE} $host
pcs constraint location web prefers {REMOTE}=500
"""
# On Debian, `crm cluster init` needs root logins between the nodes, so people write this file themselves.
_COROSYNC_CONF = """\
totem {{
\tversion: 2
\tcluster_name: shop
\ttoken: 5000
\ttransport: udpu
}}
quorum {{
\tprovider: corosync_votequorum
\ttwo_node: {two_node}
}}
nodelist {{
{nodes}}}
"""
_CRMSH = """\
property stonith-enabled=false
rsc_defaults resource-stickiness=100
primitive redis ocf:heartbeat:redis op monitor interval=7s timeout=60s op monitor interval=5s timeout=60s role={role} \
op start timeout=120s op stop timeout=120s op promote timeout=120s op demote timeout=120s op notify timeout=90s
{clone} redis-clone redis meta promotable=true notify=true
primitive address IPaddr2 params ip={address} cidr_netmask=24 op monitor interval=10s
primitive web systemd:nginx op monitor interval=30s timeout=100s op start timeout=100s op stop timeout=100s
colocation with-primary inf: address redis-clone:{role}
order after-promotion Mandatory: redis-clone:promote address:start
"""


@dataclass(frozen=True)
class Setup:
    release: str
    tool: str
    """The package that builds the cluster: "pcs" or "crmsh"."""
    members: int = 2
    is_hardened: bool = False
    has_remote_node: bool = False

    def node_name(self, machine: str) -> str:
        """Return Pacemaker's name for a practice node."""
        if machine == f"node{self.members + 1}":
            return REMOTE
        return f"{machine}.{DOMAIN}" if self.is_hardened else machine


@contextmanager
def inherited_cluster(setup: Setup) -> Iterator[PracticeCluster]:
    """Yield a cluster whose services have been configured. A remote node is the last machine."""
    name = f"t{os.getpid()}-inherited"
    shape = Shape(setup.members + setup.has_remote_node, release=setup.release, pacemaker=True, bmc=True)
    try:
        practice = practice_clusters.up(name, shape)
        build(practice, setup)
        yield practice
    finally:
        practice_clusters.down(name)


def build(practice: PracticeCluster, setup: Setup) -> None:
    machines = [node.name for node in practice.nodes]
    packages = f"{setup.tool} redis-server nginx-light"
    if setup.is_hardened:
        packages += " firewalld locales"
    run_long(practice, machines, f"packages='{packages}'\n{_PREPARE}")
    if setup.is_hardened:
        run_long(practice, machines, f"set -- {DOMAIN}\n{Path(__file__).with_name('harden.sh').read_text()}")
    if setup.tool == "pcs":
        _build_with_pcs(practice, setup, machines)
    else:
        _build_with_crmsh(practice, setup, machines)


def run_long(practice: PracticeCluster, machines: Sequence[str], script: str) -> None:
    """Run a script that may install packages, on several machines simultaneously."""
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda machine: inside(practice, machine, script, timeout=1200), machines))


def _build_with_pcs(practice: PracticeCluster, setup: Setup, machines: Sequence[str]) -> None:
    run_long(practice, machines, _START_PCSD)
    script = _PCS.format(
        members=" ".join(map(setup.node_name, machines[: setup.members])),
        password=PASSWORD,
        address=virtual_address(practice),
        fencing_option="fencing-enabled" if setup.release == "unstable" else "stonith-enabled",
    )
    run_long(practice, ["node1"], script)
    if setup.has_remote_node:
        run_long(practice, machines[-1:], f"{INSTALL} pacemaker-remote; systemctl stop pacemaker_remote")
        run_long(practice, ["node1"], f"host={machines[-1]}\n{_PCS_REMOTE}")
    # pcsd often hangs when it is stopped, which would delay each reboot by three minutes.
    run_long(practice, machines, "systemctl -q disable pcsd pcsd-ruby; systemctl kill -s KILL pcsd pcsd-ruby || true")


def _build_with_crmsh(practice: PracticeCluster, setup: Setup, machines: Sequence[str]) -> None:
    entry = "\tnode {{\n\t\tring0_addr: {0.host}\n\t\tname: {0.name}\n\t\tnodeid: {0.number}\n\t}}\n"
    conf = _COROSYNC_CONF.format(two_node=int(len(machines) == 2), nodes="".join(map(entry.format, practice.nodes)))
    for machine in machines:
        inside(practice, machine, "cat >/etc/corosync/corosync.conf", stdin=conf)
    run_long(practice, machines, "systemctl -q enable --now corosync pacemaker")
    wait_until(lambda: "partition with quorum" in output_of(practice, "node1", "crm_mon -1"), "a DC")
    clone, role = ("ms", "Master") if setup.release == "bullseye" else ("clone", "Promoted")
    resources = _CRMSH.format(address=virtual_address(practice), clone=clone, role=role)
    inside(practice, "node1", "cat >/root/new.crm; crm --force configure load update /root/new.crm", stdin=resources)
