"""Pacemaker's controller, executor and fencer. They carry out the transitions that the real scheduler computes."""

import copy
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from tests.support.simulation import tools
from tests.support.simulation.agents import AgentFault, run_agent
from tests.support.simulation.cib import PENDING, Action, NodeRecord, SimulatedCib, read_graph
from tests.support.simulation.data import CRASHED, RUNNING
from tests.support.simulation.node import PACEMAKER, SimulatedNode

if TYPE_CHECKING:
    from tests.support.simulation.cluster import SimulatedCluster

WATCHDOG_SECONDS = 5.0
_OPERATION_SECONDS = 1.5
_FENCING_SECONDS = 3.0
_JOIN_SECONDS = 3.0
_DC_DEADTIME = 20.0


@dataclass
class Fencing:
    target: str
    state: str = "pending"
    at: float = 0.0


class Controller:
    """At each site, only the largest partition has a controller. Every other Pacemaker reports that it has no DC."""

    def __init__(self, cluster: SimulatedCluster, cib: SimulatedCib, version: str) -> None:
        self.cib = cib
        self.version = version
        self.site = 0
        self.faults: list[AgentFault] = []
        self.fencings: list[Fencing] = []
        self.keeps_pending_monitors = False
        """Pacemaker 2.0.5 leaves the record of a monitor pending if its first run fails."""
        self.has_false_device = False
        """True if the fence devices report success without a reset."""
        self._cluster = cluster
        self._clock = cluster.clock
        self._transition = 0
        self._waiting: list[Action] = []
        self._running: dict[Action, float] = {}
        self._done: set[str] = set()
        self._is_aborted = False
        self._monitors: dict[tuple[str, str, int], float] = {}
        self._joined: dict[str, float] = {}  # the start time of the Pacemaker that has joined
        self._stopping: set[str] = set()

    def fork(self) -> Controller:
        """Return the controller of a second site. It repeats the actions that are running."""
        other = copy.deepcopy(self, {id(self._cluster): self._cluster, id(self._clock): self._clock})
        other.site = 1
        other._running.clear()
        return other

    @property
    def is_idle(self) -> bool:
        return not self._running and not (self._is_aborted and self.cib.dc)

    def has_joined(self, node: SimulatedNode) -> bool:
        return PACEMAKER in node.units and self._joined.get(node.name) == node.units[PACEMAKER]

    def abort(self) -> None:
        """Compute a new transition as soon as the running actions have ended."""
        self._is_aborted = True
        self._clock.later(0.05, self._proceed)

    def started(self, node: SimulatedNode) -> None:
        self._stopping.discard(node.name)
        for seconds in (_JOIN_SECONDS, _DC_DEADTIME):
            self._clock.later(seconds + 0.01, self.see_membership)

    def shut_down(self, node: SimulatedNode) -> None:
        if not self.has_joined(node):
            self._exit(node)
        elif node.name not in self._stopping:
            self._stopping.add(node.name)
            self.cib.nodes[node.name].transient["shutdown"] = f"{self._clock.unix_time:.0f}"
            self.abort()

    def _exit(self, node: SimulatedNode) -> None:
        if self.has_joined(node):
            self.cib.nodes[node.name].expected = "down"
        self._cluster.end_unit(node, PACEMAKER)
        self.see_membership()

    def see_membership(self) -> None:
        cib = self.cib
        before = cib.xml()
        nodes = self._cluster.nodes
        running = [node for node in nodes.values() if PACEMAKER in node.units and node.site == self.site]
        leader = max(running, key=lambda node: (node.is_quorate, len(node.members)), default=None)
        members = leader.members if leader else ()
        for name in members:
            cib.nodes.setdefault(name, NodeRecord(nodes[name].number))
        for name in list(self._joined):
            is_undetected = name in members and name in self._cluster.undetected
            if not is_undetected and (name not in members or not self.has_joined(nodes[name])):
                self._leave(name)
        if not running:
            self.fencings.clear()
            cib.nodes = {
                name: NodeRecord(old.number, permanent=old.permanent, pair_ids=old.pair_ids)
                for name, old in cib.nodes.items()
            }
        ages = {node: self._clock.now - node.units[PACEMAKER] for node in running if node.name in members}
        if self._joined or max(ages.values(), default=0) >= _DC_DEADTIME:
            for node, age in ages.items():
                if age >= _JOIN_SECONDS and node.name not in self._joined:
                    self._join(node)
        for name, record in cib.nodes.items():
            record.in_ccm = name in members
            record.is_seen |= record.in_ccm
        if cib.dc not in self._joined:
            cib.dc = min(self._joined, default="")
        cib.has_quorum = leader is not None and leader.is_quorate
        if cib.xml() != before:
            self.abort()

    def _join(self, node: SimulatedNode) -> None:
        self._joined[node.name] = node.units[PACEMAKER]
        record = self.cib.nodes[node.name]
        record.runs_controller = record.has_joined = True
        record.expected = "member"
        record.histories.clear()
        record.calls.clear()

    def _leave(self, name: str) -> None:
        del self._joined[name]
        record = self.cib.nodes[name]
        record.runs_controller = record.has_joined = False
        record.transient.clear()
        self._cancel_monitors(name)
        for action in list(self._running):
            if action.node == name and action.task != "stonith":
                del self._running[action]

    def _cancel_monitors(self, node: str, resource: str = "") -> None:
        for key in list(self._monitors):
            if key[0] == node and resource in ("", key[1]):
                del self._monitors[key]

    def _proceed(self) -> None:
        if not self.cib.dc or self._cluster.undetected:  # corosync delivers no message until it has a new membership
            return
        if self._is_aborted and not self._running:
            self._is_aborted = False
            self._transition += 1
            self._done.clear()
            self._waiting = list(read_graph(tools.graph(self.version, self.cib.xml(), self._clock.unix_time)))
        while not self._is_aborted and (ready := [item for item in self._waiting if item.inputs <= self._done]):
            self._waiting = [item for item in self._waiting if not item.inputs <= self._done]
            for action in ready:
                self._begin(action)

    def _begin(self, action: Action) -> None:
        if action.kind == "pseudo_event" or action.task == "notify":
            self._done.add(action.number)
            return
        node = self._cluster.nodes[action.node]
        record = self.cib.nodes[action.node]
        if action.task == "stonith":
            self._running[action] = self._clock.now
            self.fence(node, action)
            return
        if action.task == "do_shutdown":
            self._exit(node)
        elif action.task == "cancel":
            self._monitors.pop((node.name, action.resource, action.interval), None)
            record.histories[action.resource].entries.pop(f"{action.resource}_monitor_{action.interval}", None)
        elif action.task in ("delete", "lrm_delete"):
            record.histories.pop(action.resource, None)
        elif action.task == "clear_failcount":
            self._clear_fail_count(record, action.resource)
        else:
            self._begin_operation(replace(action, transition=self._transition), node)
            return
        self._done.add(action.number)

    def _begin_operation(self, action: Action, node: SimulatedNode) -> None:
        self._running[action] = self._clock.now
        self.cib.nodes[node.name].record(action, PENDING, self._clock.unix_time)
        seconds = 0.0
        if action.task != "monitor":
            seconds = _OPERATION_SECONDS
            self._cancel_monitors(node.name, action.resource)
        if action.task in ("stop", "demote"):
            node.leaving.add(action.resource)
        if action.task == "stop":
            self._recover_standby(action, node)
        fails = False
        for fault in self.faults:
            if fault.strikes(action):
                fails = not fault.is_slow
                seconds = 0.9 * action.timeout if fault.is_slow else seconds
        self._clock.later(seconds, self._finish_operation, action, self._clock.now, fails)

    def _recover_standby(self, stop: Action, node: SimulatedNode) -> None:
        """PAF starts a crashed standby before its stop, if its start on that node follows (pgsql_notify_pre_stop)."""
        data = node.data
        if stop.agent_type != "pgsqlms" or data is None or data.state != CRASHED or data.is_primary:
            return
        if any((item.task, item.resource, item.node) == ("start", stop.resource, stop.node) for item in self._waiting):
            data.state = RUNNING

    def _finish_operation(self, action: Action, began: float, fails: bool) -> None:
        if self._is_running(action, began):
            self._report_result(action, began, self._run_agent(action, fails=fails))

    def _is_running(self, action: Action, began: float) -> bool:
        return self._running.get(action) == began and self.has_joined(self._cluster.nodes[action.node])

    def _report_result(self, action: Action, began: float, code: int) -> None:
        if not self._is_running(action, began):
            return
        if self._cluster.undetected:
            self._clock.later(0.25, self._report_result, action, began, code)
            return
        del self._running[action]
        self._record(action, code)
        self._done.add(action.number)
        if action.interval:
            self._monitors[action.node, action.resource, action.interval] = began
            self._clock.later(action.interval / 1000, self._repeat_monitor, action, began, code)
        self._clock.later(0, self._proceed)

    def _repeat_monitor(self, action: Action, began: float, last_code: int) -> None:
        is_current = self._monitors.get((action.node, action.resource, action.interval)) == began
        if is_current and self.has_joined(self._cluster.nodes[action.node]):
            code = last_code if self._cluster.undetected else self._run_agent(action, fails=False)
            if code != last_code:
                self._record(action, code)
            self._clock.later(action.interval / 1000, self._repeat_monitor, action, began, code)

    def _run_agent(self, action: Action, *, fails: bool) -> int:
        before = [record.permanent | record.transient for record in self.cib.nodes.values()]
        code = run_agent(action, self._cluster.nodes, self.cib, fails=fails)
        if action.task != "monitor":
            self._cluster.operations.append((action.node, action.resource, action.task, code))
        if before != [record.permanent | record.transient for record in self.cib.nodes.values()]:
            self.abort()
        return code

    def _record(self, action: Action, code: int) -> None:
        record = self.cib.nodes[action.node]
        now = self._clock.unix_time
        seconds = 0.0 if action.task == "monitor" else _OPERATION_SECONDS
        record.record(action, code, now, seconds=seconds, keeps_pending_monitor=self.keeps_pending_monitors)
        text = f"{action.task} of {action.resource} on {action.node}"
        if code == action.expected_code:
            if action.task != "monitor":
                self._cluster.log(text)
            return
        self.abort()
        if action.task == "monitor" and not action.interval:
            return
        self._cluster.disturbed(f"FAILED {text}")
        suffix = f"{action.resource}#{action.task}_{action.interval}"
        count = "INFINITY"
        if action.task not in ("start", "stop"):
            count = str(int(record.transient.get(f"fail-count-{suffix}", 0)) + 1)
        record.transient |= {f"fail-count-{suffix}": count, f"last-failure-{suffix}": f"{now:.0f}"}

    def fence(self, node: SimulatedNode, action: Action | None = None) -> Fencing:
        fencing = Fencing(node.name)
        self.fencings.append(fencing)
        if self._cluster.has_sbd:
            self._cluster.reset(node, "its watchdog")
            self._clock.later(2 * WATCHDOG_SECONDS, self._confirm_fencing, fencing, action)
        elif self.cib.devices() and node.site == self.site and not node.has_silent_bmc:
            self._clock.later(1.0, self._switch_power, node)
            self._clock.later(_FENCING_SECONDS, self._confirm_fencing, fencing, action)
        else:
            fencing.state = "failed"
            fencing.at = self._clock.unix_time
            self._running.pop(action, None)
        return fencing

    def confirm(self, node: SimulatedNode) -> None:
        """Believe the operator that a node is off."""
        fencing = Fencing(node.name)
        self.fencings.append(fencing)
        self._confirm_fencing(fencing, None)

    def _switch_power(self, node: SimulatedNode) -> None:
        if not self.has_false_device:
            self._cluster.reset(node, "its fence device")

    def _confirm_fencing(self, fencing: Fencing, action: Action | None) -> None:
        if self._cluster.undetected:
            self._clock.later(0.5, self._confirm_fencing, fencing, action)
            return
        node = self._cluster.nodes[fencing.target]
        fencing.state = "success"
        fencing.at = self._clock.unix_time
        if self.has_false_device and node.is_on:
            self._cluster.disturbed(f"{node.name} counts as fenced, but keeps running")
            self._cluster.falsely_fenced[node.name] = node.boots
        if self.has_joined(node):  # Pacemaker exits if it hears of its own fencing
            self._exit(node)
        if record := self.cib.nodes.get(node.name):
            record.is_seen = True
            record.expected = "down"
            record.histories.clear()
        self._running.pop(action, None)
        self.abort()

    def clean_up(self, resources: set[str] | None = None, node: str = "", *, only_failed: bool = True) -> None:
        """Erase histories and fail counts, so that the resources are probed again."""
        for name, record in self.cib.nodes.items():
            for resource in list(record.histories) if node in ("", name) and record.has_joined else ():
                if resources is not None and resource not in resources:
                    continue
                if self._clear_fail_count(record, resource) or not only_failed:
                    del record.histories[resource]
                    self._cancel_monitors(name, resource)
                    self._cluster.nodes[name].leaving.discard(resource)
        self.abort()

    @staticmethod
    def _clear_fail_count(record: NodeRecord, resource: str) -> bool:
        prefixes = (f"fail-count-{resource}#", f"last-failure-{resource}#")
        names = [name for name in record.transient if name.startswith(prefixes)]
        for name in names:
            del record.transient[name]
        return bool(names)
