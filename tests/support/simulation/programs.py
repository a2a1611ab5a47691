"""Carries out the calls that the sandbox has recorded. A call continues if corotui is killed."""

import re
from collections.abc import Callable, Sequence
from datetime import datetime
from functools import partial
from xml.etree import ElementTree as ET

from tests.support.simulation import corosync, tools
from tests.support.simulation.cluster import SimulatedCluster
from tests.support.simulation.controller import Fencing
from tests.support.simulation.node import COROSYNC, PACEMAKER, QDEVICE, SimulatedNode
from tests.support.simulation.sandbox import ShellResult, run_in_sandbox

NOT_CONNECTED = 102
_PACEMAKER_TOOLS = ("crm_attribute", "crm_resource", "cibadmin", "stonith_admin", "crm_node")
_LONG_OPTIONS = {"-n": "--name", "-v": "--update", "-D": "--delete", "-N": "--node", "-l": "--lifetime"}
_LONG_OPTIONS |= {"-r": "--resource", "-C": "--cleanup"}

Step = int | Callable[[], "Step"]
"""An exit code, or the function to call a moment later."""


def run_shell(
    node: SimulatedNode, command: str, stdin: bytes = b"", lock_token: str = "", *, is_timer: bool = False
) -> ShellResult:
    """Run shell code on a node's files."""
    shown = {f"/run/active/{unit}": (0o644, b"") for unit in (*node.units, *node.timers)}
    shown["/run/corotui/holder"] = (0o600, f"{lock_token} corotui\n".encode())
    if is_timer and node.locks:
        shown["/run/locked"] = (0o644, b"")
    if is_timer and COROSYNC in node.units and corosync.settings_of(node.loaded_conf).device_votes:
        shown["/run/cmap/quorum.device.model"] = (0o644, b"")
    result = run_in_sandbox(node.files | shown, command, stdin)
    node.files = {path: file for path, file in result.files.items() if path not in shown}
    return result


def _options(words: Sequence[str]) -> dict[str, str]:
    options = {}
    name = ""
    for word in words:
        value = word
        if word.startswith("-"):
            name, _, value = word.partition("=")
        options[_LONG_OPTIONS.get(name, name)] = value
    return options


class Job:
    """The calls of one command line. The first that fails gives the exit code."""

    def __init__(self, cluster: SimulatedCluster, node: SimulatedNode, calls: Sequence, stdin: str = "") -> None:
        self.code: int | None = None
        self._cluster = cluster
        self._pacemaker = cluster.controller_of(node)
        self._node = node
        self._boots = node.boots
        self._calls = list(calls)
        self._stdin = stdin
        self._failure = 0
        self._continue(0)

    def _continue(self, step: Step) -> None:
        if self._node.boots != self._boots:
            return
        if callable(step):
            step = step()
        while not callable(step):
            self._failure = self._failure or step
            if not self._calls:
                self.code = self._failure
                return
            step = self._call(*self._calls.pop(0))
        self._cluster.clock.later(0.25, self._continue, step)

    def _call(self, program: str, *words: str) -> Step:
        if program in _PACEMAKER_TOOLS and PACEMAKER not in self._node.units:
            return NOT_CONNECTED
        is_cib_update = program in ("cibadmin", "crm_attribute") and _options(words).get("--lifetime") != "reboot"
        if is_cib_update and self._cluster.undetected:  # the update waits for corosync's new membership
            return partial(self._call, program, *words)
        return getattr(self, f"_{program.replace('-', '_')}")(*words)

    def _systemctl(self, action: str, *units: str) -> Step:
        node = self._node
        if action == "reboot" and units == ("--force",):
            self._cluster.reset(node, "a forced reboot")
        elif action == "reboot":
            node.is_shutting_down = True
            self._cluster.clock.later(1.0, Job, self._cluster, node, [("stop", COROSYNC), ("power-off",)])
        elif action == "restart":
            again = list(node.units) if units == (COROSYNC,) else []
            self._calls[:0] = [("stop", *units), ("pause",), *(("start", unit) for unit in (*units, *again))]
        else:
            self._calls[:0] = [(action, unit) for unit in units]
        return 0

    def _pause(self) -> Step:
        return int

    def _power_off(self) -> Step:
        self._cluster.cycle_power(self._node)
        return 0

    def _start(self, unit: str) -> Step:
        return 0 if unit not in (COROSYNC, PACEMAKER, QDEVICE) or self._cluster.start_unit(self._node, unit) else 1

    def _stop(self, unit: str) -> Step:
        node = self._node
        node.timers.pop(unit, None)
        if unit in (COROSYNC, PACEMAKER) and PACEMAKER in node.units:
            self._pacemaker.shut_down(node)
            return partial(self._stop, unit)
        if unit == COROSYNC:
            self._cluster.end_unit(node, QDEVICE)
        self._cluster.end_unit(node, unit)
        return 0

    def _await_join(self, deadline: float) -> Step:
        if self._failure or self._pacemaker.has_joined(self._node):
            return 0
        return 2 if self._cluster.clock.now >= deadline else partial(self._await_join, deadline)

    def _kill(self, *_: str) -> Step:
        self._cluster.kill_corosync(self._node)
        return 0

    def _corosync_cfgtool(self, *words: str) -> Step:
        assert words == ("-R",), words
        if self._cluster.undetected:
            return partial(self._corosync_cfgtool, *words)
        for name in self._node.members:
            self._cluster.load_files(self._cluster.nodes[name])
        self._cluster.form_membership()
        return 0

    def _corosync_quorumtool(self, option: str, value: str) -> Step:
        if option == "-v":
            self._node.extra_votes = int(value) - 1
        else:
            for name in self._node.members:
                self._cluster.nodes[name].lowered_expected = int(value)
        self._cluster.form_membership()
        return 0

    def _corosync_cmapctl(self, *words: str) -> Step:
        assert words[:2] == ("-s", "quorum.cancel_wait_for_all"), words
        self._node.has_seen_all = True
        self._cluster.form_membership()
        return 0

    def _nft(self) -> Step:
        node = self._node
        table = node.read("/run/nft-table") or b""
        node.blocked_ports = frozenset(map(int, re.findall(rb"(\d+) timeout \d", table)))
        if [node] in corosync.partitions(list(self._cluster.nodes.values())):
            self._cluster.lose_contact(node)
        self._cluster.clock.later(1.0, self._cluster.form_membership)
        return 0

    def _systemd_run(self, *words: str) -> Step:
        options = _options(words)
        timer = f"{options['--unit']}.timer"
        clock = self._cluster.clock
        self._node.timers[timer] = clock.now
        interval = int(options.get("--on-unit-active", 0))
        clock.later(int(options["--on-active"]), self._fire_timer, timer, clock.now, words[-1], interval)
        return 0

    def _fire_timer(self, timer: str, set_at: float, command: str, interval: int) -> None:
        if self._node.timers.get(timer) != set_at:
            return
        if interval:
            self._cluster.clock.later(interval, self._fire_timer, timer, set_at, command, interval)
        else:
            del self._node.timers[timer]
        if calls := run_shell(self._node, command, is_timer=True).calls:
            self._cluster.log(f"{timer} fires on {self._node.name}")
            Job(self._cluster, self._node, calls)

    def _crm_attribute(self, *words: str) -> Step:
        options = _options(words)
        if "--node" not in options:
            return self._edit_configuration("crm_attribute", *words)
        record = self._cluster.cib.nodes[options["--node"]]
        values = record.transient if options.get("--lifetime") == "reboot" else record.permanent
        if "--delete" in options:
            values.pop(options["--name"], None)
        else:
            values[options["--name"]] = options["--update"]
        self._pacemaker.abort()
        return 0

    def _cibadmin(self, *words: str) -> Step:
        return self._edit_configuration("cibadmin", *words)

    def _edit_configuration(self, *words: str) -> Step:
        cib = self._cluster.cib
        result = tools.run_on_cib(self._pacemaker.version, cib.xml(with_status=False), words, self._stdin)
        configuration = ET.fromstring(result.files["cib.xml"]).find("configuration")
        cib.configure_nodes(configuration)
        cib.configure(configuration)
        self._pacemaker.abort()
        for end in re.findall(r' end="([^"]*Z)"', " ".join(words)):  # since 2.0.3, the scheduler runs at an expiry
            seconds = datetime.fromisoformat(end).timestamp() - self._cluster.clock.unix_time
            self._cluster.clock.later(max(seconds, 0.0) + 1.0, self._pacemaker.abort)
        return result.code

    def _crm_resource(self, *words: str) -> Step:
        options = _options(words)
        if "--wait" in options:
            return 0 if self._pacemaker.is_idle else partial(self._crm_resource, *words)
        if "--meta" in options or "--ban" in options or "-U" in words:
            return self._edit_configuration("crm_resource", *words)
        assert "--cleanup" in options or "--refresh" in options, words
        resources = {options["--resource"]} if "--resource" in options else None
        self._pacemaker.clean_up(resources, options.get("--node", ""), only_failed="--cleanup" in options)
        return 0

    def _crm_node(self, _remove: str, name: str) -> Step:
        if self._pacemaker.has_joined(self._cluster.nodes[name]):
            return 1
        self._cluster.cib.nodes.pop(name, None)
        self._pacemaker.abort()
        return 0

    def _stonith_admin(self, *words: str) -> Step:
        options = _options(words)
        if "--confirm" in options:
            self._pacemaker.confirm(self._cluster.nodes[options["--confirm"]])
            return 0
        return self._await_fencing(self._pacemaker.fence(self._cluster.nodes[options["--reboot"]]))

    def _await_fencing(self, fencing: Fencing) -> Step:
        if fencing.state == "pending":
            return partial(self._await_fencing, fencing)
        return int(fencing.state != "success")


def run_on_member(cluster: SimulatedCluster, *words: str) -> None:
    """Run one of Pacemaker's tools as a colleague would, if any node runs Pacemaker."""
    for node in cluster.nodes.values():
        if cluster.pacemaker.has_joined(node):
            Job(cluster, node, [words])
            return
