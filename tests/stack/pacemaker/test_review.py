"""The review of a CIB, with the real scheduler."""

import pytest

from corotui.diagnosis.review.model import Caveat, FailureOutcome, Fate, FencingMethod, Review
from tests.support.cibs import (
    GUEST,
    IN_GUEST,
    NODES,
    POWER,
    REMOTE,
    Tools,
    Values,
    bundle,
    cib,
    clone,
    device,
    edited,
    element,
    prefer,
    primitive,
    promotable,
    scores,
)

pytestmark = pytest.mark.root

DB = primitive("db")
DELAYED = device("power", parameters={"pcmk_delay_max": "10s"})


def codes(review: Review) -> set[tuple[str, str | None]]:
    return {(finding.code, finding.node) for finding in review.findings}


def loss_of(review: Review, node: str) -> FailureOutcome:
    (outcome,) = [outcome for outcome in review.outcomes if outcome.failure.subject == node]
    return outcome


def fates(review: Review, node: str) -> dict[str, tuple[Fate, Caveat | None]]:
    return {service.service: (service.fate, service.caveat) for service in loss_of(review, node).services}


def topology(*devices: str, **target: str) -> str:
    levels = (element("fencing-level", index=index, devices=name, **target) for index, name in enumerate(devices, 1))
    return f"<fencing-topology>{''.join(levels)}</fencing-topology>"


async def test_resource_in_a_guest_restarts_if_the_host_fails(tools: Tools) -> None:
    review = await tools.review(tools.started(cib(GUEST, IN_GUEST), 2))
    assert fates(review, "node2") == {"vm": (Fate.MOVES, None), "db": (Fate.RESTARTS, None)}
    assert fates(review, "node3") == {}
    assert codes(review) == set()


async def test_lost_replica_of_a_bundle_is_not_an_outage(tools: Tools) -> None:
    review = await tools.review(tools.started(cib(bundle("store", DB, replicas=3)), 2))
    assert [(outcome.failure.subject, outcome.services) for outcome in review.outcomes] == [(n, ()) for n in NODES]
    assert codes(review) == set()


async def test_instances_of_a_unique_clone_move(tools: Tools) -> None:
    workers = clone("workers", primitive("worker"), globally_unique="true", clone_max=4, clone_node_max=4)
    review = await tools.review(tools.started(cib(workers, nodes=2)))
    assert fates(review, "node1") == {"worker": (Fate.MOVES, None)}


@pytest.mark.parametrize(
    ("agent", "parameters", "standby", "fate", "caveat"),
    [
        ("ocf:suse:SAPHana", {}, {"master-db": 100}, Fate.PROMOTED, Caveat.REGISTRATION),
        ("ocf:suse:SAPHana", {}, {"master-db": "-INFINITY"}, Fate.NO_PRIMARY, None),
        (
            "ocf:heartbeat:pgsql",
            {"rep_mode": "async"},
            {"master-db": "-INFINITY", "db-data-status": "STREAMING|ASYNC"},
            Fate.PROMOTED,
            Caveat.ELECTION,
        ),
        (
            "ocf:heartbeat:pgsql",
            {"rep_mode": "async"},
            {"master-db": "-INFINITY", "db-data-status": "DISCONNECT"},
            Fate.NO_PRIMARY,
            Caveat.NO_CURRENT_DATA,
        ),
        ("ocf:linbit:drbd", {}, {"master-db": 10}, Fate.NO_PRIMARY, Caveat.NO_CURRENT_DATA),
        ("ocf:linbit:drbd", {}, {"master-db": 1000}, Fate.PROMOTED, None),
        ("ocf:acme:store", {}, {"master-db": 10}, Fate.PROMOTED, Caveat.AGENT),
    ],
    ids=["hana", "hana-behind", "pgsql", "pgsql-disconnected", "drbd-resync", "drbd", "unknown"],
)
async def test_loss_of_the_primary_depends_on_the_agent(
    tools: Tools, agent: str, parameters: Values, standby: Values, fate: Fate, caveat: Caveat | None
) -> None:
    attributes = {"node1": {"master-db": 10000}, "node2": standby}
    text = cib(promotable(agent, parameters), nodes=2, devices=DELAYED, attributes=attributes)
    review = await tools.review(tools.started(text))
    assert fates(review, "node1") == {"db": (fate, caveat)}
    expected = {("hana-hook-missing", None)} if "SAPHana" in agent else set()
    if fate is Fate.NO_PRIMARY:
        expected.add(("failure-stops-service", "node1"))
    assert codes(review) == expected


async def test_downtime_includes_the_recorded_promotion(tools: Tools) -> None:
    text = tools.started(cib(promotable(), nodes=2, attributes=scores(10, 5)))
    review = await tools.review(edited(text, ".//lrm_rsc_op[@operation='promote']", exec_time=95_000))
    outcome = loss_of(review, "node1")
    assert outcome.recovery_seconds == outcome.fencing[0].latest + 95


@pytest.mark.parametrize(
    ("devices", "sections", "unfenceable"),
    [
        (clone("powers", POWER, target_role="Stopped"), "", NODES),
        (POWER + device("old", target_role="Stopped"), topology("old", target_pattern="^[[:alpha:]]+[23]$"), NODES[1:]),
        (device("dump", "fence_kdump"), "", NODES),
    ],
    ids=["disabled-clone", "posix-pattern", "only-kdump"],
)
async def test_node_without_a_usable_device_is_unfenceable(
    tools: Tools, devices: str, sections: str, unfenceable: tuple[str, ...]
) -> None:
    text = tools.started(cib(DB, prefer("db", "node2"), devices=devices, sections=sections))
    review = await tools.review(text)
    assert codes(review) == {("node-unfenceable", node) for node in unfenceable}
    assert fates(review, "node2") == {"db": (Fate.DOWN, None)}
    assert {finding.code for finding in await tools.diagnose(text)} & {"node-unfenceable", "fence-device-down"}


async def test_remote_node_needs_a_fence_device(tools: Tools) -> None:
    power = device("power", parameters={"pcmk_host_list": " ".join(NODES)})
    text = tools.started(cib(primitive("edge", REMOTE) + DB, prefer("db", "edge"), devices=power), 2)
    assert codes(await tools.review(text)) == {("node-unfenceable", "edge")}
    assert [finding.code for finding in await tools.diagnose(text)] == ["node-unfenceable"]


@pytest.mark.parametrize(
    ("delay", "options", "priority", "lead"),
    [
        ("5s", {}, 0, 0),
        ("node1:5s;node2:0s", {}, 0, 5),
        ("0s", {"priority-fencing-delay": "25s"}, 0, 0),
        ("0s", {"priority-fencing-delay": "25s"}, 1, 25),
    ],
    ids=["equal-delays", "different-delays", "no-priority", "priority"],
)
async def test_two_nodes_race_unless_a_delay_favors_one(
    tools: Tools, delay: str, options: Values, priority: int, lead: int
) -> None:
    power = device("power", parameters={"pcmk_delay_base": delay})
    text = cib(primitive("db", priority=priority), prefer("db", "node1"), nodes=2, devices=power, options=options)
    review = await tools.review(tools.started(text))
    assert loss_of(review, "node1").fencing[0].earliest - loss_of(review, "node2").fencing[0].earliest == lead
    assert codes(review) == (set() if lead else {("fence-race", None)})


async def test_kdump_level_waits_for_the_timeout_of_its_agent(tools: Tools) -> None:
    devices = POWER + device("dump", "fence_kdump", {"timeout": 20, "pcmk_host_list": "node1"})
    levels = topology("dump", "power", target="node1")
    text = cib(DB, nodes=2, devices=devices, sections=levels, options={"stonith-timeout": 600})
    review = await tools.review(tools.started(text))
    (with_kdump,) = loss_of(review, "node1").fencing
    assert (with_kdump.method, with_kdump.devices) == (FencingMethod.DEVICE, ("power",))
    assert with_kdump.earliest - loss_of(review, "node2").fencing[0].earliest == 2 * 20
