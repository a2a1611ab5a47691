"""Why a service is down or unprotected, based on replies that were recorded from Pacemaker 3.0 on practice nodes."""

import json
from dataclasses import replace

import pytest

from corotui.changes.fix.impact import scenario_of
from corotui.changes.fix.result import new_symptoms, still_present
from corotui.cluster.basis import SEEN
from corotui.cluster.dataclass_json import decode, encode
from corotui.cluster.finding import Finding, PacemakerChange, Severity
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.scenario import Scenario, with_scenario
from tests.support.cibs import monitored
from tests.support.pacemaker_replay import about, diagnose, load, replay
from tests.support.recorded_evidence import findings, recorded_nodes


def option(name: str, value: str) -> tuple[str, str]:
    """Return the edit that sets a cluster option."""
    start = '<cluster_property_set id="cib-bootstrap-options">'
    return start, f'{start}<nvpair id="new-{name}" name="{name}" value="{value}"/>'


ROOT_CAUSES = {
    "banned": ("resource-stopped", "cli-ban-banned-on-node2"),
    "app-data": ("resource-failed", "modprobe"),
    "pg": ("resource-not-promoted", "cli-ban-pg-clone-on-node1"),
    "disabled": ("resource-disabled", "target-role=Stopped"),
    "address": ("resource-failed", "Unable to find nic or netmask"),
    "no-address": ("resource-failed", "the ip parameter"),
    "no-agent": ("resource-failed", "ocf:acme:billing"),
    "no-unit": ("resource-failed", "not-there"),
    "shop": ("resource-failed", "/srv/shop/config"),
    "proxy": ("resource-failed", "nginx binary"),
    "slow": ("resource-failed", "1s"),
    "web": ("resource-stopped", "10.77.4.77"),
    "ruled": ("resource-stopped", "East1"),
    "big": ("resource-stopped", "memory=8192"),
    "unmanaged": ("resource-unmanaged", "is-managed=false"),
}


async def test_each_cause_gives_one_error_with_its_reason_in_the_headline() -> None:
    errors = [finding for finding in await diagnose("many-faults") if finding.severity is Severity.ERROR]
    assert sorted(finding.place for finding in errors) == sorted(ROOT_CAUSES)
    for resource, (code, detail) in ROOT_CAUSES.items():
        assert about(errors, resource).code == code
        assert detail in about(errors, resource).what
    assert "with-banned" in about(errors, "banned").why
    assert "app-server" in about(errors, "app-data").why
    assert "pg-address" in about(errors, "pg").why


async def test_only_bans_have_an_automatic_fix_and_it_is_simulated() -> None:
    found = await diagnose("many-faults")
    remedies = [remedy for finding in found for remedy in finding.chosen_remedies]
    assert {remedy.pacemaker_change for remedy in remedies} == {PacemakerChange.CLEAR_BANS}
    assert scenario_of(remedies) == Scenario(clears_bans=("banned", "pg-clone"))
    cleared = with_scenario(CibCopy(load("many-faults")["cib"].encode()), Scenario(clears_bans=("banned",)), 0)
    assert b"cli-ban-banned" not in cleared.xml
    assert b"cli-ban-pg-clone" in cleared.xml


def test_stored_configuration_has_no_password_and_can_be_read_again() -> None:
    cib = load("many-faults")["cib"]
    stored = encode(CibCopy(cib.encode()).config)
    assert "hunter2secret" in cib
    assert "hunter2secret" not in json.dumps(stored)
    assert encode(decode(Cib, stored)) == stored


async def test_healthy_cluster_has_only_a_note_about_its_disabled_group() -> None:
    recorded = load("healthy")["cib"]
    found = await diagnose("healthy", (recorded, monitored(recorded)))
    assert [(finding.code, finding.severity) for finding in found] == [("resource-disabled", Severity.INFO)]


async def test_resources_without_a_monitor_action_are_a_warning() -> None:
    first = (await diagnose("healthy"))[0]
    assert (first.code, first.severity) == ("resource-no-monitor", Severity.WARNING)


async def test_node_missing_from_the_host_list_is_reported_before_it_fails() -> None:
    host_list = ('name="pcmk_host_check" value="none"', 'name="pcmk_host_list" value="node1 node2 node3.example"')
    first = (await diagnose("healthy", host_list))[0]
    assert first.code == "node-unfenceable"
    assert "node3.example" in first.what


async def test_red_health_attribute_matters_only_with_a_health_strategy() -> None:
    start = '<instance_attributes id="status-2">'
    red = (start, f'{start}<nvpair id="red" name="#health-disk" value="red"/>')
    assert "node-unhealthy" not in [finding.code for finding in await diagnose("healthy", red)]
    found = await diagnose("healthy", red, option("node-health-strategy", "migrate-on-red"))
    assert found[0].code == "node-unhealthy"


async def test_unprotected_services_are_reported_without_a_cleanup_that_could_stop_them() -> None:
    found = await diagnose("unprotected")
    [device] = [finding for finding in found if finding.code == "fence-device-down"]
    assert device.severity is Severity.ERROR
    assert "Unable to connect/login" in device.what
    assert (about(found, "db").code, about(found, "db").severity) == ("resource-unmanaged", Severity.ERROR)
    assert about(found, "shop").code == "resource-no-failover"
    assert "/srv/shop/config" in about(found, "shop").what
    assert not [remedy for finding in found for remedy in finding.chosen_remedies]


async def test_no_agent_runs_unless_the_operator_asks_for_it() -> None:
    found = await diagnose("unprotected", runs_agents=False)
    assert about(found, "db").severity is Severity.WARNING  # only its agent would show that db has died
    assert "resource-not-checked" in [finding.code for finding in found]


async def test_blocked_resource_is_an_error_without_an_automatic_fix() -> None:
    first = (await diagnose("stop-blocked"))[0]
    assert (first.code, first.severity, first.chosen_remedies) == ("resource-failed", Severity.ERROR, ())
    assert "target is busy" in first.what


async def test_unclean_node_is_explained_by_the_host_list() -> None:
    first = (await diagnose("fence-host-list"))[0]
    assert (first.code, first.node) == ("node-unclean", "node3")
    assert "pcmk_host_list" in first.what


async def test_opt_in_rules_loops_thresholds_and_permissions_are_explained() -> None:
    found = await diagnose("opt-in")
    assert (found[0].code, found[0].node) == ("pacemaker-not-joined", "node2")
    assert "/var/lib/pacemaker/cib" in found[0].what
    assert "node1.example" in about(found, "db").what
    assert "web-east" in about(found, "web").what
    assert "a and b" in about(found, "a").what
    assert "migration-threshold=1" in about(found, "vip").what
    assert [remedy.pacemaker_change for remedy in about(found, "vip").chosen_remedies] == [PacemakerChange.CLEAN_UP]


@pytest.mark.parametrize("is_lost", [False, True])
async def test_node_that_pacemaker_has_just_lost_is_not_said_to_have_never_joined(is_lost: bool) -> None:
    daemons = load("opt-in")["details"]["node2"]["daemons "][1]
    edits = [(daemons[daemons.index("uptime 54") :], "uptime 600")]
    if is_lost:  # corosync's membership was read a moment earlier
        edits.append(('pending="true" unclean="false"', 'pending="false" unclean="true"'))
        edits.append(('name="node2" id="2" online="true"', 'name="node2" id="2" online="false"'))
    codes = [finding.code for finding in await diagnose("opt-in", *edits)]
    assert ("pacemaker-not-joined" in codes, "node-unclean" in codes) == (not is_lost, is_lost)


async def test_unwritable_shared_memory_has_its_own_remedy() -> None:
    first = (await diagnose("opt-in", ("unwritable /var/lib/pacemaker/cib/cib.xml", "unwritable /dev/shm")))[0]
    assert (first.code, first.node) == ("pacemaker-not-joined", "node2")
    assert "chmod 1777 /dev/shm" in first.remedies[0].manual


async def test_renamed_node_is_reported_as_running_but_not_joined() -> None:
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, load("renamed-node"))
    nodes["node2"].change("ring", "cmap", ".name (str) = node2", ".name (str) = node2.example.test")
    found = await findings(nodes)
    [finding] = [finding for finding in found if finding.code.startswith("pacemaker-")]
    assert (finding.code, finding.certain, finding.chosen_remedies) == ("pacemaker-not-joined", True, ())
    assert "node2.example.test" in finding.what


async def test_old_error_in_the_log_is_not_the_reason_for_a_failed_status_query() -> None:
    recording = load("opt-in")
    (request,) = (name for name in recording["details"]["node2"] if name.startswith("daemons"))
    error = "log 2026-01-01T00:00:00+0000 node2 pacemaker-schedulerd[7]:  error: Resource start-up disabled"
    recording["details"] = {node: {request: (0, f"unit NRestarts=0\nuptime 900\n{error}")} for node in recorded_nodes()}
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, recording)
        node.pacemaker["status"] = (1, "")
    codes = {finding.code for finding in await findings(nodes) if finding.code.startswith("pacemaker-")}
    assert codes == {"pacemaker-unknown"}


async def test_failed_service_is_an_error_although_the_cib_cannot_be_read() -> None:
    recording = load("opt-in")
    recording["details"] = {}
    nodes = recorded_nodes()
    for node in nodes.values():
        replay(node, {**recording, "cib": ""})
    found = [finding for finding in await findings(nodes) if finding.code == "resource-failed"]
    assert [finding.severity for finding in found] == [Severity.ERROR]


STOPPED = Finding(Severity.ERROR, "resource-stopped", "", place="db", basis=SEEN)


@pytest.mark.parametrize(
    ("after", "remains", "is_new"),
    [
        (STOPPED, True, False),
        (replace(STOPPED, code="resource-failed"), False, True),
        (replace(STOPPED, place="web"), False, True),
        (Finding(Severity.WARNING, "link-down", "", "node2", basis=SEEN), False, True),
        (Finding(Severity.INFO, "lost-lately", "", "node2", basis=SEEN), False, False),
    ],
)
def test_fix_fails_if_its_finding_remains_or_is_replaced(after: Finding, remains: bool, is_new: bool) -> None:
    assert bool(still_present([STOPPED], [after])) == remains
    assert bool(new_symptoms([STOPPED], [after])) == is_new
