"""The actions and states that corotui reads from the real scheduler."""

import pytest

from corotui.cluster.finding import Severity
from corotui.engine.approve.overrides import impact_refusals
from corotui.engine.predict.impact import Impact
from corotui.engine.predict.takeovers import agent_warnings, takeover_risks
from corotui.stack.pacemaker.cib_history import NodeAttribute
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.floating_address import FloatingAddress
from corotui.stack.pacemaker.scenario import Scenario, with_scenario
from corotui.stack.pacemaker.simulation import Simulation
from tests.support.cibs import (
    GUEST,
    IN_GUEST,
    PAF,
    PAF_CONSTRAINTS,
    REMOTE,
    Tools,
    cib,
    clone,
    device,
    edited,
    prefer,
    primitive,
    promotable,
    scores,
    with_result,
)

pytestmark = pytest.mark.root

STORAGE = device("storage", "fence_scsi", provides="unfencing")


def actions(simulation: Simulation) -> list[str]:
    """Return each action as "KIND RESOURCE NODE TARGET", without the empty parts."""
    parts = [(action.kind, action.resource, action.node, action.target) for action in simulation.actions]
    return [" ".join(filter(None, words)) for words in parts]


def flags(simulation: Simulation) -> set[str]:
    return {refusal.flag for refusal in impact_refusals(Impact(actions=simulation.actions))}


async def test_unfencing_of_a_joining_node_is_not_a_fencing(tools: Tools) -> None:
    unfenced = {node: {"#node-unfenced": 1} for node in ("node1", "node2")}
    text = tools.started(
        cib(primitive("db"), prefer("db", "node1"), devices=STORAGE, attributes=unfenced, offline="node3")
    )
    joined = await tools.simulate(text, starting=("node3",))
    assert actions(joined) == ["unfence node3"]
    assert (joined.fenced, flags(joined)) == ((), set())
    assert (await tools.simulate(joined.cib, failing=("node3",))).fenced == ("node3",)


async def test_start_of_a_created_resource_is_an_action(tools: Tools) -> None:
    simulation = await tools.simulate(tools.started(cib("")), adds_address=FloatingAddress("192.0.2.50"))
    (address,) = simulation.after.service_resources
    assert actions(simulation) == [f"start addr {address.nodes[0]}"]


async def test_node_is_unfenced_only_once_in_successive_stages(tools: Tools) -> None:
    text = cib(primitive("db"), prefer("db", "node1"), nodes=2, devices=STORAGE)
    first = await tools.simulate(text)
    assert sorted(actions(first)) == ["start db node1", "unfence node1", "unfence node2"]
    assert actions(await tools.simulate(first.cib, stopping=("node2",))) == []


async def test_failed_guest_is_fenced_and_its_resources_restart(tools: Tools) -> None:
    text = with_result(tools.started(cib(GUEST, IN_GUEST), 2), "vm", "node2", "monitor", 1)
    simulation = await tools.simulate(text)
    assert simulation.fenced == ("guest",)
    assert set(actions(simulation)) == {"fence guest", "restart vm node2", "restart guest node2", "restart db guest"}


async def test_resource_that_moves_and_returns_has_both_moves(tools: Tools) -> None:
    constraints = prefer("edge", "node2") + prefer("db", "edge") + prefer("db", "node1", 50)
    text = tools.started(cib(primitive("edge", REMOTE) + primitive("db"), constraints), 2)
    simulation = await tools.simulate(with_result(text, "edge", "node2", "monitor", 1))
    assert simulation.fenced == ("edge",)
    assert [action for action in actions(simulation) if " db " in action] == [
        "move db edge node1",
        "move db node1 edge",
    ]


async def test_each_instance_of_a_unique_clone_moves(tools: Tools) -> None:
    workers = clone("workers", primitive("worker"), globally_unique="true", clone_max=4, clone_node_max=4)
    simulation = await tools.simulate(tools.started(cib(workers, nodes=2)), stopping=("node1",))
    assert actions(simulation) == ["move worker node1 node2"] * 2


async def test_changed_reloadable_parameter_is_a_reload_without_flag(tools: Tools) -> None:
    text = tools.started(cib(primitive("web", parameters={"fake": "old"}), prefer("web", "node1")))
    digest_of_nothing = "f2317cad3d54cec5d7d7aa7d0bf35cf8"
    start = ".//lrm_resource[@id='web']/lrm_rsc_op[@operation='start']"
    text = edited(text, start, op_force_restart=" state ", op_restart_digest=digest_of_nothing)
    simulation = await tools.simulate(edited(text, ".//nvpair[@name='fake']", value="new"))
    assert (actions(simulation), flags(simulation)) == (["reload web node1"], set())


async def test_live_migration_needs_no_flag(tools: Tools) -> None:
    text = tools.started(cib(primitive("vm", allow_migrate="true"), prefer("vm", "node1"), nodes=2))
    simulation = await tools.simulate(text, stopping=("node1",))
    assert (actions(simulation), flags(simulation)) == (["migrate vm node1 node2"], set())


async def test_recovery_from_a_failed_migration_is_a_restart(tools: Tools) -> None:
    text = tools.started(cib(primitive("vm", allow_migrate="true"), prefer("vm", "node1"), nodes=2))
    text = with_result(text, "vm", "node1", "migrate_to", 1, migrate_source="node1", migrate_target="node2")
    text = with_result(text, "vm", "node1", "stop", 0, call=1001)
    simulation = await tools.simulate(edited(text, ".//rsc_location", node="node2"))
    assert [resource.nodes for resource in simulation.before.service_resources] == [("node2",)]
    assert (actions(simulation), flags(simulation)) == (["restart vm node2"], {"--allow-pacemaker"})


async def test_shutdown_lock_keeps_a_resource_for_its_node(tools: Tools) -> None:
    text = tools.started(cib(primitive("db"), prefer("db", "node1"), options={"shutdown-lock": "true"}))
    stopped = await tools.simulate(edited(text, ".//rsc_location", node="node2", score=0), stopping=("node1",))
    assert (actions(stopped), stopped.outages) == (["stop db node1"], ("db",))
    assert actions(await tools.simulate(stopped.cib)) == []
    assert actions(await tools.simulate(stopped.cib, starting=("node1",))) == ["start db node1"]


@pytest.mark.parametrize(
    ("automated", "one_takeover", "two_takeovers"), [("false", [Severity.WARNING], [Severity.ERROR]), ("true", [], [])]
)
async def test_hana_takeover_needs_registration_unless_it_is_automated(
    tools: Tools, automated: str, one_takeover: list[Severity], two_takeovers: list[Severity]
) -> None:
    hana = promotable("ocf:suse:SAPHana", {"AUTOMATED_REGISTER": automated})
    first = await tools.simulate(tools.started(cib(hana, nodes=2, attributes=scores(150, 100))), stopping=("node1",))
    assert "promote db node2" in actions(first)
    score = NodeAttribute("node1", "master-db", "100")
    second = await tools.simulate(first.cib, starting=("node1",), stopping=("node2",), gains_attributes=(score,))
    config = first.cib.config
    assert [risk.severity for risk in takeover_risks(config, [first])] == one_takeover
    assert [risk.severity for risk in takeover_risks(config, [first, second])] == two_takeovers
    assert not list(agent_warnings([first]))


async def test_takeover_by_an_unknown_agent_has_a_warning(tools: Tools) -> None:
    text = tools.started(cib(promotable("ocf:acme:store"), attributes=scores(10, 5, 1)))
    assert len(list(agent_warnings([await tools.simulate(text, stopping=("node1",))]))) == 1
    assert not list(agent_warnings([await tools.simulate(text, stopping=("node3",))]))


@pytest.mark.parametrize(("standby_score", "blocked"), [(-1000, {"node1": ("vip",)}), (1000, {})])
async def test_running_shutdown_is_blocked_after_a_demotion_unless_a_promotion_follows(
    tools: Tools, standby_score: int, blocked: dict[str, tuple[str, ...]]
) -> None:
    text = tools.started(cib(PAF, PAF_CONSTRAINTS, nodes=2, attributes=scores(1001, standby_score)), 2)
    demoted = CibCopy(with_result(text, "db", "node1", "demote", 0).encode())
    shutting_down = with_scenario(demoted, Scenario(stopping=("node1",)), 1e9)
    assert (await tools.simulate(shutting_down)).blocked_shutdowns == blocked


async def test_failed_stop_blocks_a_shutdown_but_an_unmanaged_resource_does_not(tools: Tools) -> None:
    blocks = '<operations><op id="stop" name="stop" interval="0" on-fail="block"/></operations>'
    resources = primitive("db", inner=blocks) + primitive("web", is_managed="true")
    text = tools.started(cib(resources, prefer("db", "node1") + prefer("web", "node1"), nodes=2))
    text = edited(text, ".//nvpair[@name='is-managed']", value="false")
    assert (await tools.simulate(text, stopping=("node1",))).blocked_shutdowns == {}
    failed = with_result(text, "db", "node1", "stop", 1)
    assert (await tools.simulate(failed, stopping=("node1",))).blocked_shutdowns == {"node1": ("db",)}
