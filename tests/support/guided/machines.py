"""Start the machines of a case: nodes without corosync, their networks and their apt repository."""

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from corotui import practice as practice_clusters
from corotui.practice import PracticeCluster, PracticeNode, Shape
from corotui.practice.lifecycle import load_running
from tests.support.guided.cases import Case
from tests.support.guided.networks import Link, configure_link, links_of
from tests.support.guided.software import Software
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.practice_factory import QUICK_COMMANDS
from tests.support.nodes.quick_builds import quicken_builds
from tests.support.nodes.ring_setup import inside

REPOSITORY = "/srv/packages"
_USE_REPOSITORY = f"""
echo 'deb [trusted=yes] file:{REPOSITORY} ./' >/etc/apt/sources.list
rm -f /var/cache/apt/archives/*.deb /var/cache/apt/*.bin
apt-get -q update
"""


@dataclass(frozen=True)
class Machines:
    """The future members of the cluster, and the links that the operator wants."""

    practice: PracticeCluster
    links: list[Link]

    @property
    def victim(self) -> PracticeNode:
        """The node that has the obstacle, if only one node has it."""
        return self.practice.nodes[-1]


@contextmanager
def started_machines(case: Case, software: Software) -> Iterator[Machines]:
    count = int(case.nodes)
    routers = 1 if case.topology == "routed" else 0
    shape = Shape(count + routers, int(case.links) + 1, password_sudo=case.obstacle == "sudo-password")
    name = f"t{os.getpid()}-guided"
    try:
        with_router = practice_clusters.up(name, shape)
        practice = replace(with_router, nodes=with_router.nodes[:count])
        links = links_of(case, practice)
        for link in links:
            configure_link(practice, link, router=with_router.nodes[-1])
        on_all(practice, QUICK_COMMANDS)
        offline = practice.nodes
        if case.method == "source" and software.built is None:
            quicken_builds(practice)
            offline = practice.nodes[1:]  # the build node needs the distribution's compiler
        for node in offline:
            root = load_running(name).resources_of(node.name).root
            shutil.copytree(software.repository, Path(root + REPOSITORY))
            inside(practice, node.name, _USE_REPOSITORY)
        yield Machines(practice, links)
    finally:
        practice_clusters.down(name)
