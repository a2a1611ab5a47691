"""Resource states, findings and events for the CIBs in tests/support/recorders/resource_states.py."""

import json
import lzma
from collections.abc import Callable
from dataclasses import replace

import pytest

from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Finding, Severity
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.events.resources import ResourceTracker
from corotui.monitor.model import Ring, RingEvent
from corotui.monitor.pacemaker_checks.findings import PacemakerChecks
from corotui.ssh.remote_script import OutputSection
from corotui.stack.pacemaker.cib_xml import parse_cib
from corotui.stack.pacemaker.query import parse_pacemaker
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.status import Ban, Pacemaker, PacemakerStatus, QueryProblem, Ticket
from corotui.stack.pacemaker.status_inference import with_dependencies
from corotui.stack.pacemaker.status_xml import parse_status
from tests.support.cibs import monitored
from tests.support.recorders.resource_states import CIBS, DB, MAINTENANCE, NODES, RECORDINGS, cib

NOW = 1_800_000_000.0
OUTPUTS = {
    version: json.loads(lzma.decompress((RECORDINGS / f"states-{version}.json.xz").read_bytes()))
    for version in ("2.1.5", "3.0.0")
}
Load = Callable[..., Pacemaker]


@pytest.fixture(params=OUTPUTS)
def load(request: pytest.FixtureRequest) -> Load:
    def parse(name: str, *, with_cib: bool = True) -> Pacemaker:
        state = parse_status(OUTPUTS[request.param][name], NOW, parse_cib(monitored(CIBS[name])) if with_cib else None)
        assert state is not None
        return state

    return parse


def findings(state: Pacemaker, cib_name: str = "") -> tuple[Finding, ...]:
    config = parse_cib(monitored(CIBS[cib_name])).config if cib_name else None
    return PacemakerChecks(state, config).findings(Ring(True, True, 3, NODES, ()))


def events(*states: Pacemaker) -> list[RingEvent]:
    tracker = ResourceTracker()
    return [event for state in states for event in tracker.update(state, None)]


def test_recordings_cover_every_cib_and_no_state_holds_a_secret_parameter(load: Load) -> None:
    assert all(outputs.keys() == CIBS.keys() for outputs in OUTPUTS.values())
    for name, text in CIBS.items():
        assert "s3cret" in text
        assert "s3cret" not in json.dumps(encode((load(name), parse_cib(text).config)))


@pytest.mark.parametrize("with_cib", [True, False])
@pytest.mark.parametrize(
    ("name", "states", "codes"),
    [
        ("running", "running", ""),
        ("stopped", "stopped", "resource-stopped"),
        ("starting", "starting", ""),
        ("stopping", "stopping", ""),
        ("migrating", "migrating", ""),
        ("half-migrated", "migrating", ""),
        ("migration-failed", "running", "resource-failed-once"),
        ("probing", "unknown unknown", ""),
        ("unprobed", "unknown", "pacemaker-maintenance"),
        ("restarting", "unknown", "pacemaker-maintenance pacemaker-remembers"),
        ("never-probed", "stopped", "resource-stopped"),
        ("primary", "running", ""),
        ("promoting", "running", ""),
        ("demoting", "running", ""),
        ("no-primary", "running", "resource-not-promoted"),
        ("no-primary-wanted", "running", ""),
        ("replica-failed", "running", "resource-failed"),
        ("replica-down", "running", "resource-failed"),
        ("disabled", "off", ""),
        ("group-disabled", "off off", ""),
        ("member-disabled", "off off", ""),
        ("unmanaged", "running", "resource-unmanaged"),
        ("ticket-revoked", "stopped stopped", "ticket-not-granted"),
        ("ticket-standby", "running", "ticket-not-granted"),
        ("fence-device-failed", "running", "fence-device-down"),
        ("fence-device-disabled", "running", "fence-device-down"),
        ("remote-unclean", "failed unknown", "node-unclean"),
        ("watchdog-unclean", "unknown", "node-unclean"),
    ],
)
def test_resource_states_and_findings(load: Load, name: str, states: str, codes: str, with_cib: bool) -> None:
    state = load(name, with_cib=with_cib)
    assert [resource.state for resource in state.service_resources] == states.split()
    lacks_scores = with_cib and name in ("primary", "replica-failed", "replica-down")
    expected = [*codes.split(), "resource-no-failover"] if lacks_scores else codes.split()
    assert [finding.code for finding in findings(state, name if with_cib else "")] == expected


@pytest.mark.parametrize(
    ("name", "codes"),
    [
        ("dependency-disabled", []),
        ("no-primary-allowed", []),
        ("ticket-unrelated", ["resource-stopped", "ticket-not-granted"]),
    ],
)
def test_cib_determines_whether_an_idle_resource_is_a_problem(load: Load, name: str, codes: list[str]) -> None:
    assert [finding.code for finding in findings(load(name), name)] == codes


@pytest.mark.parametrize("with_cib", [True, False])
@pytest.mark.parametrize("name", ["starting", "stopping", "migrating", "promoting", "demoting", "probing"])
def test_maintenance_mode_is_not_used_during_a_transition(load: Load, name: str, with_cib: bool) -> None:
    assert load("primary", with_cib=with_cib).can_detach
    assert not load(name, with_cib=with_cib).can_detach


def test_resource_in_transition_counts_as_active_on_its_node(load: Load) -> None:
    assert load("migrating").service_resources[0].nodes == ("node1",)
    assert load("starting").service_resources[0].nodes == ("node2",)


@pytest.mark.parametrize("name", ["replica-failed", "replica-down"])
def test_clone_failure_is_reported_only_for_the_failed_node(load: Load, name: str) -> None:
    (finding,) = (finding for finding in findings(load(name)) if finding.code == "resource-failed")
    assert [node for node in NODES if node in finding.what] == ["node3"]


def test_ban_of_a_clone_applies_to_its_members_unless_it_is_limited_to_promotion(load: Load) -> None:
    state = load("clone-banned")
    assert state.banned_nodes(state.service_resources[0]) == NODES
    assert load("promotion-banned").bans == {}


def test_tickets_are_parsed(load: Load) -> None:
    assert load("ticket-revoked").tickets == (Ticket("site-a"),)
    assert load("ticket-standby").tickets == (Ticket("site-a", granted=True, standby=True),)


def test_unclean_node_needs_no_confirmation_with_watchdog_fencing(load: Load) -> None:
    assert load("watchdog-unclean").watchdog_fencing
    assert not findings(load("watchdog-unclean"))[0].remedies
    assert not findings(load("watchdog-unclean", with_cib=False))[0].remedies
    assert findings(load("unfenceable"))[0].remedies


def test_unclean_node_is_not_awaiting_a_fencing_in_maintenance_mode(load: Load) -> None:
    state = replace(load("watchdog-unclean"), maintenance=True)
    (finding,) = (finding for finding in findings(state) if finding.code == "node-unclean")
    assert finding.why.endswith("Pacemaker does not fence the node until maintenance mode ends.")


def test_unclean_remote_node_is_an_error(load: Load) -> None:
    (finding,) = findings(load("remote-unclean"))
    assert (finding.severity, finding.node) == (Severity.ERROR, "edge")


def test_restart_in_maintenance_mode_emits_no_resource_event(load: Load) -> None:
    assert events(*map(load, ("running", "restarting", "unprobed", "probing", "running"))) == []


def test_move_during_a_restart_is_reported_once_the_state_is_known(load: Load) -> None:
    (event,) = events(*map(load, ("running", "restarting", "probing", "stopping", "starting", "moved")))
    assert (event.kind, event.node) == (EventKind.RESOURCE_MOVED, "node2")
    assert event.fields.seconds == 4


def test_change_of_primary_emits_demotion_and_promotion_with_downtime(load: Load) -> None:
    demoted, promoted = events(*map(load, ("primary", "demoting", "promoting", "new-primary")))
    assert (demoted.kind, demoted.node) == (EventKind.RESOURCE_DEMOTED, "node1")
    assert (promoted.kind, promoted.node) == (EventKind.RESOURCE_PROMOTED, "node2")
    assert promoted.fields.seconds == 36


def test_loss_of_the_only_primary_is_an_error_event(load: Load) -> None:
    (event,) = events(load("primary"), load("no-primary"))
    assert (event.kind, event.severity) == (EventKind.RESOURCE_DEMOTED, Severity.ERROR)


@pytest.mark.parametrize(
    ("tools", "problem", "severity"),
    [
        ("running unprivileged", QueryProblem.NO_ACCESS, Severity.WARNING),
        ("running resources", QueryProblem.NO_RESPONSE, Severity.WARNING),
        ("unprivileged", QueryProblem.CONFIGURATION_UNREADABLE, Severity.INFO),
    ],
)
def test_failed_query_is_reported_as_unknown(tools: str, problem: QueryProblem, severity: Severity) -> None:
    state = parse_pacemaker({"tools": OutputSection("\n".join(["crm_mon", *tools.split()]), 0)}, NOW)
    assert state is not None
    assert (state.standing, state.query_problem) == (PacemakerStatus.UNKNOWN, problem)
    (finding,) = findings(replace(state, asked="node1"))
    assert (finding.code, finding.severity) == ("pacemaker-unknown", severity)


def test_probe_that_finishes_between_the_status_and_the_cib_leaves_the_state_unknown() -> None:
    later = parse_cib(cib(DB, {"db node1": "probe"}, properties=MAINTENANCE))
    for outputs in OUTPUTS.values():
        state = parse_status(outputs["unprobed"], NOW, later)
        assert (state.service_resources[0].state, state.problems) == ("unknown", {})


def changed(state: Pacemaker, **fields: object) -> Pacemaker:
    return replace(state, resources=(replace(state.resources[0], **fields),))


@pytest.mark.parametrize("failed_on", [(), ("node2",)])
def test_second_primary_that_a_probe_reports_is_no_promotion(load: Load, failed_on: tuple[str, ...]) -> None:
    before = changed(load("primary"), nodes=("node1", "node3"), changes={"node1": NOW})
    returned = changed(before, nodes=NODES, promoted=("node1", "node2"), failed_on=failed_on, failed=bool(failed_on))
    assert events(before, returned, before) == []


@pytest.mark.parametrize(("failed_on", "is_twice"), [((), True), (("node2",), False)])
def test_second_primary_is_reported_unless_it_has_failed(load: Load, failed_on: tuple, is_twice: bool) -> None:
    state = changed(load("primary"), promoted=("node1", "node2"), failed_on=failed_on, failed=bool(failed_on))
    assert ("resource-twice" in [finding.code for finding in findings(state, "primary")]) == is_twice


@pytest.mark.parametrize("failed_on", [(), ("node2",)])
def test_second_instance_that_a_probe_reports_is_no_move(load: Load, failed_on: tuple[str, ...]) -> None:
    before = load("running")
    twice = changed(before, nodes=("node1", "node2"), failed_on=failed_on, failed=bool(failed_on))
    assert events(before, twice, before) == []
    assert [event.kind for event in events(before, twice, load("moved"))] == [EventKind.RESOURCE_MOVED]


def test_ban_from_an_offline_node_is_not_the_reason_for_a_stop(load: Load) -> None:
    state = load("stopped")
    state = replace(state, nodes=(replace(state.nodes[0], online=False), *state.nodes[1:]))
    banned = replace(state, bans={"db": ("node1",)}, ban_constraints=(Ban("needs-ping", "db", "node1", -1_000_000),))
    assert findings(banned) == findings(state)


@pytest.mark.parametrize(("managed", "expected"), [(True, ServiceState.DISABLED), (False, ServiceState.DOWN)])
def test_dependent_is_disabled_while_pacemaker_is_still_stopping_its_dependency(
    load: Load, managed: bool, expected: ServiceState
) -> None:
    state = load("dependency-disabled")
    db, web = state.resources
    resources = (replace(db, nodes=("node1",), managed=managed), replace(web, disabled_by=""))
    stopping = with_dependencies(replace(state, resources=resources), parse_cib(CIBS["dependency-disabled"]).config)
    assert stopping.service_of(web).state is expected


@pytest.mark.parametrize(("exit_code", "is_quoted"), [(102, True), (124, False), (0, False), (None, False)])
def test_error_of_a_failed_status_query_is_the_evidence(exit_code: int | None, is_quoted: bool) -> None:
    error = "crm_mon: Connection to cluster failed: Connection refused"
    sections = {"tools": OutputSection("crm_mon\nrunning", 0), "error": OutputSection(error, exit_code)}
    (finding,) = findings(replace(parse_pacemaker(sections, NOW), asked="node1"))
    assert finding.code == "pacemaker-unknown"
    assert [item.text for item in finding.evidence] == ([error] if is_quoted else [])
