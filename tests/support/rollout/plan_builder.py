"""Builds plans with the real planner, from test snapshots or from fake machines."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from ipaddress import ip_address
from typing import Any

from corotui.changes.config.model import Plan
from corotui.changes.config.plan.planner import make_plan
from corotui.cluster.commands import ServiceManager
from corotui.cluster.model import Cluster, Node
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.summary import summarize
from corotui.directory.directory import Directory
from corotui.engine.nodes.key_file import KeyFile
from corotui.engine.nodes.snapshot import NodeSnapshot, take_snapshots
from corotui.engine.predict.inputs import PlanInputs
from corotui.ssh.fanout import Shells
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.daemons import Service
from corotui.stack.facts.model import Address, Corosync, Interface, NodeFacts
from tests.support.rollout.machines import Machine

NAMES = ("node1", "node2", "node3")
CLUSTER = Cluster("db", tuple(Node(name, name) for name in NAMES))


def facts(name: str, *, version: str = "3.1.7") -> NodeFacts:
    """A Debian node with corosync."""
    return NodeFacts(
        node=name,
        taken_at=1.0,
        root=True,
        service_manager=ServiceManager.SYSTEMD,
        corosync=Corosync(version=version, service=Service(load="loaded")),
    )


def addressed_facts(name: str) -> NodeFacts:
    """Return node facts with the address that `ring_conf` assigns, so that `check` reports no error."""
    address = Address(ip_address(f"10.0.0.{name.removeprefix('node')}"), 24)
    return replace(facts(name), interfaces=(Interface("eth0", up=True, addresses=(address,)),))


FACTS = {name: facts(name) for name in NAMES}


def ring_conf(count: int = 3, *, version: int | None = 1, extra: str = "", after: str = "") -> bytes:
    """Return a corosync.conf for `count` nodes. `extra` goes into the totem section, and `after` at the end."""
    nodes = tuple(NodeSpec(f"node{number}", number, (f"10.0.0.{number}",)) for number in range(1, count + 1))
    line = "" if version is None else f"    config_version: {version}\n"
    text = generate_conf(ClusterSpec("db", nodes)).replace(b"    config_version: 1\n", (line + extra).encode())
    return text + after.encode()


CONF = ring_conf()
RELOADED = ring_conf(version=2)
"""A change that needs a reload."""
ROLLED = CONF.replace(b"quorum {", b"system {\n    sched_rr: no\n}\nquorum {")
"""A change that needs a rolling restart."""
STOPPED = ring_conf(extra="    ip_version: ipv4\n")
"""A change that needs a simultaneous restart of all nodes."""
TOKEN = "    token: 5000\n"


def on_node(
    name: str, data: bytes, running: bytes | None = None, members: tuple[int, ...] = (1, 2, 3), **changes: Any
) -> NodeSnapshot:
    """Return a snapshot with the file `data` and a daemon that has loaded `running` (None if stopped)."""
    cmap: dict[str, str] = {}
    if running is not None:
        cmap = dict(summarize(running, DEFAULT_RELEASE).cmap)
        cmap |= {f"runtime.members.{number}.status": "joined" for number in members}
        number = int(name.removeprefix("node"))
        cmap |= {"runtime.votequorum.this_node_id": str(number), "nodelist.local_node_pos": str(number - 1)}
    known = NodeSnapshot(
        name,
        {CONF_PATH: sha256_of(data), AUTHKEY_PATH: "k"},
        KeyFile(256),
        conf=data,
        service_manager=ServiceManager.SYSTEMD,
        service=Service(active="inactive" if running is None else "active", enabled="enabled"),
        running=int(running is not None),
        cmap=cmap,
    )
    return replace(known, **changes)


def with_device(conf: bytes) -> bytes:
    """The configuration with a quorum device that has one vote."""
    device = (
        b"    device {\n        model: net\n        votes: 1\n        net {\n        host: arbiter\n        }\n    }\n"
    )
    provider = b"    provider: corosync_votequorum\n"
    assert provider in conf
    return conf.replace(b"    two_node: 1\n", b"").replace(provider, provider + device)


def everywhere(
    data: bytes = CONF, running: bytes | None = None, names: Sequence[str] = NAMES, **changes: Any
) -> dict[str, NodeSnapshot]:
    """Return the snapshots of a healthy cluster with the file `data`. Its daemons have loaded `running` or `data`."""
    members = tuple(range(1, len(names) + 1))
    return {name: on_node(name, data, running or data, members, **changes) for name in names}


def inputs_of(
    target: bytes, nodes: Mapping[str, NodeSnapshot], other: Mapping[str, NodeFacts] | None = None, **more: Any
) -> PlanInputs:
    """Return the plan inputs for these nodes. `other` overrides the default facts."""
    cluster = Cluster("db", tuple(Node(name, name) for name in nodes))
    return PlanInputs(cluster, target, {name: facts(name) for name in nodes} | dict(other or {}), nodes, **more)


def planned(*arguments: Any, **more: Any) -> Plan:
    """Return the plan for the arguments of `inputs_of`."""
    return make_plan(inputs_of(*arguments, **more))


def codes(plan: Plan) -> list[str]:
    return [refusal.code for refusal in plan.refusals]


def quorum(plan: Plan) -> tuple[object, ...]:
    """The effect on quorum, with the lowest and the total number of votes if they are counted."""
    impact = plan.impact.quorum
    return (impact.effect,) if impact.votes is None else (impact.effect, impact.votes.present, impact.votes.total)


def setting_changes(plan: Plan) -> list[tuple[object, ...]]:
    """Return each changed setting as (name, old value, new value)."""
    return [(change["what"], change["old"], change["new"]) for change in plan.changes]


def actions(plan: Plan) -> list[str]:
    """Return the service action of each node."""
    return [node.service_action for node in plan.nodes]


async def plan_for(machines: Mapping[str, Machine], directory: Directory, conf: bytes) -> Plan:
    """Return the plan for the machines' current files and daemons."""
    snapshots = await take_snapshots(Shells(machines), key_path=AUTHKEY_PATH, directories=("/etc/corosync",))
    return make_plan(PlanInputs(directory.read_cluster(), conf, FACTS, snapshots))
