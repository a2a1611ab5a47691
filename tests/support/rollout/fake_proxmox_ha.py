"""Three Proxmox VE nodes with guests and HA, which respond to the queries and commands of a reboot.

Each query of the manager's status is one round of HA. As in pve-ha-manager 5.2, a request is queued first, a node is in
maintenance mode before its guests leave, a failed migration is repeated, and the master keeps its watchdog.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass, field

from corotui.ssh.fanout import Shells
from tests.support.fake_shell import FakeShell, Reply, Request, mark_of
from tests.support.rollout.plan_builder import NAMES

_NOW = 5000
_PMXCFS = 'proxmox\nmembers {"cluster": {"quorate": 1}}'


@dataclass
class FakeGuest:
    node: str
    state: str = "started"
    rounds: int = 2
    """The duration of a migration."""
    fails_to_migrate: bool = False
    is_pinned: bool = False
    state_on_arrival: str = "started"
    is_running: bool = True
    home: str = ""
    target: str = ""
    attempts: int = 0
    elapsed: int = 0


@dataclass
class FakeProxmox:
    guests: dict[str, FakeGuest] = field(default_factory=dict)
    unmanaged: dict[str, str] = field(default_factory=dict)
    """The node of each running guest that HA does not manage."""
    master: str = "node1"
    master_age: int = 0
    is_disarmed: bool = False
    has_maintenance_command: bool = True
    requested: set[str] = field(default_factory=set)
    in_maintenance: set[str] = field(default_factory=set)
    queue: list[str] = field(default_factory=list)
    stopped_lrms: set[str] = field(default_factory=set)
    broken_tools: set[str] = field(default_factory=set)
    ceph: dict[str, str] = field(default_factory=dict)
    """Ceph's objection, or "", for each kind of daemon that the nodes run."""
    rules: str = ""
    """The content of /etc/pve/ha/rules.cfg. Only corotui evaluates these files; see `FakeGuest.is_pinned`."""
    groups: str = ""
    resources: str = ""
    command_exit_code: int = 0
    changes: list[str] = field(default_factory=list)
    """What was done to the nodes, such as "enable node1", "command node1" and "reboot node1"."""
    interrupted: list[str] = field(default_factory=list)
    """The guests that ran on a node during its command or its reboot."""
    on_request: Callable[[Request], None] = lambda request: None

    @property
    def shells(self) -> Shells:
        return Shells({name: FakeShell(self._respond, name) for name in NAMES})

    def running_on(self, node: str) -> list[str]:
        managed = [name for name, guest in self.guests.items() if guest.node == node and guest.state != "stopped"]
        return [*managed, *(name for name, place in self.unmanaged.items() if place == node)]

    def _respond(self, request: Request) -> Reply:
        self.on_request(request)
        node = request.node
        match request.command.split()[:5]:
            case ["ha-manager", "crm-command", "node-maintenance", action, name]:
                self.changes.append(f"{action} {name}")
                self.queue.append(f"{action}-node-maintenance {name}")
            case _ if request.command.endswith("systemctl reboot"):
                self._disrupt("reboot", node)
            case ["sh", "-c", *_]:
                self._disrupt("command", node)
            case ["sh", "-s", "proxmox-ha"]:
                self._take_round()
                return _framed(request, {"now": str(_NOW), "manager": self._manager_status()})
            case ["sh", "-s", "proxmox"]:
                return _framed(request, self._node_sections(node))
            case ["sh", "-s", "ha-rules"]:
                files = {"rules": self.rules, "groups": self.groups, "resources": self.resources}
                return _framed(request, files, failed=self.broken_tools)
            case ["sh", "-s", "guests"]:
                return _framed(request, self._lists(node), failed=self.broken_tools)
            case ["sh", "-s", "ceph", *_]:
                units = "\n".join(f"ceph-{kind}@0.service loaded active running" for kind in self.ceph)
                refused = {kind for kind, objection in self.ceph.items() if objection}
                return _framed(request, {"units": units, **self.ceph}, failed=refused)
            case ["sh", "-s", name, *_]:
                return Reply(self._output(name, node).encode())
        return Reply()

    def _disrupt(self, what: str, node: str) -> None:
        self.changes.append(f"{what} {node}")
        self.interrupted += self.running_on(node)

    def _output(self, script: str, node: str) -> str:
        if script == "ha-queue":
            text = "\n".join(self.queue)
            self._take_round()
            return text
        has_run = f"command {node}" in self.changes
        outputs = {
            "boot-state": f"Boot={self.changes.count(f'reboot {node}') + 1}\nMachine={node}\nSystem=running",
            "command-state": f"ended 0 {self.command_exit_code if has_run else ''}\n",
            "pmxcfs": _PMXCFS,
        }
        return outputs.get(script, "")

    def _take_round(self) -> None:
        for guest in self.guests.values():
            self._manage(guest)
        self.in_maintenance = set(self.requested)
        for guest in self.guests.values():
            if guest.state == "started" and guest.home and guest.home not in self.in_maintenance:
                self._migrate(guest, guest.home)
                guest.home = ""
        for line in self.queue:
            action, name = line.split()
            if action.startswith("enable"):
                self.requested.add(name)
            else:
                self.requested.discard(name)
        self.queue.clear()

    def _manage(self, guest: FakeGuest) -> None:
        if guest.state == "migrate":
            guest.elapsed += 1
            if guest.elapsed < guest.rounds:
                return
            guest.state = "started"
            if not guest.fails_to_migrate:
                guest.node = guest.target
                guest.state = guest.state_on_arrival
        elif guest.state == "started":
            guest.is_running = True
        if guest.state == "started" and guest.node in self.in_maintenance and not guest.is_pinned:
            guest.home = guest.node
            self._migrate(guest, next(name for name in NAMES if name not in self.in_maintenance))

    def _migrate(self, guest: FakeGuest, target: str) -> None:
        if target == guest.node:
            return
        guest.state = "migrate"
        guest.target = target
        guest.is_running = False
        guest.elapsed = 0
        guest.attempts += 1

    def _manager_status(self) -> str:
        services = {}
        for name, guest in self.guests.items():
            running = {"running": 1} if guest.is_running and guest.state == "started" else {}
            services[name] = {"node": guest.node, "state": guest.state, "uid": str(guest.attempts), **running}
        status = {
            "master_node": self.master,
            "timestamp": _NOW - self.master_age,
            "service_status": services,
            "node_status": {name: "maintenance" if name in self.in_maintenance else "online" for name in NAMES},
            "node_request": {name: {"maintenance": 1} for name in self.requested},
        }
        if self.is_disarmed:
            status["disarm"] = {"state": "disarmed", "mode": "freeze"}
        return json.dumps(status)

    def _node_sections(self, node: str) -> dict[str, str]:
        lines = [f"Now={_NOW}", f"Name={node}"]
        lines.append(f"lrmActiveState={'inactive' if node in self.stopped_lrms else 'active'}")
        if self.has_maintenance_command:
            lines.append("node_maintenance=yes")
        if node == self.master:
            lines.append("Watchdog=active")
        mode = "maintenance" if node in self.in_maintenance else "active"
        return {
            "pmxcfs": _PMXCFS,
            "proxmox-ha": "\n".join(lines),
            "ha-resources": str(len(self.guests)),
            "ha-manager": self._manager_status(),
            "ha-node": json.dumps({"mode": mode, "state": mode, "timestamp": _NOW}),
        }

    def _lists(self, node: str) -> dict[str, str]:
        running = [name.split(":") for name in self.running_on(node)]
        return {
            "qm": "\n".join(f"{number:>10} db running 2048 32.00 4711" for kind, number in running if kind == "vm"),
            "pct": "\n".join(f"{number:<10} running      web" for kind, number in running if kind == "ct"),
        }


def _framed(request: Request, sections: dict[str, str], failed: set[str] | None = None) -> Reply:
    mark = mark_of(request.stdin)
    text = ""
    for name, output in sections.items():
        text += f"{mark} begin {name}\n{output}\n\n{mark} end {name} {int(name in (failed or ()))}\n"
    return Reply(text.encode())
