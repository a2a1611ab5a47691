"""The faults and the harmless oddities of generated cases, each with the findings that are true of it."""

from dataclasses import dataclass
from enum import StrEnum


class Reach(StrEnum):
    """What a fault takes away."""

    NODE = "node"
    LINK = "link"
    DEVICE = "device"
    PACEMAKER = "pacemaker"
    WEB = "web"


@dataclass(frozen=True)
class CaseFault:
    name: str
    reach: Reach
    codes: tuple[str, ...]
    """The findings that name this cause."""
    script: str = ""
    """Runs on every node, with $NODE as the victim. Without it, this is the practice fault of the same name."""
    survives_boot: bool = True
    is_on_victim: bool = True
    """True if the finding must name the victim."""
    can_end: bool = False
    """True if `practice heal` brings the cluster back quickly."""
    is_alone: bool = False
    """True if it edits all nodes, so that it cannot be combined with another fault."""
    seconds: float = 6.0
    """How long the cluster needs to notice it."""


def _runtime(name: str, code: str, reach: Reach = Reach.NODE) -> CaseFault:
    return CaseFault(name, reach, (code,), survives_boot=False, can_end=True)


def _network(name: str, code: str, reach: Reach = Reach.NODE) -> CaseFault:
    """A practice node keeps its network namespace when it boots, and so its rules and routes."""
    return CaseFault(name, reach, (code,), can_end=True)


def _stored(name: str, *codes: str, **more: object) -> CaseFault:
    return CaseFault(name, Reach.NODE, codes, **more)


def _web(name: str, script: str, *codes: str) -> CaseFault:
    return CaseFault(name, Reach.WEB, codes, script, is_on_victim=False)


_RESTART_PROXY = "systemctl try-restart haproxy || true"
_CANNOT_START = ("resource-failed", "resource-stopped")

LASTING = (
    _network("host-firewall", "host-firewall"),
    _network("host-firewall-out", "host-firewall-out"),
    _network("firewall-jump", "host-firewall"),
    _network("firewall-raw", "host-firewall"),
    _network("firewall-ingress", "host-firewall"),
    _network("route-missing", "route-missing"),
    _network("route-wrong", "route-wrong"),
    _runtime("daemon-stopped", "daemon-stopped"),
    _runtime("daemon-crashed", "daemon-stopped"),
    _runtime("daemon-killed", "daemon-stopped"),
    _runtime("daemon-hung", "daemon-hung"),
    _runtime("port-held", "port-in-use"),
    _runtime("unit-condition", "daemon-stopped"),
    _runtime("state-dir-read-only", "state-directory"),
    _stored("security-group", "silent-drop", can_end=True),
    _stored("node-off", "node-unreachable", can_end=True),
    _stored("authkey-differs", "authkey-differs"),
    _stored("authkey-missing", "authkey-missing"),
    _stored("crypto-differs", "conf-differs"),
    _stored("port-differs", "conf-differs"),
    _stored("own-address-wrong", "conf-differs"),
    _stored("not-in-nodelist", "not-in-nodelist"),
    _stored("conf-refused", "conf-refused"),
    _stored("library-missing", "corosync-broken", "library-missing"),
    _stored("unit-masked", "corosync-masked"),
    _stored("name-on-loopback", "name-on-loopback", is_alone=True),
    _stored("name-wrong", "name-wrong", is_alone=True),
    _network("firewall-link", "host-firewall", Reach.LINK),
    _network("firewall-peer", "host-firewall", Reach.LINK),
    _network("link-down", "interface-down", Reach.LINK),
    CaseFault("qnetd-stopped", Reach.DEVICE, ("qnetd-unreachable",), is_on_victim=False, can_end=True),
    CaseFault("qnetd-port-closed", Reach.DEVICE, ("qnetd-unreachable",), is_on_victim=False, seconds=25.0),
    _runtime("qdevice-stopped", "qdevice-not-running", Reach.DEVICE),
    _runtime("pacemaker-stopped", "pacemaker-stopped", Reach.PACEMAKER),
    CaseFault("standby-left", Reach.PACEMAKER, ("node-standby",)),
    CaseFault("resource-fails", Reach.PACEMAKER, _CANNOT_START, is_on_victim=False),
    _web("proxy-typo", f"echo '  bnid :81' >>/etc/haproxy/haproxy.cfg; {_RESTART_PROXY}", *_CANNOT_START),
    _web("proxy-masked", "systemctl -q mask --now haproxy", *_CANNOT_START),
    _web(
        "proxy-on-loopback",
        f"sed -i 's/bind :80/bind 127.0.0.1:80/' /etc/haproxy/haproxy.cfg; {_RESTART_PROXY}",
        "service-not-listening",
    ),
    _web(
        "proxy-port-closed",
        "nft 'add table inet guard; add chain inet guard input { type filter hook input priority 0; };"
        " add rule inet guard input tcp dport 80 drop'",
        "service-port-closed",
    ),
)

# These scripts end at once, and leave a unit that repeats the fault.
REPEAT = '[ "$(hostname)" != "$NODE" ] || systemd-run --quiet --unit=chore sh -c'
INTERMITTENT = (
    CaseFault(
        "link-flaps",
        Reach.LINK,
        ("link-flaps", "interface-down"),
        f"{REPEAT} 'while :; do ip link set eth1 down; sleep 5; ip link set eth1 up; sleep 9; done'",
        survives_boot=False,
        seconds=50.0,
    ),
    CaseFault(
        "daemon-pauses",
        Reach.NODE,
        ("scheduling-pause", "daemon-hung"),
        f"{REPEAT} 'while :; do pkill -STOP -x corosync; sleep 6; pkill -CONT -x corosync; sleep 30; done'",
        survives_boot=False,
        seconds=52.0,
    ),
    CaseFault("packet-loss-link", Reach.LINK, ("packet-loss", "link-flaps"), is_on_victim=False, seconds=30.0),
    CaseFault("packet-loss-heavy", Reach.NODE, ("packet-loss", "link-flaps"), is_on_victim=False, seconds=20.0),
)
FAULTS = {fault.name: fault for fault in (*LASTING, *INTERMITTENT)}


@dataclass(frozen=True)
class Oddity:
    """Something that looks wrong, but that has no part in any fault."""

    name: str
    script: str
    """Runs on one node, with $PEER as the name of another one."""
    codes: tuple[str, ...] = ()
    """The findings that may report it as a risk."""


ODDITIES = {
    oddity.name: oddity
    for oddity in (
        Oddity(
            "stale-hosts-line",
            'sed -i "/[[:space:]]$PEER$/d" /etc/hosts; echo "192.0.2.7 $PEER" >>/etc/hosts',
            ("name-wrong", "name-differs"),
        ),
        Oddity("own-name-on-loopback", 'sed -i "1i 127.0.1.1 $(hostname)" /etc/hosts'),
        Oddity("key-readable", "chmod 644 /etc/corosync/authkey", ("authkey-readable",)),
        Oddity(
            "other-firewall-rules",
            "nft 'add table inet site; add chain inet site input { type filter hook input priority 10; };"
            " add rule inet site input udp dport 161 drop; add rule inet site input ip saddr 198.51.100.0/24 drop'",
        ),
        Oddity("comment-in-conf", "echo '# reviewed in March' >>/etc/corosync/corosync.conf"),
        Oddity("old-conf-copy", "sed 's/node1/old1/' /etc/corosync/corosync.conf >/etc/corosync/corosync.conf.bak"),
        Oddity("failed-backup", "systemd-run --quiet --unit=backup sh -c 'echo \"error: No route to host\"; exit 1'"),
        Oddity("spare-interface-down", "ip tuntap add dev tap9 mode tap; ip address add 203.0.113.9/24 dev tap9"),
        Oddity("other-blackhole-route", "ip route add blackhole 198.51.100.0/24"),
    )
}
