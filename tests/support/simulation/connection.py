"""corotui's SSH connections to the simulated nodes."""

import asyncio
import shlex
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from functools import lru_cache
from typing import TYPE_CHECKING

from corotui.changes.config.execute import resources
from corotui.changes.reboot import job
from corotui.engine.nodes import service, started
from corotui.errors import NodeUnreachableError
from corotui.setup.network.probing.observe import start_command
from tests.support.fake_shell import FakeShell, FreeLock, NoProbe, Reply, Request, mark_of
from tests.support.simulation.node import COROSYNC, PACEMAKER, SimulatedNode
from tests.support.simulation.programs import Job, run_shell
from tests.support.simulation.queries import Queries, Sections

if TYPE_CHECKING:
    from tests.support.simulation.workstation import Workstation

_LATENCY = 0.15  # seconds in each direction, including the node's work
_KEEPALIVE = 14.0  # seconds until a silent connection counts as lost
_COMMAND_SECONDS = 10.0
_UNNAMED = {
    service._STOP_PACEMAKER.text: "stop-pacemaker",
    service._START_PACEMAKER.text: "start-pacemaker",
    resources._REMOVE_NODES.text: "remove-nodes",
    job._START.text: "start-command",
}
_DAEMON_SECTIONS = ("cib", "status", "pacemaker-status", "pacemaker-name", "cmap", "quorum", "quorumtool", "stats")
_OWN_KILL = b'kill() { /stubs/kill "$@"; }\n'


@lru_cache(1000)
def _split(command: str) -> list[str]:
    return shlex.split(command) if command.startswith("sh -") else command.split()


def words_of(command: str, stdin: bytes | None) -> list[str]:
    """Return the name and the arguments of a script, or the words of any other command line."""
    words = _split(command)
    if words[0] != "sh":
        return words
    text, arguments = (stdin.decode(), words[2:]) if words[1] == "-s" else (words[2], words[4:])
    return [_UNNAMED[text], *arguments] if text in _UNNAMED else arguments or ["script"]


def _framed(sections: Sections, mark: str) -> Reply:
    text = ""
    for name, section in sections.items():
        code, output = (0, section) if isinstance(section, str) else section
        text += f"{mark} begin {name}\n{output}\n{mark} end {name} {code}\n"
    return Reply(text.encode())


class _Lock(FreeLock):
    def __init__(self, shell: SimulatedShell, records: dict[str, str]) -> None:
        super().__init__(shell.node)
        self._records = records
        self._shell = shell

    async def write_line(self, line: str) -> None:
        await self._shell.raise_if_lost()
        request, argument, content = line.split(maxsplit=2)
        if request == "store":
            self._records[argument] = content
        else:
            self._shell.lock_token = argument
        self._answers.append(f"held {self._records.get('record', '')}" if request == "take" else "held")

    async def read_line(self) -> str:
        await self._shell.raise_if_lost()
        return await super().read_line()


class SimulatedShell(FakeShell):
    """One connection. It does not return after it was lost."""

    def __init__(self, workstation: Workstation, name: str, machine: SimulatedNode) -> None:
        super().__init__(self._handle, name)
        self.lock_token = ""
        self.is_closed = False
        self._workstation = workstation
        self._cluster = workstation.cluster
        self._machine = machine
        self._boots = machine.boots
        self._silent_since: float | None = None

    async def raise_if_lost(self) -> None:
        clock = self._cluster.clock
        if self._workstation.is_killed:
            raise asyncio.CancelledError
        if self._machine.boots != self._boots and not self.is_closed:
            self._silent_since = self._silent_since or clock.now
            await asyncio.sleep(self._silent_since + _KEEPALIVE - clock.now)
            self.is_closed = True
        self.is_closed |= self._workstation.is_cut_off(self._machine.name)
        if self.is_closed:
            raise NodeUnreachableError("the connection was lost", node=self.node, stage="run", changed="")

    @asynccontextmanager
    async def session(self, command: str, *, privileged: bool = False) -> AsyncIterator[_Lock | NoProbe]:
        await self.raise_if_lost()
        if command == start_command():
            yield NoProbe()
            return
        self._machine.locks += 1
        try:
            yield _Lock(self, self._machine.records)
        finally:
            self._machine.locks -= 1
            self.lock_token = ""

    async def _handle(self, request: Request) -> Reply:
        self.requests.clear()
        await asyncio.sleep(_LATENCY)
        await self.raise_if_lost()
        name, *arguments = words_of(request.command, request.stdin)
        query = getattr(Queries(self._cluster, self._machine, request.stdin), name.replace("-", "_"), None)
        if query is not None and self._workstation.breaks_query(self._machine.name, name):
            return self._timed_out(query(*arguments), request)
        if name == "change-state":  # no point, because the locks read the record again
            return self._answer(query(), request, fails=False)
        if name == "started":  # no point, because the start directly precedes it, and a query of the ring follows
            return Reply(exit_code=0 if COROSYNC in self._machine.units else started.NOT_RUNNING_CODE)
        if name == "stored-data":  # no point, because a query of Pacemaker directly follows it
            if self._machine.hides_data:
                return Reply(exit_code=1)
            return self._answer(query(*arguments), request, fails=False)
        if name == "logs" and b"own_attributes=" in request.stdin:  # no point, because simulated nodes keep no logs
            return Reply()
        if name == "replication":  # no point, because a query of Pacemaker directly precedes it
            fails = self._cluster.clock.now < self._workstation.replication_fails_until
            return Reply(exit_code=1) if fails else query(*arguments)
        self._workstation.pass_point(self._machine.name, name)
        await self.raise_if_lost()
        fails = self._workstation.request_fails(is_query=query is not None)
        if query is not None:
            reply = self._answer(query(*arguments), request, fails=fails)
            if name == "pacemaker" and not fails:
                self._workstation.record_sighting(self._machine.name)
        elif fails:
            reply = Reply(exit_code=1, stderr=b"Cannot allocate memory")
        else:
            reply = await self._execute(request, name, arguments)
        await asyncio.sleep(_LATENCY)
        await self.raise_if_lost()
        return reply

    @staticmethod
    def _answer(answer: Sections | Reply, request: Request, *, fails: bool) -> Reply:
        if isinstance(answer, Reply):
            return Reply(exit_code=124) if fails else answer
        if fails:  # the query of a stopped daemon has failed already, and cannot time out
            answer |= {name: (124, "") for name in _DAEMON_SECTIONS if isinstance(answer.get(name), str)}
        return _framed(answer, mark_of(request.stdin))

    @staticmethod
    def _timed_out(answer: Sections | Reply, request: Request) -> Reply:
        if isinstance(answer, Reply):
            return Reply(exit_code=124)
        return _framed(dict.fromkeys(answer, (124, "")), mark_of(request.stdin))

    async def _execute(self, request: Request, name: str, arguments: list[str]) -> Reply:
        machine = self._machine
        before = self._cluster.frozen()
        files = _contents(machine)
        reply = Reply()
        calls = self._daemon_calls(name, arguments)
        if request.path:
            machine.write(request.path, request.stdin, request.mode)
        elif name == "start-command":
            machine.command_ends_at = self._cluster.clock.now + _COMMAND_SECONDS
        elif name == "while-running" and COROSYNC not in machine.units:
            reply = Reply(exit_code=1, stderr=b"corosync is not running as root")
        elif calls is None:
            stdin = _OWN_KILL + request.stdin if request.command.startswith("sh -s") else request.stdin or b""
            command = arguments[0] if name == "while-running" else request.command
            result = run_shell(machine, command, stdin, self.lock_token)
            reply = Reply(result.stdout, result.code, result.stderr)
            calls = result.calls
        if not calls and files == _contents(machine):
            return reply
        text = "; ".join(" ".join(map(str, call))[:70] for call in calls or ()) or name
        self._cluster.log(f"corotui on {machine.name}: {text}")
        work = Job(self._cluster, machine, calls or (), request.stdin.decode() if "--xml-pipe" in arguments else "")
        self._workstation.record_change(text, before, machine.name, calls or ())
        self._workstation.pass_point(machine.name, f"after-{name}")
        while work.code is None:
            await self.raise_if_lost()
            await asyncio.sleep(0.5)
        return Reply(reply.stdout, work.code or reply.exit_code, reply.stderr)

    def _daemon_calls(self, name: str, arguments: list[str]) -> list[tuple] | None:
        """Return the calls of a script that waits for a daemon, which it could not do in the sandbox."""
        match name:
            case "stop-pacemaker":
                return [("stop", PACEMAKER)]
            case "start-pacemaker":
                return [("start", PACEMAKER), ("await-join", round(self._cluster.clock.now) + int(arguments[0]))]
            case "probe-resource":
                return [("crm_resource", "--refresh", "--resource", arguments[0], "--node", arguments[1])]
            case "remove-nodes":
                return [("crm_node", "--remove", node) for node in arguments[1::2]]
        return None


def _contents(machine: SimulatedNode) -> dict[str, bytes]:
    return {path: content for path, (_, content) in machine.files.items() if content is not None}


class SimulatedConnections:
    def __init__(self, workstation: Workstation, *_: object, **__: object) -> None:
        self._workstation = workstation
        self._shells: dict[str, SimulatedShell] = {}

    async def __aenter__(self) -> SimulatedConnections:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    async def shell(self, name: str) -> SimulatedShell:
        machine = self._workstation.cluster.nodes[name]
        if name not in self._shells or self._shells[name].is_closed:
            if not machine.is_on or self._workstation.is_cut_off(name):
                await asyncio.sleep(3.0)
                raise NodeUnreachableError("no route to the host", node=name, stage="connect")
            self._shells[name] = SimulatedShell(self._workstation, name, machine)
        return self._shells[name]

    def current_shell(self, name: str) -> SimulatedShell | NodeUnreachableError:
        shell = self._shells.get(name)
        if shell is None or shell.is_closed:
            return NodeUnreachableError("the SSH connection was lost", node=name, stage="run")
        return shell

    async def disconnect(self, name: str) -> None:
        if name in self._shells:
            self._shells[name].is_closed = True

    async def use_nodes(self, _: Iterable[object]) -> None:
        return

    async def close(self) -> None:
        self._shells.clear()
