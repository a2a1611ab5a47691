"""Each prerequisite finding, tested on both sides of its condition."""

from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest

from corotui.cluster.commands import ServiceManager
from corotui.cluster.finding import Finding, Severity
from corotui.cluster.gaps import QueryGap, Topic
from corotui.cluster.model import Install, InstallMethod
from corotui.setup.prerequisites import build_node
from corotui.setup.prerequisites.checks import findings
from corotui.setup.prerequisites.corosync import is_installed
from corotui.setup.prerequisites.node import findings as node_findings
from corotui.stack.facts.daemons import Service
from corotui.stack.facts.model import Clock, Corosync, Disk, NodeFacts, Os, PackageCheck, PackageUse, PortUse
from tests.support.facts_builder import facts, interface

MIB = 1 << 20
PACKAGE = Install()
SOURCE = Install(InstallMethod.SOURCE)
PRESENT = Install(InstallMethod.PRESENT)
INSTALLED = Corosync("3.1.7", "/usr/sbin/corosync", service=Service("loaded", "inactive", "dead", "enabled", 0))
RUNNING = replace(INSTALLED, running=1, conf="totem {\n cluster_name: db\n}\nnodelist {\n node {\n }\n node {\n }\n}\n")


def node(name: str = "node1", **changes: Any) -> NodeFacts:
    """Return a node with eth0 and corosync installed. `changes` overrides fields."""
    number = name[-1]
    base = facts(name, interface("eth0", f"10.77.0.{number}/24"), corosync=INSTALLED)
    return replace(base, **changes)


def codes(*nodes: NodeFacts, install: Install = PACKAGE) -> list[str]:
    return [found.code for found in findings({item.node: item for item in nodes}, install)]


def only(code: str, *nodes: NodeFacts, install: Install = PACKAGE) -> Finding:
    (found,) = [item for item in findings({item.node: item for item in nodes}, install) if item.code == code]
    return found


def test_healthy_cluster_has_no_findings() -> None:
    assert codes(node("node1"), node("node2"), node("node3")) == []


def test_missing_root_access_is_an_error() -> None:
    found = only("not-root", node(root=False))
    assert found.severity is Severity.ERROR
    assert found.remedies[0].commands == ()
    assert "set-login --sudo" in found.remedies[0].manual


def test_unknown_service_manager_is_reported() -> None:
    assert codes(node(service_manager=ServiceManager.UNKNOWN)) == ["service-manager-unknown"]
    assert codes(node(service_manager=ServiceManager.SYSV)) == []


@pytest.mark.parametrize("install", [PACKAGE, PRESENT])
def test_corosync_missing_is_an_error(install: Install) -> None:
    bare = node(corosync=Corosync())
    assert only("corosync-missing", bare, install=install).severity is Severity.ERROR
    assert not is_installed(bare)
    assert is_installed(node())


def test_missing_corosync_is_only_informational_if_it_will_be_built_from_source() -> None:
    assert only("corosync-missing", node(corosync=Corosync()), install=SOURCE).severity is Severity.INFO


def test_missing_corosync_finding_has_no_install_command_if_corosync_should_be_preinstalled() -> None:
    assert only("corosync-missing", node(corosync=Corosync()), install=PRESENT).remedies[0].commands == ()


def test_missing_library_is_reported_as_broken_corosync() -> None:
    output = (
        "path /usr/sbin/corosync\ncorosync: error while loading shared libraries: libqb.so.100: "
        "cannot open shared object file: No such file or directory"
    )
    broken = node(corosync=Corosync(path="/usr/sbin/corosync"), not_understood={"version": output})
    found = only("corosync-broken", broken)
    assert "libqb.so.100" in found.why
    assert found.remedies[0].commands == ("ldconfig",)
    assert "corosync-missing" not in codes(broken)


@pytest.mark.parametrize(("version", "old"), [("1.3.6", True), ("0.95", True), ("1.4.10", False), ("2.4.6", False)])
def test_corosync_before_1_4_is_too_old(version: str, old: bool) -> None:
    assert ("corosync-too-old" in codes(node(corosync=replace(INSTALLED, version=version)))) is old


def test_only_major_version_mismatch_is_an_error() -> None:
    def with_version(name: str, version: str) -> NodeFacts:
        return node(name, corosync=replace(INSTALLED, version=version))

    found = only("corosync-series-differ", with_version("node1", "2.4.6"), with_version("node2", "3.1.7"))
    assert found.severity is Severity.ERROR
    assert "node1 2.4.6" in found.what
    assert codes(with_version("node1", "3.1.5"), with_version("node2", "3.1.7")) == ["corosync-versions-differ"]
    assert codes(with_version("node1", "3.1.7"), with_version("node2", "3.1.7")) == []


def test_missing_service_is_reported() -> None:
    assert codes(node(corosync=replace(INSTALLED, service=Service("not-found")))) == ["corosync-service-missing"]
    assert codes(node(corosync=replace(INSTALLED, service=Service()))) == [], "systemd did not respond"


def test_masked_service_has_unmask_remedy() -> None:
    found = only("corosync-masked", node(corosync=replace(INSTALLED, service=Service("masked", "inactive"))))
    assert found.remedies[0].commands[1] == "systemctl --runtime unmask corosync.service"


def test_empty_crypto_model_list_is_reported() -> None:
    suse = Os("sles", "15.6", family="suse", package_tool="zypper")
    found = only("crypto-plugin-missing", node(os=suse, corosync=replace(INSTALLED, crypto=())))
    assert "libknet1-crypto-nss-plugin" in found.remedies[0].commands[0]
    assert codes(node(corosync=replace(INSTALLED, crypto=("nss",)))) == []
    assert codes(node(corosync=replace(INSTALLED, crypto=None))) == []


def test_running_cluster_is_distinguished_from_default_configuration() -> None:
    found = only("corosync-running", node(corosync=RUNNING))
    assert found.severity is Severity.INFO
    assert '"db", 2 nodes' in found.what
    assert codes(node(corosync=replace(RUNNING, sample=True))) == ["corosync-sample-running"]
    assert codes(node(corosync=replace(RUNNING, running=0))) == []
    assert "corosync-runs-twice" in codes(node(corosync=replace(RUNNING, running=2)))


@pytest.mark.parametrize("to_logfile", ["yes", "on", "no"])
def test_missing_log_directory_is_reported_only_if_logfile_is_set(to_logfile: str) -> None:
    conf = f"logging {{\n to_logfile: {to_logfile}\n logfile: /var/log/cluster/corosync.log\n}}\n"
    with_logfile = replace(INSTALLED, conf=conf)
    found = only("log-directory-missing", node(corosync=with_logfile))
    assert found.remedies[0].commands[0] == "install -d -m 0750 /var/log/cluster"
    assert codes(node(corosync=with_logfile, directories=("/var/log/cluster",))) == []
    assert codes(node(corosync=replace(INSTALLED, conf=conf.replace("logfile: /", "# logfile: /")))) == []
    assert codes(node(corosync=replace(with_logfile, sample=True))) == []


def test_pacemaker_and_selinux_are_informational() -> None:
    assert only("pacemaker-running", node(pacemaker_running=True)).severity is Severity.INFO
    assert only("selinux-enforcing", node(selinux="enforcing")).severity is Severity.INFO
    assert codes(node(selinux="permissive")) == []


@pytest.mark.parametrize(
    ("use", "taken"),
    [
        (PortUse("udp", "0.0.0.0", 5405, "python3"), True),
        (PortUse("udp", "*", 5405, "python3"), True),
        (PortUse("udp", "::", 5405, "python3"), True),
        (PortUse("udp", "10.77.0.1", 5405, "python3"), True),
        (PortUse("udp", "10.77.0.1", 5405, ""), True),
        (PortUse("udp", "10.77.0.1", 5405, "corosync"), False),
        (PortUse("udp", "127.0.0.1", 5405, "python3"), False),
        (PortUse("udp", "nonsense", 5405, "python3"), False),
        (PortUse("udp", "10.77.0.1", 5406, "python3"), False),
        (PortUse("tcp", "10.77.0.1", 5405, "python3"), False),
    ],
)
def test_port_conflict_is_reported_only_for_cluster_address_and_port(use: PortUse, taken: bool) -> None:
    assert ("port-in-use" in codes(node(ports=(use,)))) is taken


def test_port_conflict_is_reported_for_address_assigned_to_loopback_interface() -> None:
    use = PortUse("udp", "10.255.0.1", 5405, "python3")
    there = (interface("lo", "127.0.0.1/8", "10.255.0.1/32"), interface("eth0", "10.77.0.1/24"))
    assert "port-in-use" in codes(node(ports=(use,), interfaces=there))


def test_only_cluster_ports_are_checked() -> None:
    uses = tuple(PortUse("udp", "0.0.0.0", port, "python3") for port in (5405, 5505, 5506))
    found = findings({"node1": node(ports=uses)}, Install(), (5505, 5506))
    assert [item.place for item in found if item.code == "port-in-use"] == ["udp 5505", "udp 5506"]


@pytest.mark.parametrize(("user", "own"), [("", True), ("root", True), ("nobody", False)])
def test_root_socket_without_process_name_is_attributed_to_running_corosync(user: str, own: bool) -> None:
    use = PortUse("udp", "10.77.0.1", 5405, user=user)
    assert ("port-in-use" not in codes(node(corosync=RUNNING, ports=(use,)))) is own


def test_port_conflict_shows_process_and_user() -> None:
    use = PortUse("udp", "10.77.0.1", 5405, "process 7 (named corosync, not its daemon)", "nobody")
    found = findings({"node1": node(corosync=RUNNING, ports=(use,))}, Install())
    finding = next(item for item in found if item.code == "port-in-use")
    assert (finding.node, finding.place) == ("node1", "udp 5405")
    for text in (finding.what, finding.evidence[0].text):
        assert all(value in text for value in (use.process, "nobody", "5405", "10.77.0.1"))


@pytest.mark.parametrize(
    ("free", "severity"), [(4 * MIB, Severity.ERROR), (40 * MIB, Severity.WARNING), (64 * MIB, None)]
)
def test_severity_of_disk_finding_depends_on_free_space(free: int, severity: Severity | None) -> None:
    found = findings({"n": node(disks=(Disk("/dev/shm", free, 100 * MIB),))}, PACKAGE)
    assert [item.severity for item in found] == ([severity] if severity else [])


def test_pseudo_and_unrelated_disks_are_ignored_but_read_only_disk_is_reported() -> None:
    assert codes(node(disks=(Disk("/dev/shm", 0, 0), Disk("/tmp", 0, 100)))) == []
    assert codes(node(disks=(Disk("/var/lib/corosync", 1 << 40, 1 << 40, read_only=True),))) == ["disk-read-only"]


def clocked(name: str, offset: float, *, synchronised: bool | None = True, uncertainty: float = 10.0) -> NodeFacts:
    return node(name, clock=Clock(offset, uncertainty, synchronised))


def test_clock_offset_is_relative_to_other_nodes() -> None:
    found = only("clock-offset", clocked("node1", 0.0), clocked("node2", -2500.0), clocked("node3", 3.0))
    assert found.node == "node2"
    assert "2.5 s behind" in found.what
    assert [remedy.commands for remedy in found.remedies] == [()], "no remedy may step the clock automatically"
    assert codes(clocked("node1", 0.0), clocked("node2", 990.0), clocked("node3", 0.0)) == []
    assert codes(clocked("node1", 0.0), clocked("node2", 2500.0, uncertainty=2000.0)) == []


def test_wrong_clock_on_local_machine_is_not_reported_as_clock_offset_of_the_nodes() -> None:
    assert codes(clocked("node1", 9000.0), clocked("node2", 9010.0), clocked("node3", 8990.0)) == ["operator-clock"]


def test_unsynchronized_clocks_give_one_finding() -> None:
    assert only("clock-not-synchronised", clocked("node1", 0.0, synchronised=False)).node == "node1"
    both = only("clock-not-synchronised", *(clocked(f"node{n}", 0.0, synchronised=False) for n in (1, 2)))
    assert both.node is None
    assert "node1 and node2" in both.what
    assert "chrony" in both.remedies[0].manual
    assert codes(clocked("node1", 0.0, synchronised=None)) == []
    assert codes(node(clock=None)) == []


def test_build_dependencies_are_required_only_on_build_node() -> None:
    bare = [node(f"node{n}", corosync=Corosync()) for n in (1, 2)]
    found = only("build-package-missing", *bare, install=Install(InstallMethod.SOURCE, build_node="node2"))
    assert found.node == "node2"
    assert "gcc" in found.what
    assert "libnss3-dev" in found.remedies[0].commands[-1]
    tools = ("gcc", "make", "pkg-config", "groff", "xz")
    packages = dict.fromkeys(("libc6-dev", "zlib1g-dev", "libnss3-dev", "xz-utils"), "1")
    ready = node(corosync=Corosync(), commands=tools, packages=packages)
    assert codes(ready, install=SOURCE) == ["corosync-missing"]
    assert codes(node(), install=SOURCE) == []
    unknown = node(corosync=Corosync(), os=Os("void", "1"))
    assert "build-family-unknown" in codes(unknown, install=SOURCE)
    old = node(corosync=Corosync(), os=Os("centos", "7", family="rhel", package_tool="yum"))
    assert only("build-system-too-old", old, install=SOURCE).severity is Severity.ERROR
    assert "build-package-missing" not in codes(old, install=SOURCE)


@pytest.mark.parametrize(
    ("os", "names"),
    [
        (
            Os("rocky", "9.3", family="rhel", package_tool="dnf"),
            ("glibc-devel", "rpm-build", "zlib-devel", "nss-devel"),
        ),
        (Os("amzn", "2", family="rhel", package_tool="yum"), ("pkgconfig", "rpm-build", "nss-devel")),
        (Os("sles", "15", family="suse", package_tool="zypper"), ("glibc-devel", "rpm-build", "mozilla-nss-devel")),
    ],
)
def test_build_package_names_depend_on_distribution(os: Os, names: tuple[str, ...]) -> None:
    missing = build_node.missing_packages(node(os=os, commands=(), packages={}))
    assert set(names) <= set(missing)
    assert {"gcc", "make", "tar", "xz", "cpio"} <= set(missing)
    there = node(
        os=os, commands=("gcc", "make", "pkg-config", "tar", "gzip", "xz", "cpio"), packages=dict.fromkeys(names, "1")
    )
    assert set(build_node.missing_packages(there)) <= {"glibc-devel", "zlib-devel"} - set(names)


def test_empty_node_list_produces_no_findings() -> None:
    assert findings({}, PACKAGE) == ()
    assert findings({}, SOURCE) == ()


def test_hung_tool_and_truncated_output_are_reported() -> None:
    node_facts = replace(facts(), hung=("nft timed out",), left_out=("the output of `ports` was truncated",))
    found = {finding.code: finding.what for finding in node_findings({"node1": node_facts}, ())}
    assert all(text in found["tool-hung"] for text in ("node1", *node_facts.hung))
    assert all(text in found["answer-too-large"] for text in ("node1", *node_facts.left_out))


@pytest.mark.parametrize("manager", ["proxmox", "pcsd", "crmsh"])
def test_presence_of_another_cluster_management_tool_is_informational(manager: str) -> None:
    found = only(f"managed-by-{manager}", node(managers=(manager,)))
    assert (found.severity, found.node) == (Severity.INFO, "node1")
    assert "node1" in found.what
    assert found.why


def test_lock_of_the_package_manager_is_a_warning() -> None:
    check = PackageCheck(PackageUse.CLUSTER, "corosync", True, lock="It is held by process 7 (apt).")
    found = only("package-lock-held", replace(facts("node1"), package_checks=(check,)))
    assert (found.severity, found.node) == (Severity.WARNING, "node1")


def offered(name: str, version: str, **changes: Any) -> NodeFacts:
    return node(
        name,
        package_checks=(PackageCheck(PackageUse.CLUSTER, "Pacemaker", True, pacemaker_version=version),),
        **changes,
    )


@pytest.mark.parametrize(
    ("older", "newer", "is_reported"),
    [
        ("2.1.5-1+deb12u1", "3.0.0-2", True),
        ("1:2.1.6-4", "2.1.7~rc1-1", True),
        ("2.1.9-1", "2.1.10-1", False),
        ("(none)", "3.0.0-2", False),
    ],
)
def test_offered_releases_of_pacemaker_need_one_feature_set(older: str, newer: str, is_reported: bool) -> None:
    found = codes(offered("node1", older), offered("node2", newer), install=Install(pacemaker=True))
    assert ("pacemaker-releases-differ" in found) is is_reported


@pytest.mark.parametrize(("corosync", "severity"), [(INSTALLED, Severity.ERROR), (RUNNING, Severity.WARNING)])
def test_mixed_releases_of_pacemaker_stop_only_a_new_cluster(corosync: Corosync, severity: Severity) -> None:
    nodes = [node(f"node{n}", corosync=corosync, packages={"pacemaker": f"{n}.0.5-1"}) for n in (2, 3)]
    assert only("pacemaker-releases-differ", *nodes, install=Install(pacemaker=True)).severity is severity


def test_full_file_system_is_one_finding() -> None:
    disks = tuple(Disk(path, 0, 2000 * MIB) for path in ("/var/lib/corosync", "/var/log"))
    failed = PackageCheck(PackageUse.CLUSTER, "corosync", False, "E: You don't have enough free space")
    assert codes(node(disks=disks, package_checks=(failed,))) == ["disk-room"]


@pytest.mark.parametrize(
    ("corosync", "has_pacemaker", "is_reported"),
    [(INSTALLED, True, True), (INSTALLED, False, False), (RUNNING, True, False)],
    ids=["new", "Pacemaker will not start", "existing cluster"],
)
def test_resources_of_an_earlier_cluster_stop_a_new_one(corosync, has_pacemaker, is_reported) -> None:
    used = node(corosync=corosync, stored_resources=("db",), stored_nodes=("old1",))
    assert ("pacemaker-old-resources" in codes(used, install=Install(pacemaker=has_pacemaker))) is is_reported


def test_resources_of_nodes_whose_conf_is_unread_are_not_set_aside() -> None:
    used = node(corosync=INSTALLED, stored_resources=("db",))
    unread = replace(used, gaps=(QueryGap("node1", Topic.CONF, Mock()),))
    certain, likely = (only("pacemaker-old-resources", own, install=Install(pacemaker=True)) for own in (used, unread))
    assert (certain.basis.is_certain, likely.basis.is_certain, likely.severity) == (True, False, Severity.ERROR)
    assert set(likely.remedies).isdisjoint(certain.remedies)


def test_empty_dev_shm_of_a_container_is_too_small() -> None:
    assert codes(node(disks=(Disk("/dev/shm", 64 * MIB, 64 * MIB),))) == ["disk-room"]
