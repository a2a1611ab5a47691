"""A join, a fix, a start and a recovery on Proxmox VE run only after /etc/pve has been saved on each side."""

from dataclasses import dataclass, field, replace
from functools import partial
from unittest.mock import AsyncMock

import pytest

from corotui.changes.config.proxmox.database import SAVE_DATABASE
from corotui.changes.fix.remedies import FixFailedError
from corotui.cluster.basis import SEEN
from corotui.cluster.destination import NodeEntry
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.model import Node
from corotui.engine.approve.approval import all_overrides, approve, refusals_of
from corotui.engine.nodes import snapshot
from corotui.engine.requests import ServiceRequest
from corotui.engine.status import RolloutStatus
from corotui.errors import CorotuiError, WorkError
from corotui.resets.proxmox import ProxmoxHa
from corotui.ssh.file_scripts import sha256_of
from corotui.stack.facts.gather import PROXMOX
from corotui.stack.facts.model import NodeFacts
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.workflow.changes import fixes
from corotui.workflow.pull import Pull
from corotui.workflow.workflow import Workflow
from tests.support.fake_dependencies import gatherer
from tests.support.fake_shell import Handler, Reply, Request
from tests.support.open_workflow import opened
from tests.support.rollout.fixtures import Machines, conf, formed
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, addressed_facts
from tests.support.rollout.voting_ring import KilledError, running

pytestmark = pytest.mark.slow

__all__ = ["conf", "formed", "running"]

MEMBER = Pmxcfs(PmxcfsState.OK, conf_sha256=sha256_of(CONF), conf_version=1, writes=100, guests={"110": "node1"})
OUTSIDE = replace(MEMBER, state=PmxcfsState.READ_ONLY, writes=90)
DIVERGED = replace(OUTSIDE, writes=150, guests={})
STANDALONE = Pmxcfs(PmxcfsState.STANDALONE, writes=5, guests={})
FIREWALL = Finding(
    Severity.ERROR, "host-firewall", "x", "node3", remedies=(Remedy("open", "node3", ("nft flush",)),), basis=SEEN
)
# The commands that are answered instead of run, by a part of their text.
STEPS = {
    SAVE_DATABASE: "save",
    "nft flush": "firewall",
    "authorized_keys": "trust",
    "known_hosts": "host key",
    "pvecm add": "pvecm",
    "chmod 0400": "chmod",
    "corosync-cfgtool -R": "reload",
}
SAVED = [("node1", "save"), ("node4", "save")]
JOIN = [*SAVED, ("node1", "trust"), *(("node4", step) for step in ("host key", "pvecm", "chmod", "reload"))]


@dataclass
class Proxmox:
    machines: Machines
    pmxcfs: dict[str, Pmxcfs]
    failing: tuple[str, str] | None = None
    started: list[tuple[str, str]] = field(default_factory=list)

    def facts(self, name: str) -> NodeFacts:
        return replace(addressed_facts(name), hostname=name, managers=(PROXMOX,), pmxcfs=self.pmxcfs[name])

    def answer(self, handler: Handler, request: Request):
        if request.command.endswith(".pub"):
            return Reply(b"ssh-rsa " + b"A" * 40)
        for text, step in STEPS.items():
            if text in request.command:
                self.started.append((request.node, step))
                return Reply(exit_code=int(self.started[-1] == self.failing))
        return handler(request)

    async def workflow(self) -> Workflow:
        workflow = opened(self.machines.directory, self.machines, gather_facts=gatherer(self.facts))
        await workflow.connect_all()
        return workflow


@pytest.fixture
def proxmox(running: Machines, tmp_path, monkeypatch: pytest.MonkeyPatch) -> Proxmox:
    running["node4"] = Machine("node4", tmp_path / "node4")
    made = Proxmox(running, {"node1": MEMBER, "node2": MEMBER, "node3": MEMBER, "node4": STANDALONE})
    parse = snapshot.parse_snapshot

    def with_pmxcfs(name: str, sections):
        node = parse(name, sections)
        return replace(node, stack=replace(node.stack, proxmox=ProxmoxHa(pmxcfs=made.pmxcfs[name])))

    monkeypatch.setattr(snapshot, "parse_snapshot", with_pmxcfs)
    for machine in running.values():
        machine.handler = partial(made.answer, machine.handler)
    return made


async def join(proxmox: Proxmox):
    workflow = await proxmox.workflow()
    await workflow.members.propose_additions([NodeEntry(Node("node4", "10.0.0.4"), is_named=True)])
    assert workflow.proxmox_join.is_needed
    return await workflow.proxmox_join.execute(approve(await workflow.proxmox_join.plan(), prompted=False))


async def test_join_saves_both_sides_first_and_imports_the_result(
    proxmox: Proxmox, monkeypatch: pytest.MonkeyPatch
) -> None:
    imported = []
    monkeypatch.setattr(Pull, "plan", AsyncMock(return_value="the new file"))
    monkeypatch.setattr(Pull, "execute", lambda _, plan: imported.append(plan))
    proxmox.pmxcfs["node1"] = replace(MEMBER, writes=None)
    assert (await join(proxmox)).status is RolloutStatus.DONE
    assert sorted(proxmox.started[:2]) == [("node2", "save"), ("node4", "save")]
    assert proxmox.started[2:] == [("node2", "trust"), *JOIN[3:]]
    assert imported == ["the new file"]


@pytest.mark.parametrize("failing", JOIN[:5], ids=" ".join)
async def test_join_ends_at_its_first_failed_step(proxmox: Proxmox, failing: tuple[str, str]) -> None:
    proxmox.failing = failing
    with pytest.raises(FixFailedError) as raised:
        await join(proxmox)
    assert set(proxmox.started) == {*SAVED, *JOIN[: JOIN.index(failing) + 1]}
    saved = [(result.node, "save") for result in raised.value.results if result.ok and result.remedy.is_backup]
    assert saved == [step for step in SAVED if step != failing]
    assert ("corotui doctor" in raised.value.next_step) is (failing in JOIN[3:])


async def test_join_does_not_begin_if_a_fix_has_left_its_error(
    proxmox: Proxmox, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fixes, "fixable_errors", lambda _: (FIREWALL,))
    with pytest.raises(WorkError):
        await join(proxmox)
    assert set(proxmox.started) == {*JOIN[:3], ("node3", "firewall")}


@pytest.mark.parametrize("is_setup", [False, True], ids=["doctor", "apply"])
@pytest.mark.parametrize(
    ("third", "is_refused"), [(OUTSIDE, False), (DIVERGED, True), (replace(OUTSIDE, writes=None), True)]
)
async def test_fix_that_merges_the_sides_runs_only_after_both_are_saved(
    proxmox: Proxmox, monkeypatch: pytest.MonkeyPatch, third: Pmxcfs, *, is_refused: bool, is_setup: bool
) -> None:
    monkeypatch.setattr(fixes, "fixable_errors", lambda _: (FIREWALL,))
    proxmox.pmxcfs["node3"] = third
    proxmox.failing = ("node1", "save")
    workflow = await proxmox.workflow()
    plan = await (workflow.fixes.plan_setup() if is_setup else workflow.fixes.plan([FIREWALL]))
    assert ("pmxcfs-diverged" in all_overrides(plan).findings) is is_refused
    with pytest.raises(CorotuiError):
        await workflow.fixes.execute(approve(replace(plan, rollout=None), all_overrides(plan), prompted=False))
    assert sorted(proxmox.started) == [("node1", "save"), ("node3", "save")]


async def test_fix_in_a_cluster_with_one_etc_pve_needs_no_sqlite(proxmox: Proxmox) -> None:
    proxmox.pmxcfs = dict.fromkeys(proxmox.pmxcfs, replace(MEMBER, writes=None))
    workflow = await proxmox.workflow()
    await workflow.fixes.execute(approve(await workflow.fixes.plan([FIREWALL])))
    assert proxmox.started == [("node3", "firewall")]


async def planned_start(proxmox: Proxmox):
    await proxmox.machines["node3"].run("systemctl stop corosync")
    proxmox.pmxcfs["node3"] = OUTSIDE
    workflow = await proxmox.workflow()
    return workflow, approve(await workflow.rollout.plan_request(ServiceRequest("start", ("node3",))), prompted=False)


@pytest.mark.parametrize("node", ["node1", "node3"])
async def test_start_ends_at_a_failed_backup(proxmox: Proxmox, node: str) -> None:
    workflow, approved = await planned_start(proxmox)
    proxmox.failing = (node, "save")
    with pytest.raises(WorkError) as raised:
        await workflow.rollout.execute(approved)
    assert raised.value.node == node
    assert not proxmox.machines["node3"].running


async def test_recovery_compares_and_saves_the_databases_again(
    proxmox: Proxmox, monkeypatch: pytest.MonkeyPatch
) -> None:
    workflow, approved = await planned_start(proxmox)
    with monkeypatch.context() as patch:
        patch.setattr("corotui.changes.config.execute.transaction.start_daemons", AsyncMock(side_effect=KilledError))
        with pytest.raises(KilledError):
            await workflow.rollout.execute(approved)
    proxmox.started.clear()
    proxmox.pmxcfs["node3"] = DIVERGED
    proxmox.failing = ("node1", "save")
    plan = await workflow.recovery.plan(undo=False)
    assert [refusal.code for refusal in refusals_of(plan) if not plan.inherited.covers(refusal)] == ["pmxcfs-diverged"]
    with pytest.raises(WorkError):
        await workflow.recovery.execute(approve(plan, all_overrides(plan), prompted=False))
    assert sorted(proxmox.started) == [("node1", "save"), ("node3", "save")]
    assert not proxmox.machines["node3"].running
    assert proxmox.machines.interrupted
