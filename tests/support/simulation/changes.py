"""The changes that are explored, and how the true state shows whether each has been made."""

from collections.abc import Callable
from dataclasses import dataclass

from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from tests.support.simulation.agents import AgentFault
from tests.support.simulation.cluster import SimulatedCluster
from tests.support.simulation.layouts import ARBITER, Layout
from tests.support.simulation.node import COROSYNC, SimulatedNode
from tests.support.simulation.programs import Job, run_on_member
from tests.support.simulation.queries import bmc_address
from tests.support.simulation.workstation import Workstation

Condition = Callable[[SimulatedCluster], bool]
_TIMEOUTS = "--boot-timeout 90s --check-timeout 90s"


@dataclass(frozen=True)
class Change:
    line: str
    is_done: Condition = lambda _: True
    is_undone: Condition = lambda _: True
    prepare: Callable[[Workstation], object] = lambda _: None
    lasting: tuple[str, ...] = ()
    """The kinds of leftover that are the purpose of the change, or that it finds."""

    @property
    def is_volatile(self) -> bool:
        """True if a colleague or a failure can revert the change before its recovery."""
        return self.line.split()[0] in ("move", "standby", "unstandby", "maintenance", "cleanup", "stop", "start")


def _switch(line: str, is_done: Condition, **more: object) -> Change:
    return Change(line, is_done, lambda cluster: not is_done(cluster), **more)


def _on_nodes(
    line: str, names: tuple[str, ...], has_changed: Callable[[SimulatedNode], bool], **more: object
) -> Change:
    def results(cluster: SimulatedCluster) -> list[bool]:
        return [has_changed(cluster.nodes[name]) for name in names]

    return Change(line, lambda cluster: all(results(cluster)), lambda cluster: not any(results(cluster)), **more)


def _has(text: str) -> Callable[[SimulatedNode], bool]:
    return lambda node: text.encode() in node.read(CONF_PATH) and text.encode() in node.loaded_conf


def _lacks(text: str) -> Callable[[SimulatedNode], bool]:
    return lambda node: text.encode() not in node.read(CONF_PATH) + node.loaded_conf


def _edit(old: str, new: str) -> Callable[[Workstation], object]:
    def edit(workstation: Workstation) -> None:
        path = workstation.directory / "corosync.conf"
        path.write_text(path.read_text().replace(old, new))

    return edit


def _stop(*names: str) -> Callable[[Workstation], object]:
    def stop(workstation: Workstation) -> None:
        cluster = workstation.cluster
        for unit in ("pacemaker", COROSYNC):
            for name in names:
                Job(cluster, cluster.nodes[name], [("stop", unit)])
            cluster.clock.advance(30)

    return stop


def _rollouts(layout: Layout, began: float) -> dict[str, Change]:
    names = layout.names
    last = names[-1]

    def has_restarted(cluster: SimulatedCluster) -> bool:
        return all(cluster.nodes[name].units.get(COROSYNC, began) >= began for name in names)

    def is_running(node: SimulatedNode) -> bool:
        return COROSYNC in node.units or node.boots > 0

    def is_stopped(node: SimulatedNode) -> bool:
        return COROSYNC not in node.units

    changes = {
        "reload": _on_nodes("apply", names, _has("token: 5000"), prepare=_edit("totem {", "totem {\n    token: 5000")),
        "reconfigure": _on_nodes(
            "apply", names, _has("sched_rr"), prepare=_edit("quorum {", "system {\n    sched_rr: no\n}\nquorum {")
        ),
        "restart": Change("restart", has_restarted),
        "restart-together": Change("restart --together", has_restarted),
        "stop": _on_nodes("stop node1", ("node1",), is_stopped, lasting=("stopped node1",)),
        "start": Change(
            f"start {last}", lambda now: is_running(now.nodes[last]), prepare=_stop(last), lasting=("stopped",)
        ),
        "start-all": Change(
            "start",
            lambda now: all(is_running(now.nodes[name]) for name in names),
            prepare=_stop(*names),
            lasting=("stopped",),
        ),
        "key": _on_nodes(
            "key rotate", names, lambda node: node.read(AUTHKEY_PATH) == node.loaded_key != bytes(range(256))
        ),
        "link": _on_nodes("link remove 1", names, _lacks("ring1_addr")),
        "upgrade": Change(
            "upgrade", lambda now: all(b"-2" in now.nodes[name].read("/var/lib/corosync-version") for name in names)
        ),
        "member-add": _on_nodes(f"member add {layout.spare}", names, _has(layout.spare)),
        "member-remove": _on_nodes("member remove node1", names[1:], _lacks("node1")),
    }
    if layout.has_quorum_device:
        changes["qdevice"] = _on_nodes("qdevice remove", names, _lacks("device {"))
    else:
        algorithm = "lms" if layout.size % 2 else "ffsplit"
        changes["qdevice"] = _on_nodes(f"qdevice add {ARBITER} --algorithm {algorithm}", names, _has("device {"))
    return changes


def _set_standby(workstation: Workstation) -> None:
    run_on_member(workstation.cluster, "crm_attribute", "--node=node1", "--name=standby", "--update=on")
    workstation.cluster.clock.advance(30)


def _fail_start(workstation: Workstation) -> None:
    """Leave node2 with a resource that has crashed, and has not started again."""
    cluster = workstation.cluster
    cluster.pacemaker.faults.append(AgentFault("start", "node2"))
    cluster.nodes["node2"].roles.pop(list(cluster.services)[-1])
    cluster.clock.advance(40)
    cluster.pacemaker.faults.clear()


def _actions(layout: Layout, cluster: SimulatedCluster) -> dict[str, Change]:
    service = next(iter(layout.services))
    (source,) = cluster.hosts(service)
    target = next(name for name in layout.names if name != source)

    def is_in_standby(name: str) -> Condition:
        return lambda now: "standby" in now.cib.nodes[name].permanent

    def has_switched_mode(now: SimulatedCluster) -> bool:
        return (now.cib.option("maintenance-mode") == "true") != layout.is_in_maintenance

    def is_clean(now: SimulatedCluster) -> bool:
        return not any(name.startswith("fail-count") for name in now.cib.nodes["node2"].transient)

    mode = "off" if layout.is_in_maintenance else "on"
    changes = {
        "move": Change(
            f"move {service} {target}",
            lambda now: now.hosts(service) == [target],
            lambda now: now.hosts(service) == [source],
        ),
        "standby": _switch(f"standby {source}", is_in_standby(source), lasting=("standby",)),
        "unstandby": _switch(
            "unstandby node1", lambda now: not is_in_standby("node1")(now), prepare=_set_standby, lasting=("standby",)
        ),
        "maintenance": _switch(f"maintenance {mode}", has_switched_mode, lasting=("maintenance",)),
        "cleanup": Change("cleanup", is_clean, prepare=_fail_start),
    }
    if layout.has_readiness_command:  # its only service prefers the source, and has no instance on node2
        changes["move"] = Change(f"move {service} {target}")
        del changes["cleanup"]
    return changes


def _fencing(layout: Layout) -> dict[str, Change]:
    values = " ".join(f"{name}:ip={bmc_address(number)}" for number, name in enumerate(layout.names, 1))
    add = f"fencing add fence_ipmilan {values} username=admin --password-file ../password"

    def is_added(now: SimulatedCluster) -> bool:
        return now.cib.sections.count('value="admin"') == layout.size and now.cib.option("stonith-enabled") != "false"

    changes = {"fencing-add": Change(add, is_added, lambda now: 'value="admin"' not in now.cib.sections)}
    if layout.has_devices:
        devices = " ".join(f"fence-ipmilan-{name}" for name in layout.names)
        changes["fencing-remove"] = Change(
            f"fencing remove {devices} --disable-fencing",
            lambda now: not now.cib.devices() and now.cib.option("stonith-enabled") == "false",
            lambda now: len(now.cib.devices()) == layout.size and now.cib.option("stonith-enabled") != "false",
        )
    return changes


def changes_of(layout: Layout, cluster: SimulatedCluster) -> dict[str, Change]:
    """Return the changes by name. `cluster` is the layout's undisturbed state."""
    changes = _rollouts(layout, cluster.clock.now)
    changes["reboot"] = Change(f"reboot {_TIMEOUTS}", lambda now: all(now.nodes[name].boots for name in layout.names))
    for name in ("node1", "node2"):
        changes[f"patch-{name}"] = Change(
            f"reboot {name} --run update --run-timeout 90s {_TIMEOUTS}",
            lambda now, name=name: bool(now.nodes[name].boots and now.nodes[name].command_ends_at),
        )
    cases = {"link": "link"}
    if layout.resources:
        changes |= _actions(layout, cluster) | _fencing(layout)
        changes["restart-moving"] = Change("restart --move-resources", changes["restart"].is_done)
        cases |= {case: case for case in ("switchover", "isolate", "kill-corosync")} | {"fence": "fence --node node2"}
    if layout.has_quorum_device:
        cases["quorum-device"] = "quorum-device"
    for name, words in cases.items():
        changes[f"test-{name}"] = Change(f"failover-test --case {words} {_TIMEOUTS}")
    return changes
