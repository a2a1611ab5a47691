"""The first day on each distribution, with its real package manager and repositories that follow its layout."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui import practice as practice_clusters
from corotui.changes.fence_devices.agents import plan_installation
from corotui.changes.fence_devices.requests import InstallAgentRequest
from corotui.changes.reboot.update_check import check_update
from corotui.cluster.events import ignore_event
from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster, Shape
from corotui.setup.source.installation import NodeInstallation, baseline_store_of
from corotui.setup.source.pipeline import make_build_plan
from corotui.setup.source.releases import BuildOptions, read_manifest, select_releases
from corotui.ssh.fanout import Shells
from tests.support.nodes import distribution_node
from tests.support.nodes.cli_runner import corotui, directory, document, healthy, printed_error, printed_plan
from tests.support.nodes.distribution_layouts import LAYOUTS, UNRELATED, Layout
from tests.support.nodes.distribution_node import NODE, become, configure, publish, run
from tests.support.nodes.ring_setup import conf_text
from tests.support.nodes.shells import facts_of, shells_to

pytestmark = [pytest.mark.nodes, pytest.mark.timeout(1200)]

UPDATES = {
    "apt": "apt-get update && apt-get -y -o Dpkg::Options::=--force-confold dist-upgrade",
    "dnf": "dnf -y upgrade",
    "dnf5": "dnf -y upgrade",
    "zypper": "zypper -n update",
}
"""The commands of the manual."""
IN_FULL_RUN = ("ubuntu-24.04", "rhel-9", "rocky-10-dnf5", "sles-15")
"""One layout for each package manager. The others are part of the acceptance series."""
SERIES = pytest.mark.acceptance


@pytest.fixture(scope="module")
def machine(possible: None) -> Iterator[PracticeCluster]:
    name = f"t{os.getpid()}-distributions"
    try:
        practice = practice_clusters.up(name, Shape(nodes=1, release="unstable"))
        distribution_node.set_up(practice)
        yield practice
    finally:
        practice_clusters.down(name)


def new_directory(machine: PracticeCluster, where: Path, install: str = "") -> Path:
    path = directory(machine, where / "db")
    set_install(path, install)
    (path / "corosync.conf").write_text(conf_text(machine))
    return path


def set_install(path: Path, install: str) -> None:
    toml = path / "cluster.toml"
    toml.write_text(f"{toml.read_text().partition('[install]')[0]}[install]\n{install}\n")


def installed(machine: PracticeCluster, layout: Layout) -> dict[str, str]:
    """Return the version of each installed package."""
    query = "dpkg-query -W" if layout.tool == "apt" else "rpm -qa --qf '%{NAME} %{VERSION}-%{RELEASE}\n'"
    return dict(line.split() for line in run(machine, query).splitlines() if len(line.split()) == 2)


def findings(path: Path) -> dict[str, dict]:
    return {finding["code"]: finding for finding in document(corotui("check", path, "--json"))["findings"]}


async def install_agent(machine: PracticeCluster, path: Path, agent: str) -> list[str]:
    """Run the installation of `fencing add`, and return the codes of its refusals."""
    async with shells_to(machine) as shells:
        cluster = Directory.open(path).read_cluster()
        plan = await plan_installation(InstallAgentRequest(agent), Shells(shells), cluster, await facts_of(shells))
        for line in plan.installations.get(NODE, ()):
            (await shells[NODE].run(line, privileged=True, timeout=120)).expect()
    return [refusal.code for refusal in plan.failed_checks]


async def install_build_dependencies(machine: PracticeCluster, path: Path) -> list[str]:
    """Run the first step of a build, and return the components that it would build."""
    async with shells_to(machine) as shells:
        facts = await facts_of(shells)
        releases = select_releases(read_manifest(), "3.1.9", ())
        (target,) = (await make_build_plan(shells, facts, releases, BuildOptions())).platforms
        assert target.check is not None
        assert target.check.can_install, target.check
        baselines = baseline_store_of(Directory.open(path))
        node = NodeInstallation(shells[NODE], facts[NODE], target.package_format, (), "", baselines, ignore_event)
        await node.install_tools(target.missing_dependencies, target.disabled_repositories)
    return [release.component for release in target.releases]


@pytest.mark.parametrize(
    "name", [name if name in IN_FULL_RUN else pytest.param(name, marks=SERIES) for name in LAYOUTS]
)
async def test_first_day_and_later_update(machine: PracticeCluster, tmp_path: Path, name: str) -> None:
    layout = LAYOUTS[name]
    become(machine, layout)
    path = new_directory(machine, tmp_path)
    if layout.extensions:
        before = installed(machine, layout)
        refused = corotui("apply", path, "--yes", "--json")
        assert printed_error(refused)["codes"] == ["package-unavailable"]
        assert (refused.returncode, installed(machine, layout)) == (4, before)
        configure(machine, layout, layout.repositories)

    done = corotui("apply", path, "--yes")
    assert done.returncode == 0, done.stdout + done.stderr
    assert installed(machine, layout)["corosync"] == "3.1.7-1"

    publish(machine, layout, release=2)
    done = corotui("upgrade", path, "--allow-quorum-loss", "--yes", "--json")
    assert done.returncode == 0, done.stdout + done.stderr
    assert printed_plan(done)["impact"]["rollback"] == "failed-node", printed_plan(done)
    assert installed(machine, layout)["corosync"] == "3.1.7-2"
    healthy(path)

    set_install(path, "pacemaker = true")
    found = findings(path)
    assert "package-unavailable" not in found
    run(machine, "\n".join(found["pacemaker-missing"]["remedies"][0]["commands"]))
    assert "pacemaker" in installed(machine, layout)
    if layout.tool == "apt":
        assert {"resource-agents-base", "resource-agents-extra"} <= installed(machine, layout).keys()

    refusals = await install_agent(machine, path, "fence_aws")
    assert refusals == ([] if layout.agent_package else ["fence-agent-missing"])
    assert not layout.agent_package or layout.agent_package in installed(machine, layout)

    built = await install_build_dependencies(machine, path)
    assert ("libqb" in built) == (layout.tool == "apt" or name == "amazon-2023")

    manager = {"apt": "apt-get -y", "zypper": "zypper -n"}.get(layout.tool, "dnf -y")
    run(machine, f"{manager} install {UNRELATED}")
    publish(machine, layout, release=3)
    run(machine, UPDATES[layout.tool])
    versions = installed(machine, layout)
    assert (versions["corosync"], versions[UNRELATED]) == ("3.1.7-3", "99-3")


@pytest.mark.parametrize("name", ["ubuntu-24.04", "rhel-9", "sles-15"])
def test_check_reports_missing_repository_and_changes_nothing(
    machine: PracticeCluster, tmp_path: Path, name: str
) -> None:
    layout = LAYOUTS[name]
    become(machine, layout)
    configure(machine, layout, list(layout.enabled)[-1:])
    state = "cat /etc/yum.repos.d/* 2>/dev/null; ls /var/lib/apt/lists; ls /var/tmp | grep corotui || :"
    before = run(machine, f"set +e; {state}")
    for install in ('method = "package"', 'method = "source"'):
        path = new_directory(machine, tmp_path / install[10:-1], install)
        finding = findings(path)["package-unavailable"]
        assert finding["severity"] == "error"
        assert finding["evidence"][0]["text"]
    assert printed_error(corotui("build", path, "--json"))["codes"] == ["package-unavailable"]
    assert run(machine, f"set +e; {state}") == before


def test_build_is_refused_before_it_starts_if_node_needs_signatures(machine: PracticeCluster, tmp_path: Path) -> None:
    become(machine, LAYOUTS["rhel-9"])
    run(machine, "echo localpkg_gpgcheck=1 >>/etc/dnf/dnf.conf")
    path = new_directory(machine, tmp_path, 'method = "source"')
    assert {"signed-packages-only", "repository-disabled"} <= findings(path).keys()
    assert corotui("apply", path, "--yes").returncode == 4
    assert printed_error(corotui("build", path, "--install", "--json"))["codes"] == ["signed-packages-only"]
    assert installed(machine, LAYOUTS["rhel-9"]) == {}


@pytest.mark.parametrize("name", ["rhel-9", "rocky-10-dnf5"])
async def test_update_that_a_disabled_repository_breaks_is_found_in_advance(
    machine: PracticeCluster, name: str
) -> None:
    layout = LAYOUTS[name]
    repository = next(iter(layout.disabled))
    become(machine, layout)
    run(machine, f"dnf -y --enablerepo={repository} install corosync")  # as corotui 0.3.0 did
    async with shells_to(machine) as shells:
        check = await check_update(shells[NODE], "dnf")
        assert (check.disabled_repository, check.error) == (repository, "")
        publish(machine, layout, release=2)
        assert "corosynclib" in (await check_update(shells[NODE], "dnf")).error
        configure(machine, layout, (*layout.enabled, repository))
        check = await check_update(shells[NODE], "dnf")
        assert (check.disabled_repository, check.error) == ("", "")
