"""No console action runs a plan that went out of date while its dialog was open."""

import asyncio
from dataclasses import dataclass, field, replace
from functools import partial

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, RollOut, Severity
from corotui.console import changes
from corotui.console.background import BackgroundTasks
from corotui.console.gate import plan_and_confirm
from corotui.diagnosis.doctor.checks.shared.remedies import reload_remedy
from corotui.engine.requests import KeyRotationRequest, ServiceRequest
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import gatherer
from tests.support.open_workflow import applied, opened
from tests.support.rollout.fixtures import Machines, at, conf, directory, formed, machines
from tests.support.rollout.plan_builder import RELOADED, ROLLED, STOPPED, addressed_facts
from tests.support.rollout.voting_ring import KilledError, commands, kill, running

pytestmark = pytest.mark.slow

__all__ = ["conf", "directory", "formed", "machines", "running"]


@dataclass
class Operator:
    """Take the place of the screen: collects dialogs and messages."""

    workflow: Workflow
    dialogs: list = field(default_factory=list)
    messages: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.background = BackgroundTasks(self.show_message, self.workflow.directory.state_dir / "console.log")

    def confirm(self, title, on_confirm, *, is_dangerous, **_) -> None:
        self.dialogs.append((is_dangerous, on_confirm))

    def show_message(self, text: str) -> None:
        self.messages.append(text)

    async def agree(self) -> None:
        self.dialogs[-1][1]()
        await self.background.join()


async def rollout(console: Operator, _: Machines) -> None:
    console.workflow.directory.write_conf(RELOADED)
    await plan_and_confirm(console, partial(changes.plan_rollout, console, "Roll out"))


async def restore(console: Operator, _: Machines) -> None:
    console.workflow.directory.write_conf(ROLLED)
    await applied(console.workflow)
    await plan_and_confirm(console, partial(changes.plan_restore, console))


async def remove_member(console: Operator, _: Machines) -> None:
    console.workflow.members.propose_removal("node3")
    await plan_and_confirm(console, partial(changes.plan_rollout, console, "Roll out"))


async def request(what, console: Operator, _: Machines) -> None:
    await plan_and_confirm(console, partial(changes.plan_request, console, what))


async def fix(remedy: Remedy, console: Operator, _: Machines) -> None:
    async def check_again() -> list[Finding]:
        return [Finding(Severity.ERROR, "fault", "x", remedies=(remedy,), basis=SEEN)]

    async def on_fixed(_: object) -> None:
        return None

    console.workflow.directory.write_conf(RELOADED)
    await changes.fix(console, await check_again(), check_again=check_again, on_fixed=on_fixed)


async def recover(console: Operator, nodes: Machines) -> None:
    with pytest.raises((KilledError, BaseExceptionGroup)):
        await nodes.apply(ROLLED, at(kill, "start", state="done", node="node1"))
    await changes.recover(console)


ACTIONS = {
    "rollout": rollout,
    "restore": restore,
    "remove member": remove_member,
    "restart": partial(request, ServiceRequest("restart")),
    "stop": partial(request, ServiceRequest("stop", ("node3",))),
    "rotate key": partial(request, KeyRotationRequest()),
    "fix by restart": partial(fix, Remedy("restart", "node2", starts_corosync=True)),
    "fix by command": partial(fix, Remedy("unmask", "node2", ("systemctl unmask corosync",), starts_corosync=True)),
    "fix by reload": partial(fix, replace(reload_remedy("reload", "node1"), verify="")),
    "fix by rollout": partial(fix, Remedy("roll out", action=RollOut())),
    "recover": recover,
}


def edit_directory(nodes: Machines) -> None:
    nodes.directory.write_conf(STOPPED)


def edit_node(nodes: Machines) -> None:
    (nodes["node2"].etc / "corosync.conf").write_bytes(nodes["node2"].conf + b"# edited on the node\n")


@pytest.fixture
def console(running: Machines) -> Operator:
    return Operator(opened(running.directory, running, gather_facts=gatherer(addressed_facts)))


@pytest.mark.parametrize("disturb", [edit_directory, edit_node])
@pytest.mark.parametrize("action", ACTIONS.values(), ids=ACTIONS)
async def test_confirmed_plan_is_not_run_if_the_cluster_changed_while_the_dialog_was_open(
    console: Operator, running: Machines, action, disturb
) -> None:
    await action(console, running)
    assert len(console.dialogs) == 1
    disturb(running)
    running.clear_logs()
    before = (running.files(), running.directory.read_conf(), running.directory.cluster_toml.read_bytes())
    await console.agree()
    assert (running.files(), running.directory.read_conf(), running.directory.cluster_toml.read_bytes()) == before
    assert not any(machine.log for machine in running.values())
    is_refused_now = (action, disturb) in ((remove_member, edit_directory), (ACTIONS["rotate key"], edit_node))
    assert (len(console.dialogs), len(console.messages)) == ((1, 1) if is_refused_now else (2, 0))


async def test_confirmed_plan_waits_for_a_query_that_is_running(console: Operator, running: Machines) -> None:
    async def query() -> None:
        async with console.workflow.busy("diagnosing the cluster"):
            await asyncio.sleep(0.1)

    await rollout(console, running)
    console.background.start(query)
    await console.agree()
    assert (console.messages, [machine.conf for machine in running.values()]) == ([], [RELOADED] * 3)


async def test_outdated_plan_is_replaced_and_runs_after_a_second_confirmation(
    console: Operator, running: Machines
) -> None:
    await rollout(console, running)
    edit_directory(running)
    await console.agree()
    assert [is_dangerous for is_dangerous, _ in console.dialogs] == [False, True]  # the new plan interrupts quorum
    await console.agree()
    assert [commands(machine) for machine in running.values()] == [["restart corosync"]] * 3


async def test_fix_that_reloads_is_planned_from_a_new_diagnosis(console: Operator) -> None:
    async def check_again() -> list[Finding]:
        return [Finding(Severity.WARNING, "conf-differs", "x", node="node2", basis=SEEN)]

    async def on_fixed(_: object) -> None:
        return None

    shown = Finding(Severity.ERROR, "votes-differ", "x", remedies=(reload_remedy("reload", "node1"),), basis=SEEN)
    await changes.fix(console, [shown], check_again=check_again, on_fixed=on_fixed)
    assert console.dialogs == []
