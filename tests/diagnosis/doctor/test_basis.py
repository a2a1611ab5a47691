"""What follows from the basis of a finding, and the general rules for a program's own words."""

from dataclasses import replace

import pytest

from corotui.cli.output import finding_lines
from corotui.cluster.basis import REPORTED, SEEN, inferred, second_hand
from corotui.cluster.dataclass_json import encode
from corotui.cluster.finding import Finding, Remedy, Severity, headline_of
from corotui.diagnosis.doctor.collect.evidence import NodeEvidence
from corotui.diagnosis.doctor.collect.network_state import outgoing_interfaces
from corotui.diagnosis.doctor.guidance import Diagnosis, Guidance
from corotui.logs.cib_diff import read_diff_line
from corotui.logs.errors.failure_logs import daemon_errors
from corotui.monitor.diagnosis_trigger import symptoms_of
from corotui.stack.pacemaker.resource_config import ResourceConfig
from tests.support import console_states

TEST = "Run `ping -c 3 10.0.0.1` on node2."
FIX = Remedy("open the port", "node2", ("nft flush ruleset",))


def finding(basis, *remedies):
    return Finding(Severity.ERROR, "host-firewall", "x", "node2", remedies=remedies, basis=basis)


def test_finding_has_no_default_basis():
    with pytest.raises(TypeError):
        Finding(Severity.ERROR, "host-firewall", "x")


@pytest.mark.parametrize("build", [inferred, second_hand])
def test_uncertain_basis_needs_a_test(build):
    with pytest.raises(ValueError, match="test"):
        build("")


@pytest.mark.parametrize(
    ("basis", "expected"),
    [
        (SEEN, (True, "seen", "")),
        (REPORTED, (True, "reported", "")),
        (second_hand(TEST), (False, "reported", TEST)),
        (inferred(TEST), (False, "inferred", TEST)),
    ],
)
def test_json_has_certainty_basis_and_test(basis, expected):
    document = finding(basis).to_json()
    assert (document["certain"], document["basis"], document["confirm"]) == expected


def test_automatic_fix_of_a_guess_follows_its_test():
    guidance = Guidance(finding=finding(inferred(TEST), FIX))
    assert (guidance.is_automatic, guidance.remedy.manual, guidance.other_remedies) == (False, TEST, (FIX,))
    assert guidance.to_json()["automatic"] is False
    assert Guidance(finding=finding(SEEN, FIX)).remedy == FIX


def test_guess_is_printed_with_its_test_and_stays_uncertain_as_a_headline():
    guess = finding(inferred(TEST))
    assert any(TEST in line for line in finding_lines(guess, "x"))
    assert (headline_of(guess).certain, len(list(finding_lines(headline_of(guess), "x")))) == (False, 1)


CONFIG = ResourceConfig(
    agent="ocf:heartbeat:mysql",
    parameters={"ip": "10.0.0.8", "datadir": "/srv/db/", "user": "mysql", "cidr_netmask": "24"},
    other_parameters={"test_table": "shop.orders", "enable_creation": "true"},
)


@pytest.mark.parametrize(
    ("message", "names"),
    [
        ("IP address [10.0.0.8] not valid.", ["ip"]),
        ("no route to 10.0.0.80", []),
        ("Datadir /srv/db is not writable by mysql", ["datadir"]),
        ("cannot open /srv/db2/x or /old/srv/db", []),
        ("Failed to select from shop.orders.", ["test_table"]),
        ("mysql: 24 errors, retry=true", []),
    ],
)
def test_parameter_is_named_only_if_its_value_is_a_word_of_the_message(message, names):
    assert list(CONFIG.parameters_in(message)) == names


def test_values_of_unknown_parameters_are_neither_stored_nor_shown():
    assert "shop.orders" not in f"{encode(CONFIG)} {CONFIG}"


@pytest.mark.parametrize(("stop_at", "has_error"), [("18:00:10.002", False), ("18:00:15.000", True)])
def test_error_during_a_requested_stop_is_no_cause_in_either_order_of_the_journal(stop_at, has_error):
    lines = [
        "2026-12-26T18:00:10.001+0000 node1 pacemakerd[7]:  notice: Shutting down Pacemaker",
        f"2026-12-26T{stop_at}+0000 node1 systemd[1]: Stopping pacemaker.service...",
        "2026-12-26T18:00:16.000+0000 node1 pacemakerd[7]:  error: Could not get executable for PID 9: No such process",
        "2026-12-26T18:00:17.000+0000 node1 systemd[1]: pacemaker.service: Deactivated successfully.",
    ]
    assert bool(daemon_errors(lines, "pacemaker")) == has_error


def test_neighbor_entry_is_no_route():
    output = (
        "10.0.1.1 dev eth0 lladdr 02:00:00:00:00:01 STALE\n"
        "RTNETLINK answers: Invalid argument\n"
        "10.0.1.2 from 10.0.1.3 dev eth1 uid 0 \n"
    )
    assert outgoing_interfaces(output) == {"10.0.1.2": "eth1"}


@pytest.mark.parametrize(("answered_after", "is_current"), [(-5, True), (5, False)])
def test_diagnosis_is_outdated_when_a_node_that_it_could_not_reach_answers(answered_after, is_current):
    ring = console_states.ring(healthy=False).ring
    view = ring.nodes[0]
    missed = replace(view, reachable=False, taken_at=view.taken_at - answered_after)
    diagnosis = Diagnosis(0.0, symptoms_of(ring), evidence=(NodeEvidence(view.name, missed, error="closed"),))
    assert diagnosis.is_about(ring) == is_current


def test_removed_attribute_is_not_a_removed_element():
    path = "/cib/configuration/resources/primitive[@id='db']"
    assert read_diff_line("--", path).text == "removed primitive db"
    assert read_diff_line("--", f"{path}:  @description").text == "removed description from primitive db"
