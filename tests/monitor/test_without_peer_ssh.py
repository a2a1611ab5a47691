"""corotui runs on node1, and cannot log in to the other nodes."""

from dataclasses import replace

import pytest

from corotui.cluster.finding import Severity
from corotui.diagnosis.doctor.examine import examine
from corotui.diagnosis.review.model import FencingMethod
from corotui.errors import AuthenticationError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.health import HealthState
from corotui.monitor.membership import merge_views
from corotui.monitor.model import DeviceView, NodeView, Ring
from corotui.monitor.overview.model import make_overview
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.monitor.proxmox.ha import HaStatus
from corotui.monitor.query import unreachable_view
from corotui.monitor.verdict.decide import cluster_verdict
from corotui.monitor.verdict.document import ring_document
from corotui.monitor.verdict.model import CheckState
from corotui.resets.model import Stack
from corotui.resets.sbd import Sbd
from corotui.ssh.fanout import Shells
from corotui.stack.facts.pmxcfs import Pmxcfs, PmxcfsState
from corotui.stack.pacemaker.status import Pacemaker, PacemakerNode, PacemakerStatus
from corotui.views.ring import render_device
from tests.support.recorded_evidence import CLUSTER, conf_of, no_sleep, recorded_nodes
from tests.support.reviews import cluster, review
from tests.support.ring_outputs import NAMES, node_view, ring_shell
from tests.support.stacks import WATCHDOG

PEERS = ("node2", "node3")
EXPECTED = ExpectedRing(("node1", *PEERS), NAMES, ssh_optional=PEERS)
NO_KEY = AuthenticationError("no key", node="node2", stage="authenticate")
NOTE = "peers-not-checked"


def seen_from(local: NodeView, expected: ExpectedRing = EXPECTED) -> Ring:
    return merge_views([local, *(unreachable_view(name, NO_KEY) for name in PEERS)], expected)


def pacemaker_nodes(*, offline: int = 0) -> tuple[PacemakerNode, ...]:
    """Pacemaker knows the peers by other names than corotui does."""
    names = {1: "node1", 2: "b", 3: "c"}
    return tuple(PacemakerNode(name, node_id=number, online=number != offline) for number, name in names.items())


def test_healthy_cluster_is_healthy_with_a_note() -> None:
    ring = seen_from(node_view("node1"))
    assert [(finding.code, finding.severity) for finding in ring.findings] == [(NOTE, Severity.INFO)]
    assert (ring_document(ring)["healthy"], cluster_verdict(ring).exit_code, cluster_verdict(ring).check_state) == (
        True,
        0,
        CheckState.OK,
    )
    assert make_overview(ring).troubles == ()


def test_unreachable_member_is_a_fault_if_ssh_is_expected() -> None:
    ring = seen_from(node_view("node1"), replace(EXPECTED, ssh_optional=()))
    assert (ring.healthy, cluster_verdict(ring).exit_code, cluster_verdict(ring).check_state) == (
        False,
        3,
        CheckState.WARNING,
    )


@pytest.mark.parametrize(
    ("local", "code"),
    [
        (node_view("node1", ("node1", "node2"), down=("node3",)), "member-missing"),
        (node_view("node1", down=("node3",)), "link-down"),
        (node_view("node1", ("node1",), quorate=False, down=PEERS), "quorum-unknown"),
        (node_view("node1", running=False), "daemon-stopped"),
    ],
)
def test_fault_that_the_node_sees_is_reported(local: NodeView, code: str) -> None:
    ring = seen_from(local)
    assert ring.findings[0].code == code
    assert not cluster_verdict(ring).healthy
    assert cluster_verdict(ring).exit_code != 0
    assert cluster_verdict(ring).check_state is not CheckState.OK


@pytest.mark.parametrize(("offline", "expected"), [(0, []), (3, ["node3"])])
def test_peer_that_is_offline_in_pacemaker_is_a_fault(offline: int, expected: list[str]) -> None:
    state = Pacemaker(PacemakerStatus.KNOWN, quorate=True, nodes=pacemaker_nodes(offline=offline))
    ring = with_pacemaker(seen_from(node_view("node1")), state)
    assert ring.members_without_pacemaker == expected
    assert [finding.node for finding in ring.findings if finding.code == "pacemaker-stopped"] == expected


@pytest.mark.parametrize(("silent", "codes"), [((), [NOTE]), (("node3",), ["qdevice-no-vote", NOTE])])
def test_peer_without_the_vote_of_the_quorum_device_is_a_fault(silent: tuple[str, ...], codes: list[str]) -> None:
    device = DeviceView("10.77.1.4", "lms", True, True, True, votes=2, peers_without_vote=silent)
    local = replace(node_view("node1"), total_votes=5, expected_votes=5, quorum=3, device=device)
    ring = seen_from(local, replace(EXPECTED, total_votes=5, expected_votes=5, device_votes=2))
    assert [finding.code for finding in ring.findings] == codes
    assert ring.healthy is not bool(silent)
    assert [finding.node for finding in ring.findings if finding.code != NOTE] == list(silent)
    assert ("on 2 of 3 nodes" if silent else "on all nodes") in render_device(ring)[0].line.plain


def test_failed_login_does_not_suggest_a_fault_of_pmxcfs() -> None:
    local = replace(node_view("node1"), pmxcfs=Pmxcfs(PmxcfsState.OK, online=EXPECTED.nodes))
    assert cluster_verdict(replace(seen_from(local), ha=HaStatus(0.0))).state is HealthState.HEALTHY
    assert seen_from(local, replace(EXPECTED, ssh_optional=())).pmxcfs_severity is Severity.WARNING


def test_outdated_view_of_a_peer_is_ignored() -> None:
    outdated = node_view("node2", down=("node3",), reachable=False, hung=True)
    assert merge_views([node_view("node1"), outdated, node_view("node3")], EXPECTED).healthy


async def test_doctor_reports_only_the_note() -> None:
    local = recorded_nodes()["node1"]
    shells = Shells({"node1": local, **{name: ring_shell(name, NO_KEY) for name in PEERS}})
    found = await examine(shells, cluster=CLUSTER, conf=conf_of(local), ssh_optional=PEERS, sleep=no_sleep)
    assert [finding.code for finding in found.findings] == [NOTE]


@pytest.mark.parametrize(
    ("layers", "methods", "codes"),
    [
        ({}, [FencingMethod.DEVICE] * 3, {NOTE}),
        (
            {"cib": WATCHDOG, "sbd": Sbd()},
            [FencingMethod.WATCHDOG, FencingMethod.UNKNOWN, FencingMethod.UNKNOWN],
            {NOTE, "review-incomplete"},
        ),
    ],
)
def test_review_takes_the_peers_from_pacemaker_and_does_not_guess(layers: dict, methods: list, codes: set[str]) -> None:
    complete = cluster(**layers)
    local = complete.stack.of("node1")
    local = replace(local, status=replace(local.status, nodes=pacemaker_nodes()))
    result = review(replace(complete, ring=seen_from(node_view("node1")), stack=Stack({"node1": local})))
    assert [outcome.fencing[0].method for outcome in result.outcomes[:3]] == methods
    known = {finding.code for finding in review(complete).findings}
    assert {finding.code for finding in result.findings} - known == codes
