"""Installation, upgrade and rollback with Debian's real dnf and rpm, on a node that identifies itself as RHEL 9."""

import os
from collections.abc import Iterator
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from corotui import practice as practice_clusters
from corotui.errors import WorkError
from corotui.practice import PracticeCluster, Shape
from corotui.setup.prerequisites.packages import install_packages
from corotui.setup.source.versions import UpgradeOffer, query_upgrade_offer, query_versions
from tests.support.nodes.cli_runner import corotui, directory, document, healthy, printed_plan
from tests.support.nodes.dnf_repositories import FAILING, NEW, OLD, configure_repositories, set_up_dnf
from tests.support.nodes.ring_setup import conf_text, inside
from tests.support.nodes.shells import facts_of, shells_to

pytestmark = [pytest.mark.nodes, pytest.mark.timeout(1200)]

NODE = "node1"
BASEOS = "rhel-9-for-x86_64-baseos-rpms"
HA = "rhel-9-for-x86_64-highavailability"


def subscribe(practice: PracticeCluster, folder: str) -> None:
    """Offer `folder` as the disabled HA repository. The streams that dnf lists before it answer with 404."""
    disabled = {f"{HA}-e4s-rpms": "missing", f"{HA}-eus-rpms": "missing", f"{HA}-rpms": folder}
    configure_repositories(practice, NODE, {BASEOS: "empty"}, disabled)


def installed(practice: PracticeCluster) -> list[str]:
    """Return the versions of corosync, corosynclib and libknet1."""
    return inside(practice, NODE, "rpm -q --qf '%{VERSION}-%{RELEASE} ' corosync corosynclib libknet1").split()


def upgrade(path: Path, version: str) -> CompletedProcess[str]:
    return corotui("upgrade", path, "--to", version, "--allow-quorum-loss", "--yes", "--json")


@pytest.fixture(scope="module")
def rhel(possible: None) -> Iterator[PracticeCluster]:
    name = f"t{os.getpid()}-dnf"
    try:
        practice = practice_clusters.up(name, Shape(nodes=1, installed=True))
        set_up_dnf(practice, NODE)
        yield practice
    finally:
        practice_clusters.down(name)


@pytest.fixture(scope="module")
def applied(rhel: PracticeCluster, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory of a running cluster, for which `apply` has installed corosync from the HA repository."""
    subscribe(rhel, "old")
    path = directory(rhel, tmp_path_factory.mktemp("dnf") / "db")
    toml = path / "cluster.toml"
    toml.write_text(toml.read_text().partition("[install]")[0])
    (path / "corosync.conf").write_text(conf_text(rhel))
    done = corotui("apply", path, "--yes")
    assert done.returncode == 0, done.stderr
    assert installed(rhel)[0] == OLD
    return path


@pytest.fixture
def db(rhel: PracticeCluster, applied: Path) -> Path:
    """The cluster, running the old packages."""
    if installed(rhel)[0] != OLD:
        downgrade = "rpm -U --oldpackage --replacepkgs /srv/rpm/old/*/*.rpm"
        inside(rhel, NODE, f"{downgrade}; systemctl reset-failed; systemctl restart corosync")
    return applied


async def test_other_cluster_packages_come_from_disabled_repository(rhel: PracticeCluster, db: Path) -> None:
    subscribe(rhel, "old")
    async with shells_to(rhel) as shells:
        (line,) = install_packages((await facts_of(shells))[NODE], ("corosync-qdevice",))
        (await shells[NODE].run(line, privileged=True)).expect()
    inside(rhel, NODE, "rpm -e corosync-qdevice")


async def test_query_uses_enabled_mirror_and_fails_if_needed_repository_is_broken(
    rhel: PracticeCluster, db: Path
) -> None:
    async with shells_to(rhel) as shells:
        facts = (await facts_of(shells))[NODE]
        configure_repositories(rhel, NODE, {"mirror": "all"}, {"highavailability": "missing"})
        assert (await query_versions(facts, shells[NODE])).installable_versions() == (FAILING, NEW, OLD)
        subscribe(rhel, "missing")
        with pytest.raises(WorkError, match=f"{HA}-rpms"):
            await query_versions(facts, shells[NODE])
        subscribe(rhel, "empty")
        assert (await query_versions(facts, shells[NODE])).installable_versions() == ()


def test_ready_reports_repository_that_it_could_not_query(rhel: PracticeCluster, db: Path) -> None:
    subscribe(rhel, "missing")
    assert f"{HA}-rpms" in corotui("ready", db).stdout


async def test_new_corosync_is_tested_if_temporary_directories_are_noexec(rhel: PracticeCluster, db: Path) -> None:
    subscribe(rhel, "new")
    inside(rhel, NODE, "mount -t tmpfs -o noexec tmpfs /tmp; mount -t tmpfs -o noexec tmpfs /var/tmp")
    try:
        async with shells_to(rhel) as shells:
            facts = (await facts_of(shells))[NODE]
            assert await query_upgrade_offer(facts, shells[NODE]) == UpgradeOffer(FAILING, not_tested_because="")
        assert inside(rhel, NODE, "find /tmp /var/tmp /var/lib -maxdepth 1 -name 'corotui.*'") == ""
    finally:
        inside(rhel, NODE, "umount /tmp /var/tmp")


def test_failed_node_is_rolled_back_without_any_repository(rhel: PracticeCluster, db: Path) -> None:
    subscribe(rhel, "all")
    before = installed(rhel)
    # The repositories disappear when corosync is started, which is after the installation.
    withdraw = "[Service]\\nExecStartPre=-/bin/mv /srv/rpm/all /srv/rpm/withdrawn\\n"
    folder = "/run/systemd/system/corosync.service.d"
    inside(rhel, NODE, f"mkdir -p {folder}; printf '{withdraw}' >{folder}/test.conf; systemctl daemon-reload")
    try:
        done = upgrade(db, FAILING)
    finally:
        inside(rhel, NODE, f"rm -r {folder}; systemctl daemon-reload; mv /srv/rpm/withdrawn /srv/rpm/all")
    assert printed_plan(done)["impact"]["rollback"] == "failed-node"
    assert document(done)["result"] == "failed", done.stdout
    assert installed(rhel) == before
    healthy(db)


def test_upgrade_without_old_packages_plans_no_rollback(rhel: PracticeCluster, db: Path) -> None:
    subscribe(rhel, "new")
    done = upgrade(db, NEW)
    assert done.returncode == 0, done.stdout + done.stderr
    assert printed_plan(done)["impact"]["rollback"] == "none"
    assert installed(rhel) == [NEW, NEW, "1.30-1.el9"]
    assert inside(rhel, NODE, "ls /var/lib/corotui 2>/dev/null || :") == ""
    healthy(db)
    subscribe(rhel, "old")
    assert printed_plan(corotui("upgrade", db, "--dry-run", "--json"))["empty"], "it must not plan a downgrade"
