"""Practice clusters for tests: one that they share, and others on demand."""

from __future__ import annotations

import os
from collections.abc import Iterator
from functools import cache
from unittest.mock import patch

import pytest

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, Shape, host_requirements, image
from tests.support.nodes.practice_factory import PracticeFactory, clear_after_killed_runs, lighten, shared_cluster
from tests.support.nodes.ring_setup import form_ring, has_own_conf, members


@pytest.fixture(scope="session", autouse=True)
def possible() -> None:
    """Tests on nodes are skipped where no namespaces can be had, but not in CI: there that is a failure."""
    reasons = host_requirements.unmet_requirements()
    if reasons and os.environ.get("CI"):
        pytest.fail(" ".join(reasons))
    if reasons:
        pytest.skip(" ".join(reasons))
    clear_after_killed_runs()


@pytest.fixture(scope="package", autouse=True)
def _archives_asked_once() -> Iterator[None]:
    """apt takes a second to name this machine's archives, for each cluster."""
    with patch.object(image, "spec_of_this_machine", cache(image.spec_of_this_machine)):
        yield


@pytest.fixture(scope="package")
def practice(possible: None) -> Iterator[PracticeCluster]:
    """Three nodes, one link, corosync's package installed and nothing configured; shared by the tests on nodes.

    A test leaves it as good as it found it: nodes up, no fault in force.
    """
    with shared_cluster("all", Shape(installed=True)) as shared:
        yield shared


@pytest.fixture
def ring(practice: PracticeCluster) -> Iterator[PracticeCluster]:
    """The shared cluster with one ring of all its nodes; faults that the test put into force are taken out."""
    names = [node.name for node in practice.nodes]
    if not has_own_conf(practice) or any(members(practice, name) != len(names) for name in names):
        form_ring(practice)
    yield practice
    practice_clusters.heal(name=practice.name)


@pytest.fixture
def practice_factory(possible: None) -> Iterator[PracticeFactory]:
    """Practice clusters of other shapes. Each has a name and networks of its own."""
    names: list[str] = []

    def bring_up(
        *,
        nodes: int = 3,
        links: int = 1,
        bare: bool = True,
        user: str = practice_clusters.DEFAULT_USER,
        password_sudo: bool = False,
        qnetd: bool = False,
        release: str = "",
        pacemaker: bool = False,
    ) -> PracticeCluster:
        name = f"t{os.getpid()}-{len(names) + 1}"
        names.append(name)
        made = practice_clusters.up(name, Shape(nodes, links, not bare, user, password_sudo, qnetd, release, pacemaker))
        return made if bare or release else lighten(made)

    try:
        yield bring_up
    finally:
        for name in names:
            practice_clusters.down(name)
