"""The checks that stop a reboot before it harms the cluster."""

from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from corotui.changes.reboot import patching, refusals
from corotui.changes.reboot.departure import StackDeparture
from corotui.changes.reboot.record import NodeProgress
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH
from corotui.engine.cycle.model import NodeCycle
from corotui.engine.cycle.returning import ReturningNode
from corotui.engine.cycle.run import SurpriseError
from corotui.engine.nodes import service
from corotui.engine.predict.impact import Impact
from corotui.errors import WorkError
from corotui.resets.consequences import Reset, ResetReason
from corotui.ssh.shell import Shell
from tests.support import stacks
from tests.support.rollout.reboot_runs import reboot_run

CYCLE = NodeCycle("node1", key_path=AUTHKEY_PATH)


def test_no_flag_allows_a_reset() -> None:
    (refusal,) = refusals.refuse_impact(Impact(resets=(Reset("node2", ResetReason.SBD_TWO_NODE, 5),)))
    assert (refusal.code, refusal.override) == ("reset", None)


@pytest.mark.parametrize(("machine", "has_returned"), [("node1", True), ("node2", False)])
async def test_new_boot_id_of_another_machine_is_not_a_return(machine: str, has_returned: bool) -> None:
    obstacle = await ReturningNode(reboot_run(CYCLE), CYCLE, machine).find_old_boot("old")
    assert (not obstacle) is has_returned


@pytest.mark.parametrize("changed", [AUTHKEY_PATH, CONF_PATH])
async def test_changed_file_keeps_the_hold_until_the_peers_have_it(
    changed: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = {CONF_PATH: "old", AUTHKEY_PATH: "old"}
    files = {"node1": before | {changed: "new"}, "node2": before}

    async def read_sums(shell: Shell, *paths: str) -> dict[str, str]:
        return {path: files[shell.node][path] for path in paths}

    monkeypatch.setattr(patching, "read_sums", read_sums)
    run = reboot_run(CYCLE, NodeProgress("node1", is_held=True, files=before))
    with pytest.raises(WorkError):
        await patching.Patching(run, CYCLE).finish()
    assert run.record.progress_of("node1").is_held
    files["node2"] = files["node1"]
    await patching.Patching(run, CYCLE).finish()
    assert not run.record.progress_of("node1").is_held


@pytest.mark.parametrize(("stopped", "quorum"), [((), 3), (("node3",), 1)], ids=["needs-its-vote", "peer-is-missing"])
async def test_node_is_not_stopped_while_the_cluster_needs_it(
    stopped: tuple[str, ...], quorum: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "change", AsyncMock())
    ring = stacks.ring_of(stacks.cluster(stopped=stopped))
    ring = replace(ring, nodes=tuple(replace(view, quorum=quorum) for view in ring.nodes))
    run = reboot_run(CYCLE)
    run.query_ring = AsyncMock(side_effect=[ring, stacks.ring_of(stacks.cluster())])
    departure = StackDeparture(run, CYCLE, ReturningNode(run, CYCLE))
    with pytest.raises(SurpriseError):
        await departure.leave()
    service.change.assert_not_called()
    await departure.leave()
    service.change.assert_called_once()
