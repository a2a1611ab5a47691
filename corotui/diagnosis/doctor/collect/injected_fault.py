"""The fault of a failover test on a node: the script section and its parser."""

import re
from collections.abc import Mapping
from dataclasses import replace
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.gaps import Topic
from corotui.monitor.changes.failover_marks import TABLE, UNIT
from corotui.patterns import regex
from corotui.ssh.remote_script import OutputSection, text_seen
from corotui.stack.facts.model import NodeFacts
from corotui.stack.pacemaker.values import parse_seconds

# Without a test, this starts no process.
FAULT_SECTION = f"""
injected_fault() {{
    set -- /run/systemd/transient/{UNIT}
    [ -f "$1.timer" ] || return 0
    echo "Age=$(($(date +%s) - $(date +%s -r "$1.timer")))"
    grep -hE '^(OnActiveSec|ExecStart)=.' "$1.timer" "$1.service"
}}
section injected-fault injected_fault
"""
_TABLE = regex(rf"^table inet {TABLE} \{{\n.*?(?:^\}}\n?|\Z)", re.MULTILINE | re.DOTALL)
_ELEMENT = regex(r"\d+ timeout \w+(?: expires (\w{1,30}))?")


class InjectedFaultKind(StrEnum):
    """What a failover test does to a node."""

    CLUSTER_TRAFFIC = "cluster-traffic"
    """corosync's traffic is dropped on one link or on all links."""
    DEVICE_TRAFFIC = "device-traffic"
    STANDBY = "standby"
    KILLED = "killed"
    EXPIRED = "expired"
    """The table is still there, but drops nothing."""


@dataclass(frozen=True, slots=True)
class InjectedFault:
    """The fault of a failover test."""

    kind: InjectedFaultKind
    seconds_left: float | None = None
    """When the fault ends without corotui, or None if that is unknown."""
    has_table: bool = False


def parse_injected_fault(sections: Mapping[str, OutputSection], facts: NodeFacts) -> InjectedFault | None:
    """Return the fault that a node's timer or firewall shows, or None if there is none."""
    timer = dict(line.split("=", 1) for line in text_seen(sections, "injected-fault").splitlines() if "=" in line)
    lifetime = parse_seconds(timer.get("OnActiveSec"))
    age = parse_seconds(timer.get("Age"))
    left = None if lifetime is None or age is None else max(0.0, lifetime - age)
    table = _TABLE.search("\n".join(item.rules for item in facts.firewalls if item.tool == "nftables"))
    if table is not None:
        return _from_table(table[0], left)
    undo = timer.get("ExecStart", "")
    kinds = {
        "standby": InjectedFaultKind.STANDBY,
        "start corosync": InjectedFaultKind.KILLED,
        TABLE: InjectedFaultKind.CLUSTER_TRAFFIC,  # only root can list the table
    }
    kind = next((kind for word, kind in kinds.items() if word in undo), None)
    if kind is None or (kind is InjectedFaultKind.CLUSTER_TRAFFIC and facts.root and _has_all_rules(facts)):
        return None
    return InjectedFault(kind, left)


def _has_all_rules(facts: NodeFacts) -> bool:
    return not facts.hung and facts.has_read(Topic.FIREWALL) and all(firewall.is_whole for firewall in facts.firewalls)


def _from_table(table: str, left: float | None) -> InjectedFault:
    expiries = _ELEMENT.findall(table)
    if not expiries:
        return InjectedFault(InjectedFaultKind.EXPIRED, left, has_table=True)
    kind = InjectedFaultKind.CLUSTER_TRAFFIC if "set cluster" in table else InjectedFaultKind.DEVICE_TRAFFIC
    return InjectedFault(kind, parse_seconds(expiries[0]) or left, has_table=True)


def without_test_rules(facts: NodeFacts) -> NodeFacts:
    """Return the facts without the test's table, so that no check advises a change of the firewall because of it."""
    firewalls = tuple(replace(firewall, rules=_TABLE.sub("", firewall.rules)) for firewall in facts.firewalls)
    return replace(facts, firewalls=firewalls)
