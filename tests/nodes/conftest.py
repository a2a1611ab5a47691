"""Fixtures for practice clusters: one shared cluster, and a factory for others."""

import os
from collections.abc import Generator, Iterator
from functools import cache
from unittest.mock import patch

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape, host_requirements, image
from tests.support.nodes.attached_monitor import attached_monitor
from tests.support.nodes.practice_factory import PracticeFactory, clear_after_killed_runs, lighten, shared_cluster
from tests.support.nodes.ring_setup import form_ring, has_own_conf, members

_WITHOUT_MONITOR = {
    "test_budgets.py": "counts the processes on the node",
    "test_console.py": "the console is a monitor",
    "test_ring.py": "tests the monitor itself",
    "test_stability.py": "changes nothing",
    "test_why.py": "changes nothing",
}


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Function) -> Generator[None]:
    """Run each core test with a monitor attached to the cluster of its fixtures, which must not disturb a change."""
    clusters = [value for value in item.funcargs.values() if isinstance(value, PracticeCluster)]
    if not clusters or item.get_closest_marker("core") is None or item.path.name in _WITHOUT_MONITOR:
        return (yield)
    with attached_monitor(clusters[0]):
        return (yield)


@pytest.fixture(scope="session", autouse=True)
def possible() -> None:
    """Skip the node tests if this host cannot run practice nodes. In CI, fail instead."""
    reasons = host_requirements.unmet_requirements()
    if reasons and os.environ.get("CI"):
        pytest.fail(" ".join(reasons))
    if reasons:
        pytest.skip(" ".join(reasons))
    clear_after_killed_runs()


@pytest.fixture(scope="package", autouse=True)
def _cache_apt_archives() -> Iterator[None]:
    """Cache the host's apt archives. Listing them takes a second per cluster."""
    with patch.object(image, "spec_of_this_machine", cache(image.spec_of_this_machine)):
        yield


@pytest.fixture(scope="package")
def practice(possible: None) -> Iterator[PracticeCluster]:
    """A shared cluster of three nodes with one link. corosync is installed but not configured.

    Tests must leave all nodes running and no fault active.
    """
    with shared_cluster("all", Shape(installed=True)) as shared:
        yield shared


@pytest.fixture
def ring(practice: PracticeCluster) -> Iterator[PracticeCluster]:
    """The shared cluster with corosync running on all nodes. Injected faults are removed after the test."""
    names = [node.name for node in practice.nodes]
    if not has_own_conf(practice) or any(members(practice, name) != len(names) for name in names):
        form_ring(practice)
    yield practice
    practice_clusters.heal(name=practice.name)


@pytest.fixture
def practice_factory(possible: None) -> Iterator[PracticeFactory]:
    """A factory for practice clusters of other shapes. Each cluster has its own name and networks."""
    names: list[str] = []

    def start_cluster(
        *,
        nodes: int = 3,
        links: int = 1,
        bare: bool = True,
        user: str = practice_clusters.DEFAULT_USER,
        password_sudo: bool = False,
        qnetd: bool = False,
        release: str = "",
        pacemaker: bool = False,
        postgresql: bool = False,
    ) -> PracticeCluster:
        name = f"t{os.getpid()}-{len(names) + 1}"
        names.append(name)
        shape = Shape(nodes, links, not bare, user, password_sudo, qnetd, release, pacemaker, postgresql)
        made = practice_clusters.up(name, shape)
        return made if bare or release else lighten(made)

    try:
        yield start_cluster
    finally:
        for name in names:
            practice_clusters.down(name)
