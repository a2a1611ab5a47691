"""Short, timed faults of the ring on practice nodes, and the token losses that corosync itself has logged."""

import random
import re
from dataclasses import dataclass

from corotui.conf.document import conf_nodes, parse
from corotui.practice import PracticeCluster
from tests.support.nodes.ring_setup import inside

_LOSS_OR_MEMBERSHIP = re.compile(r"^(\d+\.\d+) .*?(?:(A processor failed)|new membership \((\S+)\))", re.MULTILINE)


@dataclass(frozen=True)
class RingFault:
    """`link` is None for a pause, and for a fault of all links."""

    kind: str
    node: str
    seconds: float
    link: int | None = None

    def cause(self, practice: PracticeCluster) -> None:
        """Cause the fault, and return when it has ended."""
        if self.kind == "pause":
            script = f"pid=$(pidof corosync); kill -STOP $pid; sleep {self.seconds}; kill -CONT $pid"
            inside(practice, self.node, script)
            return
        nodes = conf_nodes(parse((practice.directory / "corosync.conf").read_bytes()))
        (addresses,) = (node.addresses for node in nodes if node.label == self.node)
        own = ", ".join(addresses.values() if self.link is None else [addresses[self.link]])
        share = "numgen random mod 100 lt 60" if self.kind == "packet-loss" else ""
        chains = " ".join(
            f"chain {hook} {{ type filter hook {hook} priority 0; "
            f"ip {side} {{ {own} }} meta l4proto udp {share} drop; }};"
            for hook, side in (("input", "daddr"), ("output", "saddr"))
        )
        inside(
            practice, self.node, f"nft 'table ip brief {{ {chains} }}'; sleep {self.seconds}; nft delete table ip brief"
        )

    def judge(self, reported: list[dict]) -> str:
        """A report is wrong if it blames another node, link or cause. It is right if it names the node or the link."""
        impossible = ("network",) if self.kind == "pause" else ("pause", "no-response")
        # Under packet loss, corosync can also remove a healthy node. Its absence and lost quorum are then facts.
        facts = ("absence", "quorum-lost") if self.kind == "packet-loss" else ()
        reported = [item for item in reported if item["kind"] not in facts]
        for item in reported:
            if item["nodes"] and self.node not in item["nodes"]:
                return "wrong"
            if item["link"] is not None and self.link not in (None, item["link"]):
                return "wrong"
            if item["cause"] in impossible:
                return "wrong"
        for item in reported:
            if item["nodes"] == [self.node] or (item["link"] is not None and item["link"] == self.link):
                return "right"
        return "vague" if reported else "nothing reported"


def reported_between(reported: list[dict], began: float, ended: float) -> list[dict]:
    """corosync overstates a pause by up to a third of the token timeout."""
    return [item for item in reported if began <= item["at"] + 1.3 * (item["kind"] == "pause") < ended]


def seeded_faults(seed: int, count: int, nodes: list[str]) -> list[RingFault]:
    """Return faults that are long enough for corosync to notice with its default timers."""
    chance = random.Random(seed)
    faults = []
    for _ in range(count):
        kind = chance.choice(("pause", "pause", "link-failure", "link-failure", "packet-loss"))
        seconds = round(chance.uniform(*{"pause": (2, 10), "link-failure": (2.5, 10), "packet-loss": (6, 10)}[kind]), 1)
        link = None if kind == "pause" else chance.choice((0, 1, None))
        faults.append(RingFault(kind, chance.choice(nodes), seconds, link))
    return faults


def logged_losses(practice: PracticeCluster, since: float) -> list[float]:
    """Return the time of each token loss, from the whole journals. One membership loses its token only once."""
    first: dict[str, float] = {}
    for node in practice.nodes:
        ring = ""
        for at, is_loss, formed in _LOSS_OR_MEMBERSHIP.findall(
            inside(practice, node.name, "journalctl -t corosync -o short-unix")
        ):
            ring = formed or ring
            if is_loss and float(at) >= since:
                first[ring] = min(float(at), first.get(ring, float(at)))
    return sorted(first.values())
