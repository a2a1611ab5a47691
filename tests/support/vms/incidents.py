"""Faults that make SBD or DLM reset guests, each with what really happens."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from tests.support.vms.clusters import DISK, DISKLESS, DLM_SERVICE, Setup, wait_until_recovered
from tests.support.vms.guests import Guest, ResetWatch, run_on_all, wait_until

_DROP_COROSYNC = """nft -f - <<END
table inet fault {
    chain input { type filter hook input priority 0; udp dport 5405 drop; }
    chain output { type filter hook output priority 0; udp dport 5405 drop; }
}
END"""
# Unlike drivers for real hardware, virtio_net does not log a lost carrier. The bonding driver does.
_BOND = """
modprobe bonding
ip -batch - <<END
link add bond0 type bond mode active-backup miimon 500
address flush dev eth0
link set eth0 down
link set eth0 master bond0
address add {address}/24 dev bond0
link set bond0 up
END
"""
_EXHAUST_MEMORY = """
echo 1000 >/proc/$(pidof corosync)/oom_score_adj
tail /dev/zero >/dev/null 2>&1 &
"""


@dataclass(frozen=True, slots=True)
class Incident:
    """A fault and the guests that are reset because of it."""

    name: str
    story: str
    setup: Setup
    victims: tuple[str, ...]
    inject: Callable[[Sequence[Guest]], object]
    """Causes the fault on the victims. A reset must remove it."""


def _on_victims(script: str) -> Callable[[Sequence[Guest]], object]:
    return lambda victims: run_on_all(victims, script)


def _pull_cable(victims: Sequence[Guest]) -> None:
    (guest,) = victims
    watch = ResetWatch(victims)
    guest.run(_BOND.format(address=guest.address))
    guest.wait_for("ping -c 1 node1")
    guest.control("set_link", name="cluster", up=False)
    try:
        wait_until(watch.resets, f"a reset of {guest.name}")
    finally:
        guest.control("set_link", name="cluster", up=True)


INCIDENTS = (
    Incident(
        "frozen-corosync",
        "corosync on node3 is frozen with SIGSTOP. Diskless SBD resets node3.",
        DISKLESS,
        ("node3",),
        _on_victims("kill -STOP $(pidof corosync)"),
    ),
    Incident(
        "link-down",
        "The network cable of node2 is pulled. node2 loses quorum, and diskless SBD resets it.",
        DISKLESS,
        ("node2",),
        _pull_cable,
    ),
    Incident(
        "out-of-memory",
        "node1 runs out of memory, and the kernel kills corosync. Diskless SBD resets node1.",
        DISKLESS,
        ("node1",),
        _on_victims(_EXHAUST_MEMORY),
    ),
    Incident(
        "quorum-lost",
        "Firewalls block corosync's port on all nodes. All lose quorum, and diskless SBD resets them.",
        DISKLESS,
        ("node1", "node2", "node3"),
        _on_victims(_DROP_COROSYNC),
    ),
    Incident(
        "poison-pill",
        "A firewall on node3 blocks corosync's port. Pacemaker fences node3 through SBD's shared disk.",
        DISK,
        ("node3",),
        _on_victims(_DROP_COROSYNC),
    ),
    Incident(
        "dlm-killed",
        "dlm_controld on node2 is killed while it has a lockspace. DLM has node2 fenced through SBD's shared disk.",
        DLM_SERVICE,
        ("node2",),
        _on_victims("kill -KILL $(pidof dlm_controld)"),
    ),
)


def cause(incident: Incident, members: Sequence[Guest]) -> tuple[float, dict[str, list[float]]]:
    """Cause an incident and wait until the cluster has recovered. Return the times of its start and of the resets."""
    victims = [guest for guest in members if guest.name in incident.victims]
    run_on_all(members, "journalctl --sync")
    began = float(victims[0].run("date +%s.%N"))
    watch = ResetWatch(members)
    incident.inject(victims)
    wait_until(lambda: set(incident.victims) <= set(watch.resets()), f"resets of {incident.victims}")
    wait_until_recovered(members, incident.setup)
    return began, watch.resets()
