"""A workflow that does nothing on any node: it shows given states and records its calls."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

from corotui.cluster.events import Connection, Event
from corotui.cluster.finding import Finding
from corotui.cluster.model import Install, Node
from corotui.directory import Directory
from corotui.errors import CorotuiError, RefusedError
from corotui.facts.model import IpNetwork
from corotui.ring.model import LoggedLine
from corotui.rollout.execute.transaction import ForgetPreview
from corotui.rollout.model import Consent, KeyChoice, Plan
from corotui.rollout.qdevice.plan import Algorithm, QdevicePlan, QdeviceStep
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.edit import Edit
from corotui.workflow.rollout import LifecycleRequest
from corotui.workflow.state import MemberEdit, NodeStatus, Step, WorkflowState
from corotui.workflow.workflow import Workflow
from tests.support.console_states import CONF


class FakeWorkflow(Workflow):
    """`calls` holds what was called, in order; `refuse` is raised by the next call that may refuse."""

    def __init__(self, state: WorkflowState) -> None:
        super().__init__(Directory(Path(state.directory)), prompter=NonInteractive())
        self._state = state
        self.calls: list[tuple[object, ...]] = []
        self.refuse: CorotuiError | None = None
        self.fix_error: CorotuiError | None = None
        """Why `fix` fails. It is shown in the state and raised, like any failure of work on nodes."""
        self.begun_with: Collection[bytes | None] = ()
        """What the file held when the text was begun that was saved last."""
        self.gate: asyncio.Event | None = None
        self.log: tuple[LoggedLine, ...] = ()
        self.service_plan = Plan("db", CONF, "", ())

    # It is each of its groups of operations.
    edit = nodes = members = rollout = qdevice = ring = doctor = fixes = recovery = property(lambda self: self)

    def show(self, state: WorkflowState) -> None:
        """Takes a new state and tells the listeners, as an operation would."""
        self._state = state
        for on_state, _ in list(self._subscribers):
            on_state(state)

    def tell(self, event: Event) -> None:
        """Reports an event, as an operation would."""
        for _, on_event in list(self._subscribers):
            on_event(event)

    def _call(self, *what: object) -> None:
        self.calls.append(what)
        if self.refuse is not None:
            refuse, self.refuse = self.refuse, None
            raise refuse

    @asynccontextmanager
    async def busy(self, text: str) -> AsyncIterator[None]:
        self.update(busy=text)
        yield
        self.update(busy="")

    async def _work(self, *what: object) -> None:
        self._call(*what)
        if self.gate is not None:
            await self.gate.wait()

    def load(self, *, judge: bool = True) -> None:
        self._call("load")

    def judge(self) -> None:
        """Nothing changes: the state is what the test says."""

    def go_to(self, step: Step) -> None:
        self._call("go_to", step)
        self.update(step=step)

    def add_node(self, node: Node) -> None:
        self._call("add_node", node)
        cluster = self.state.cluster
        if any(other.name == node.name for other in cluster.nodes):
            raise RefusedError(f"there is a node {node.name} already")
        self.show(
            replace(
                self.state,
                cluster=replace(cluster, nodes=(*cluster.nodes, node)),
                nodes=(*self.state.nodes, NodeStatus(node.name)),
            )
        )

    def remove_node(self, name: str) -> None:
        self._call("remove_node", name)
        cluster = self.state.cluster
        self.show(
            replace(
                self.state,
                cluster=replace(cluster, nodes=tuple(n for n in cluster.nodes if n.name != name)),
                nodes=tuple(n for n in self.state.nodes if n.name != name),
            )
        )

    def replace_node(self, name: str, node: Node) -> None:
        self._call("replace_node", name, node)
        cluster = self.state.cluster
        nodes = tuple(node if other.name == name else other for other in cluster.nodes)
        statuses = tuple(NodeStatus(node.name) if other.name == name else other for other in self.state.nodes)
        self.update(cluster=replace(cluster, nodes=nodes), nodes=statuses)

    def go_without(self, names: Sequence[str]) -> None:
        self._call("go_without", tuple(names))
        self.update(without=tuple(names))

    def propose_removal(self, name: str, *, dead: bool = False) -> None:
        self._call("propose_removal", name, dead)
        self.update(member_edit=MemberEdit(f"Removal of {name}", b"", CONF, (b"", CONF)))

    def propose_rename(self, name: str, new_name: str) -> None:
        self._call("propose_rename", name, new_name)

    async def propose_addition(self, node: Node, addresses: Sequence[str] = ()) -> None:
        await self._work("propose_addition", node.name)
        self.update(member_edit=MemberEdit(f"Addition of {node.name}", b"", CONF, (b"", CONF)))

    def drop_proposal(self) -> None:
        self._call("drop_proposal")
        self.update(member_edit=None)

    def set_install(self, install: Install) -> None:
        self._call("set_install", install)
        self.update(cluster=replace(self.state.cluster, install=install))

    def choose_links(self, networks: Sequence[IpNetwork]) -> None:
        self._call("choose_links", tuple(networks))
        self.update(chosen_links=tuple(networks))

    def choose_key(self, choice: KeyChoice) -> None:
        self._call("choose_key", choice)
        self.update(key_choice=choice)

    def propose_conf(self, *, anew: bool = False) -> bytes:
        self._call("propose_conf")
        self.update(proposed_conf=CONF)
        return CONF

    def save_conf(self, data: bytes, begun_with: Collection[bytes | None] = ()) -> None:
        self.begun_with = begun_with
        self._call("save_conf", data)
        self.update(conf=data, proposed_conf=None)

    ready_conf = Edit.ready_conf

    def undo_conf(self) -> bool:
        self._call("undo_conf")
        was_proposed = self.state.conf is not None and self.state.proposed_conf is not None
        self.update(proposed_conf=None if was_proposed else self.state.proposed_conf)
        return was_proposed

    async def discover(self, names: Sequence[str] | None = None, *, again: bool = False) -> None:
        await self._work("discover")
        nodes = tuple(replace(node, connection=Connection.CONNECTED) for node in self.state.nodes)
        self.update(nodes=nodes)

    async def pull(self, source: str = "") -> None:
        await self._work("pull", source)

    async def probe(self) -> None:
        await self._work("probe")

    async def fix(self, findings: Sequence[Finding]) -> None:
        await self._work("fix", tuple(finding.code for finding in findings))
        if self.fix_error is not None:
            self.update(error=str(self.fix_error))
            raise self.fix_error

    async def install(self) -> None:
        await self._work("install")

    def _device_plan(self, action: str, host: str) -> QdevicePlan:
        names = tuple(node.name for node in self.state.nodes)
        steps = (
            QdeviceStep("service", "node1, node2", "It starts.", "systemctl start corosync-qdevice", "none", "no"),
        )
        return QdevicePlan(action, "db", host, names, CONF, "lms", "odd", ("Now: 3 of 3 votes, 2 needed.",), steps)

    async def add(self, host: Node, algorithm: Algorithm | None = None) -> None:
        await self._work("add_device", host.host)

    async def remove(self) -> None:
        await self._work("remove_device")

    async def plan(self, *host: Node | None) -> QdevicePlan | None:
        """That of a rollout, or with a host that of the quorum device."""
        await self._work("plan_device" if host else "plan")
        if not host:
            return None
        return self._device_plan("add", host[0].host) if host[0] else self._device_plan("remove", "10.77.0.9")

    async def apply(self, consents: frozenset[Consent] = frozenset(), *, is_last: bool = False) -> None:
        await self._work("apply", consents)

    async def recover(self, *, undo: bool = False) -> None:
        await self._work("recover", undo)

    async def preview_forget(self) -> ForgetPreview | None:
        await self._work("preview_forget")
        return ForgetPreview("A rollout to 3 nodes", (("node1", "corosync.conf is the new one"),))

    async def forget(self, why: str = "") -> None:
        await self._work("forget", why)

    def generation(self, number: int | None) -> tuple[int, bytes]:
        return number or 1, CONF

    def update(self, **changes: object) -> None:
        self.show(replace(self.state, **changes))

    async def plan_conf(self, conf: bytes) -> Plan | None:
        return self.state.plan

    async def restore(self, generation: int | None, consents: frozenset[Consent] = frozenset()) -> None:
        await self._work("restore", generation)

    async def follow(self) -> None:
        await self._work("follow")

    async def watch(self) -> None:
        await self._work("watch")
        await asyncio.Event().wait()

    async def logged_lines(self) -> AsyncGenerator[LoggedLine, None]:
        for line in self.log:
            yield line
        await asyncio.Event().wait()

    async def diagnose(self, at: float | None = None) -> None:
        await self._work("diagnose")

    async def verify_fix(self, fixed: Sequence[Finding]) -> None:
        await self._work("verify_fix")
        self.update(doctor=tuple(set(self.state.doctor or ()) - set(fixed)))

    def stop(self) -> None:
        self._call("stop")
        if self.gate is not None:
            self.gate.set()

    async def close(self) -> None:
        self._call("close")

    async def plan_service_change(self, request: LifecycleRequest) -> Plan | None:
        await self._work("plan_service_change", request)
        plan = self.service_plan
        return replace(plan, kept_resources=()) if plan and self.state.moves_resources else plan

    async def change_services(self, plan: Plan, consents: frozenset[Consent] = frozenset()) -> None:
        await self._work("change_services", plan, consents)
