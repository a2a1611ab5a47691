"""Configuration changes, vote counts and refusals for a quorum device. No nodes are needed."""

from contextlib import nullcontext
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.changes.config.plan.device import device_host
from corotui.changes.quorum_device.plan import (
    STEPS,
    QdevicePlan,
    QnetdHost,
    choose_algorithm,
    describe_lower_tolerance,
    describe_quorum,
    only_device_differs,
    quorum_of,
    raise_if_host_refused,
    raise_if_name_taken,
    raise_if_refused,
    steps_to_add,
    steps_to_remove,
    with_device,
    without_device,
)
from corotui.changes.quorum_device.request import Algorithm
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import option_value, parse
from corotui.errors import RefusedError
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import Ring
from corotui.monitor.quorum_device.qdevice import Certificate, QdeviceReport
from corotui.stack.facts.model import NodeFacts
from tests.support.facts_builder import facts, interface
from tests.support.ring_outputs import node_view
from tests.support.rollout.plan_builder import ring_conf


def conf(nodes: int, quorum: str = "", node: str = "") -> bytes:
    blocks = "".join(
        f"  node {{\n    name: node{n}\n    nodeid: {n}\n    ring0_addr: 10.0.0.{n}\n{node}  }}\n"
        for n in range(1, nodes + 1)
    )
    return (
        f"# kept\ntotem {{\n  version: 2\n  cluster_name: db\n}}\nnodelist {{\n{blocks}}}\n"
        f"quorum {{\n  provider: corosync_votequorum\n{quorum}}}\n"
    ).encode()


def ring_of(nodes: int, members: int) -> Ring:
    names = tuple(f"node{n}" for n in range(1, nodes + 1))
    views = [replace(node_view(name, names[:members]), links=()) for name in names[:members]]
    return merge_views(views, ExpectedRing(names))


def host(name: str = "arbiter", address: str = "10.9.9.9/24", **changes: Any) -> QnetdHost:
    own = replace(facts(name, interface("eth0", address)), root=True)
    result = QnetdHost(name, own, installed=True, active=True, enabled=True)
    return replace(result, **changes)


def digits(sentence: str) -> str:
    return " ".join(filter(str.isdigit, sentence))


def cluster_facts() -> dict[str, NodeFacts]:
    return {f"node{n}": facts(f"node{n}", interface("eth0", f"10.0.0.{n}/24")) for n in (1, 2, 3)}


@pytest.mark.parametrize(("count", "algorithm"), [(2, Algorithm.FFSPLIT), (3, Algorithm.LMS), (4, Algorithm.FFSPLIT)])
def test_algorithm_depends_on_the_number_of_nodes(count: int, algorithm: Algorithm) -> None:
    chosen, reason = choose_algorithm(count)
    assert chosen is algorithm
    assert reason.startswith(f"{count} nodes ")


def test_device_has_one_vote_with_ffsplit_and_node_count_minus_one_with_lms() -> None:
    even = with_device(conf(4), "arbiter", Algorithm.FFSPLIT).data
    assert b"# kept" in even
    document = parse(even)
    assert option_value(document, "quorum.device.votes") == "1"
    assert option_value(document, "quorum.device.net.tls") == "required"
    assert option_value(document, "quorum.device.net.host") == "arbiter"
    assert quorum_of(even, DEFAULT_RELEASE, 4).votes == 5
    odd = with_device(conf(3), "arbiter", Algorithm.LMS).data
    assert option_value(parse(odd), "quorum.device.votes") is None
    assert (quorum_of(odd, DEFAULT_RELEASE, 3).votes, quorum_of(odd, DEFAULT_RELEASE, 3).quorum) == (5, 3)
    assert device_host(odd) == "arbiter"
    assert device_host(conf(3)) == ""


def test_incompatible_options_are_removed_or_refused() -> None:
    result = with_device(conf(2, "  two_node: 1\n  expected_votes: 2\n"), "arbiter", Algorithm.FFSPLIT)
    assert option_value(parse(result.data), "quorum.two_node") is None
    assert option_value(parse(result.data), "quorum.expected_votes") is None
    two_node, expected_votes = result.notes
    assert "two_node" in two_node
    assert "expected_votes" in expected_votes
    for key in ("auto_tie_breaker", "last_man_standing"):
        with pytest.raises(RefusedError, match=key):
            with_device(conf(4, f"  {key}: 1\n"), "arbiter", Algorithm.FFSPLIT)
        with_device(conf(4, f"  {key}: 0\n"), "arbiter", Algorithm.FFSPLIT)
    with pytest.raises(RefusedError, match="quorum_votes"):
        with_device(conf(2, node="    quorum_votes: 2\n"), "arbiter", Algorithm.FFSPLIT)
    with pytest.raises(RefusedError, match="votequorum"):
        quorum_of(b"totem {\n version: 2\n}\n", DEFAULT_RELEASE, 2)


@given(
    st.integers(1, 8),
    st.sampled_from(list(Algorithm)),
    st.sampled_from(["", "  wait_for_all: 1\n", "  # a comment\n", "  two_node: 0\n"]),
)
def test_adding_then_removing_quorum_device_restores_original_conf(
    nodes: int, algorithm: Algorithm, quorum: str
) -> None:
    before = conf(nodes, quorum if nodes != 2 else "  two_node: 1\n")
    added = with_device(before, "arbiter", algorithm).data
    assert with_device(added, "arbiter", algorithm).data == added
    removed = without_device(added).data
    assert only_device_differs(before, added)
    assert only_device_differs(added, removed)
    assert only_device_differs(before.replace(b"name: db", b"name: xy"), added)
    assert not only_device_differs(before.replace(b"name: node1", b"name: other"), added)
    assert device_host(removed) == ""
    if nodes == 2:
        assert option_value(parse(removed), "quorum.two_node") == "1"
    elif "two_node" not in quorum:
        assert removed == before


def test_describe_quorum_gives_vote_counts() -> None:
    before = quorum_of(conf(3), DEFAULT_RELEASE, 3)
    after = quorum_of(with_device(conf(3), "a", Algorithm.LMS).data, DEFAULT_RELEASE, 3)
    adding = describe_quorum(before, after, 3, ring_of(3, 3))
    assert [digits(sentence) for sentence in adding] == ["2 3 1", "3 5 3", "5 5 3 2", "3 5 3"]
    removing = describe_quorum(after, before, 3, ring_of(3, 3))
    assert [digits(sentence) for sentence in removing] == ["3 5 2", "3 3 2 1"]
    with pytest.raises(RefusedError, match=r"2 votes\D+3 of 5"):
        describe_quorum(before, after, 2, ring_of(3, 2))
    with pytest.raises(RefusedError, match=r"1 vote\D+2 of 3"):
        describe_quorum(after, before, 1, ring_of(3, 2))


@pytest.mark.parametrize("name", ["", "a b", "../x", "-s", "x" * 65, "a/b", "a\nb"])
def test_cluster_name_unsuitable_for_certificate_is_refused(name: str) -> None:
    with pytest.raises(RefusedError, match="cluster_name"):
        raise_if_refused(name, cluster_facts(), [], ring_of(3, 3))


def test_device_change_is_refused_unless_all_nodes_are_members() -> None:
    reports = [QdeviceReport(f"node{n}") for n in (1, 2, 3)]
    raise_if_refused("db", cluster_facts(), reports, ring_of(3, 3))
    with pytest.raises(RefusedError, match="cluster: node3"):
        raise_if_refused("db", cluster_facts(), reports, ring_of(3, 2))
    broken = [*reports[:1], QdeviceReport("node2", error="no answer"), reports[2]]
    with pytest.raises(RefusedError, match="responding: node2"):
        raise_if_refused("db", cluster_facts(), broken, ring_of(3, 3))


@pytest.mark.parametrize("is_proxmox", [False, True])
def test_two_nodes_of_proxmox_get_no_two_node_in_place_of_the_device(is_proxmox: bool) -> None:
    conf = with_device(ring_conf(2), "arbiter", Algorithm.FFSPLIT).data
    assert (b"two_node: 1" in without_device(conf, is_proxmox=is_proxmox).data) is not is_proxmox


@pytest.mark.parametrize(
    ("holders", "own_name", "has_used_host", "is_refused"),
    [
        (("10.5.0.1",), "", True, True),
        (("10.0.0.1", "10.5.0.1"), "", False, False),
        (("10.5.0.1",), "db", False, False),
        ((), "", False, True),
        ((), "", True, False),
        ((), "old", True, True),
    ],
    ids=["other-nodes", "own-nodes", "new-addresses", "other-tool", "added-again", "renamed"],
)
def test_name_of_a_stopped_cluster_is_refused(
    holders: tuple[str, ...], own_name: str, has_used_host: bool, is_refused: bool
) -> None:
    found = replace(host(), has_signed_name=True, name_holders=holders)
    report = QdeviceReport("node1", certificate=Certificate(own_name) if own_name else None, ca=found.ca)
    with pytest.raises(RefusedError) if is_refused else nullcontext():
        raise_if_name_taken(found, cluster_facts(), [report], "db", has_used_host=has_used_host)


def test_unsuitable_qnetd_host_is_refused() -> None:
    raise_if_host_refused(host(), cluster_facts(), "db")
    with pytest.raises(RefusedError, match=r"other .*node2"):
        raise_if_host_refused(host("other", "10.0.0.2/24"), cluster_facts(), "db")
    with pytest.raises(RefusedError, match=r"\bdb\b.* 10\.5\.0\.1"):
        raise_if_host_refused(host(clients=("10.0.0.1", "10.5.0.1")), cluster_facts(), "db")
    raise_if_host_refused(host(clients=("10.0.0.1",)), cluster_facts(), "db")
    with pytest.raises(RefusedError, match="TLS"):
        raise_if_host_refused(host(tls="Unsupported"), cluster_facts(), "db")
    with pytest.raises(RefusedError) as refusal:
        raise_if_host_refused(replace(host(), facts=replace(host().facts, root=False)), cluster_facts(), "db")
    assert "--sudo" in refusal.value.next_step


def test_qnetd_host_is_not_mistaken_for_a_node_with_the_same_docker_or_nat_address() -> None:
    """Docker gives every machine 172.17.0.1, and VirtualBox gives every machine 10.0.2.15."""
    docker = interface("docker0", "172.17.0.1/16", kind="bridge")
    nat = interface("eth1", "10.0.2.15/24")
    nodes = cluster_facts()
    for name, shared in (("node1", (docker, nat)), ("node2", (nat,))):
        nodes[name] = replace(nodes[name], interfaces=(*nodes[name].interfaces, *shared))
    arbiter = host()
    own = replace(arbiter.facts, interfaces=(*arbiter.facts.interfaces, docker, nat))
    raise_if_host_refused(replace(arbiter, facts=own), nodes, "db")


def test_steps_to_add_or_remove_quorum_device_are_ordered_to_keep_quorum() -> None:
    result = with_device(conf(3), "arbiter", Algorithm.LMS)
    after = quorum_of(result.data, DEFAULT_RELEASE, 3)
    names = ("node1", "node2", "node3")
    plan = QdevicePlan("add", "db", "arbiter", names, result.data, "lms", packages_missing=("node2",))
    steps = list(steps_to_add(host(installed=False, active=False), plan, after))
    assert [step.step for step in steps] == [STEPS[0], STEPS[0], *STEPS[1:]]
    assert "Install corosync-qnetd" in steps[0].what
    assert "authority" in steps[0].what
    assert steps[1].where == "node2"
    assert all(step.undo and step.risk and step.command for step in steps)
    removing = list(steps_to_remove(plan, after))
    assert [step.step for step in removing] == ["service", "configuration", "certificates"]
    # If the nodes need the device's votes, the reload has to lower the expected votes first.
    needed = list(steps_to_remove(replace(plan, stops_first=False), after))
    assert [step.step for step in needed] == ["configuration", "service", "certificates"]


@pytest.mark.parametrize(
    ("count", "algorithm", "is_lower"),
    [
        (2, Algorithm.FFSPLIT, False),
        (2, Algorithm.LMS, False),
        (3, Algorithm.FFSPLIT, True),
        (3, Algorithm.LMS, True),
        (4, Algorithm.FFSPLIT, False),
        (4, Algorithm.LMS, True),
    ],
)
def test_lower_tolerance_without_the_device_is_reported(count: int, algorithm: Algorithm, is_lower: bool) -> None:
    before = conf(count, "  two_node: 1\n" if count == 2 else "")
    after = with_device(before, "a", algorithm).data
    quorums = [quorum_of(data, DEFAULT_RELEASE, count) for data in (before, after)]
    assert bool(describe_lower_tolerance(*quorums)) is is_lower
