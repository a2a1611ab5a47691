"""Installation commands for each distribution, run against stub package managers."""

import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from corotui.cluster.commands import ServiceManager
from corotui.cluster.model import Install, InstallMethod
from corotui.setup.prerequisites.checks import findings
from corotui.setup.prerequisites.package_checks import unavailable
from corotui.setup.prerequisites.packages import (
    install_command_to_type,
    install_packages,
    install_service,
    reinstall_corosync,
    restore_library,
)
from corotui.setup.source.package_managers import Dnf
from corotui.stack.facts.daemons import Service
from corotui.stack.facts.model import Clock, Corosync, NodeFacts, Os, PackageCheck, PackageUse
from tests.support.facts_builder import DEBIAN, facts, interface
from tests.support.isolation import isolated_path

ROCKY = Os("rocky", "9.3", "Rocky Linux 9.3", "rhel", "dnf", "x86_64")
CENTOS_6 = Os("centos", "6.10", "CentOS 6.10", "rhel", "yum", "x86_64")
RHEL_9 = Os("rhel", "9.4", "Red Hat Enterprise Linux 9.4", "rhel", "dnf", "x86_64")
AMAZON_2 = Os("amzn", "2", "Amazon Linux 2", "rhel", "yum", "x86_64")
AMAZON_2023 = Os("amzn", "2023", "Amazon Linux 2023", "rhel", "dnf", "x86_64")
SLES = Os("sles", "15.6", "SLES 15 SP6", "suse", "zypper", "x86_64")
LEAP = Os("opensuse-leap", "15.6", "openSUSE Leap 15.6", "suse", "zypper", "x86_64")
UNKNOWN = Os("void", "", "Void", "", "", "x86_64")
ALL = [DEBIAN, ROCKY, CENTOS_6, RHEL_9, AMAZON_2, AMAZON_2023, SLES, LEAP, UNKNOWN]


def node(os: Os, **changes: Any) -> NodeFacts:
    return replace(facts("node1", interface("eth0", "10.0.0.1/24")), os=os, **changes)


def run(line: str, path: Path) -> subprocess.CompletedProcess[str]:
    environ = {"PATH": isolated_path(path)}
    return subprocess.run(["sh", "-c", line], env=environ, capture_output=True, text=True, check=False)


def program(folder: Path, name: str, text: str) -> None:
    (folder / name).write_text(f'#!/bin/sh\necho "{name} $*" >>{folder}/log\n{text}\n')
    (folder / name).chmod(0o755)


def log(folder: Path) -> list[str]:
    return (folder / "log").read_text().splitlines()


def test_install_on_debian_masks_services_and_unmasks_them_after_a_failure(tmp_path: Path) -> None:
    update, install = install_service(node(DEBIAN))
    program(tmp_path, "systemctl", "exit 0")
    program(tmp_path, "apt-get", 'case "$*" in *install*) exit 7 ;; esac')
    program(tmp_path, "apt-cache", "exit 0")
    assert run(update, tmp_path).returncode == 0
    assert run(install, tmp_path).returncode == 7
    words = [line.split(" -o ")[0] for line in log(tmp_path)]
    assert words == [
        "apt-get -q",
        "apt-cache show corosync",
        "systemctl --runtime mask corosync.service pacemaker.service",
        "apt-get -q",
        "systemctl --runtime unmask corosync.service pacemaker.service",
    ]


def test_install_on_debian_installs_nothing_if_masking_services_fails(tmp_path: Path) -> None:
    _, install = install_service(node(DEBIAN))
    program(tmp_path, "systemctl", "exit 1")
    program(tmp_path, "apt-get", "exit 0")
    assert run(install, tmp_path).returncode == 1
    assert len(log(tmp_path)) == 1


def test_apt_update_retries_until_package_is_known(tmp_path: Path) -> None:
    program(tmp_path, "apt-get", "exit 0")
    program(tmp_path, "apt-cache", f"[ $(grep -c apt-get {tmp_path}/log) -gt 2 ]")
    program(tmp_path, "sleep", "exit 0")
    assert run(install_service(node(DEBIAN))[0], tmp_path).returncode == 0
    assert sum(line.startswith("apt-get") for line in log(tmp_path)) == 3
    program(tmp_path, "apt-cache", "exit 1")
    assert run(install_service(node(DEBIAN))[0], tmp_path).returncode == 100


def test_broken_unrelated_repository_does_not_fail_update(tmp_path: Path) -> None:
    program(tmp_path, "apt-get", "exit 100")
    program(tmp_path, "apt-cache", "exit 0")
    program(tmp_path, "sleep", "exit 0")
    assert run(install_service(node(DEBIAN))[0], tmp_path).returncode == 0
    assert sum(line.startswith("apt-get") for line in log(tmp_path)) == 4


def test_install_on_debian_with_sysv_init_does_not_start_services() -> None:
    assert install_service(node(DEBIAN, service_manager=ServiceManager.SYSV))[1].startswith("RUNLEVEL=1 ")


RHEL = "rhel-9-for-x86_64-highavailability"
BASEOS = "rhel-9-for-x86_64-baseos"
SUBSCRIBED = " ".join(f"{RHEL}{flavor}-rpms" for flavor in ("-debug", "-e4s", "-eus-debug", "-eus", "", "-source"))
RHEL_7 = "rhel-ha-for-rhel-7-server"


def package_tool(folder: Path, tool: str, listing: str, *, offers_corosync: bool = False) -> None:
    """Create a dnf or yum that prints `listing` as its repositories."""
    (folder / "repositories").write_text(listing)
    offer = "corosync.x86_64 3.1.7-1 mirror" if offers_corosync else ""
    cases = f"*repolist*) cat {folder}/repositories ;; *' list '*) echo {offer} ;;"
    program(folder, tool, f'case "$*" in {cases} esac')


def added_repositories(line: str) -> list[str]:
    return [word.removeprefix("--enablerepo=") for word in line.split() if word.startswith("--enablerepo=")]


@pytest.mark.parametrize(
    ("enabled", "disabled", "chosen"),
    [
        ("appstream baseos", "highavailability-debuginfo highavailability", "highavailability"),
        ("baseos", "ha", "ha"),
        ("BaseOS", "HighAvailability", "HighAvailability"),
        ("ol9_baseos_latest", "ol9_addons", "ol9_addons"),
        (f"{BASEOS}-rpms", SUBSCRIBED, f"{RHEL}-rpms"),
        (f"{BASEOS}-eus-rpms", SUBSCRIBED, f"{RHEL}-eus-rpms"),
        (f"{BASEOS}-e4s-rpms", SUBSCRIBED, f"{RHEL}-e4s-rpms"),
        (f"{BASEOS}-e4s-rpms {BASEOS}-rpms", SUBSCRIBED, f"{RHEL}-e4s-rpms"),
        (f"{BASEOS}-aus-rpms", SUBSCRIBED, f"{RHEL}-rpms"),
        (f"{BASEOS}-rpms", f"{BASEOS}-eus-rpms {SUBSCRIBED}", f"{RHEL}-rpms"),
        (f"{BASEOS}-eus-rpms {RHEL}-rpms", f"{RHEL}-e4s-rpms {RHEL}-eus-rpms", ""),
        (f"{BASEOS}-rpms", f"{RHEL}-eus-rpms", ""),
        ("rhel-9-baseos-rhui-rpms", f"{SUBSCRIBED} {RHEL}-debug-rhui-rpms {RHEL}-rhui-rpms", f"{RHEL}-rhui-rpms"),
        (f"rhui-{BASEOS}-e4s-rhui-rpms", f"{SUBSCRIBED} rhui-{RHEL}-e4s-rhui-rpms", f"rhui-{RHEL}-e4s-rhui-rpms"),
        (f"rhui-{RHEL}-e4s-rhui-rpms", SUBSCRIBED, ""),
        ("fedora", "highavailability-source", ""),
        ("", "", ""),
    ],
)
def test_added_repository_matches_baseos_unless_one_is_enabled(
    tmp_path: Path, enabled: str, disabled: str, chosen: str
) -> None:
    rows = [f"{name}  Its name  enabled " for name in enabled.split()]
    rows += [f"{name}  Its name  disabled" for name in disabled.split()]
    package_tool(tmp_path, "dnf", "\n".join(["repo id  repo name  status", *sorted(rows)]))
    (line,) = install_service(node(ROCKY))
    assert run(line, tmp_path).returncode == 0
    assert log(tmp_path)[-1].endswith(" -y install corosync")
    assert added_repositories(log(tmp_path)[-1]) == chosen.split()


def test_no_repository_is_added_if_an_enabled_one_offers_corosync(tmp_path: Path) -> None:
    package_tool(tmp_path, "dnf", "highavailability x disabled\nmirror x enabled", offers_corosync=True)
    assert run(install_service(node(ROCKY))[0], tmp_path).returncode == 0
    assert log(tmp_path)[-1] == "dnf -y install corosync"


def test_yum_repository_id_is_stripped_of_marker_and_suffix(tmp_path: Path) -> None:
    rows = (
        "!rhel-7-server-rpms/7Server/x86_64 x enabled: 34,000",
        f"{RHEL_7}-eus-rpms/7Server/x86_64 x disabled",
        f"!{RHEL_7}-rpms/7Server/x86_64 x disabled",
    )
    package_tool(tmp_path, "yum", "\n".join(rows))
    assert run(install_service(node(CENTOS_6))[0], tmp_path).returncode == 0
    assert added_repositories(log(tmp_path)[-1]) == [f"{RHEL_7}-rpms"]


def test_every_package_command_enables_the_repository(tmp_path: Path) -> None:
    rocky = node(ROCKY, packages={"corosync": "3.1.7-1"})
    package_tool(tmp_path, "dnf", "highavailability x disabled")
    program(tmp_path, "ldconfig", "exit 0")
    program(tmp_path, "rpm", "echo libqb")
    manager = Dnf("dnf")
    for line in (
        install_packages(rocky, ("corosync-qdevice",))[-1],
        install_command_to_type(rocky, "sbd"),
        reinstall_corosync(rocky)[-1],
        restore_library(rocky, "libqb.so.100")[-1],
        manager.install_tools(["libknet1-devel"]),
        manager.dry_run(["/a.rpm"]),
        manager.install(["/a.rpm"]),
        manager.restore([], {"corosync": "3.1.7-1"}),
    ):
        (tmp_path / "log").unlink(missing_ok=True)
        assert run(line, tmp_path).returncode == 0
        changes = [call for call in log(tmp_path) if "install " in call]
        assert [added_repositories(call) for call in changes] == [["highavailability"]], line


@pytest.mark.parametrize("os", [AMAZON_2, AMAZON_2023])
def test_amazon_linux_installs_from_its_repositories_or_suggests_source_build(tmp_path: Path, os: Os) -> None:
    (found,) = findings({"node1": node(os)}, Install())
    (line,) = found.remedies[0].commands
    package_tool(tmp_path, os.package_tool, "amazonlinux x enabled")
    assert run(line, tmp_path).returncode == 0
    assert log(tmp_path)[-1] == f"{os.package_tool} -y install corosync"
    program(tmp_path, os.package_tool, "exit 1")
    failed = run(line, tmp_path)
    assert failed.returncode == 1
    assert 'method = "source"' in failed.stderr


def test_unknown_distribution_has_manual_remedy() -> None:
    (found,) = findings({"node1": node(UNKNOWN)}, Install())
    assert (found.code, found.remedies[0].commands) == ("corosync-missing", ())
    assert "manually" in found.remedies[0].manual


@pytest.mark.parametrize(
    ("os", "repository"), [(RHEL_9, "rhel-9-for-x86_64-highavailability-rpms"), (SLES, "sle-ha/15.6/x86_64")]
)
def test_unavailable_package_finding_names_the_required_repository(os: Os, repository: str) -> None:
    finding = unavailable(node(os), PackageCheck(PackageUse.CLUSTER, "corosync", False))
    assert repository in finding.remedies[0].manual


@pytest.mark.parametrize(("zypper_code", "returned"), [(0, 0), (4, 4), (102, 0), (104, 104), (106, 0), (107, 0)])
def test_zypper_informational_exit_codes_are_success(tmp_path: Path, zypper_code: int, returned: int) -> None:
    program(tmp_path, "zypper", f"exit {zypper_code}")
    (corosync,) = install_service(node(LEAP))
    (others,) = install_packages(node(SLES), ("a b", "c"))
    assert (run(corosync, tmp_path).returncode, run(others, tmp_path).returncode) == (returned, returned)
    line = "zypper --non-interactive install --no-recommends"
    assert log(tmp_path) == [f"{line} corosync", f"{line} a b c"]


@pytest.mark.parametrize("os", ALL, ids=lambda os: f"{os.id}{os.version}")
@pytest.mark.parametrize("service_manager", [ServiceManager.SYSTEMD, ServiceManager.SYSV])
def test_every_remedy_command_is_valid_shell(os: Os, service_manager: ServiceManager) -> None:
    nodes = {
        f"node{n}": replace(
            node(os, service_manager=service_manager),
            node=f"node{n}",
            clock=Clock(9000.0 * n, 1.0, False),
            corosync=Corosync() if n < 3 else Corosync("3.1.7", "/x", conf=LOGGING, service=Service("loaded")),
        )
        for n in (1, 2, 3)
    }
    lines = [
        line
        for method in InstallMethod
        for found in findings(nodes, Install(method))
        for remedy in found.remedies
        for line in (*remedy.commands, remedy.verify)
        if line
    ]
    assert lines
    for line in lines:
        done = subprocess.run(["sh", "-n", "-c", line], capture_output=True, text=True, check=False)
        assert (done.returncode, done.stderr) == (0, ""), line


LOGGING = "logging {\n to_logfile: yes\n logfile: /var/log/cluster/corosync.log\n}\n"
