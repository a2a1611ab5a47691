"""Parsing of complete script output, recorded on Debian 12 or written from documented formats for other systems."""

import json
import re
from dataclasses import replace
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.finding import Severity
from corotui.cluster.model import Install
from corotui.ssh.remote_script import split_sections
from corotui.stack.facts import gather, machine
from corotui.stack.facts.daemons import DaemonProcess, Service, pacemaker_follows, processes, service
from corotui.stack.facts.model import Cloud, NodeFacts, PortUse, from_json, to_json
from tests.support.facts_builder import ips
from tests.support.recorders.codes import prerequisite_findings

FIXTURES = Path(__file__).parents[2] / "fixtures" / "facts"
RECORDED = ["debian12-package.txt", "debian12-ring-firewall.txt"]
HANDWRITTEN = ["centos6-corosync-1.4-by-hand.txt", "rocky9-by-hand.txt"]


def sections(output: bytes) -> dict[str, str]:
    return {name: section.text for name, section in split_sections(output, "MARK").items()}


def read(name: str, *names: str) -> NodeFacts:
    found = sections((FIXTURES / name).read_bytes())
    return gather.parse_facts("node1", found, names=names, sent=1_700_000_000.0, received=1_700_000_001.0)


@pytest.mark.parametrize("name", [*RECORDED, *HANDWRITTEN])
def test_output_is_fully_parsed_and_survives_json_round_trip(name: str) -> None:
    facts = read(name)
    assert facts.not_understood == {}
    assert facts.root
    assert facts.interfaces
    assert facts.own_name
    facts = replace(facts, cloud=Cloud("ec2", security_groups=("a",)))
    assert from_json(json.loads(json.dumps(to_json(facts)))) == facts


def test_debian_with_fresh_package_is_parsed() -> None:
    facts = read("debian12-package.txt", "node1", "node2", "nowhere.invalid")
    assert (facts.os.id, facts.os.version, facts.os.family, facts.os.package_tool) == ("debian", "12", "debian", "apt")
    assert (facts.user, facts.uid, facts.root) == ("ec2-user", 1000, True)
    assert facts.service_manager == "systemd"
    assert facts.corosync.version == "3.1.7"
    assert facts.corosync.sample
    assert facts.corosync.crypto == ("nss", "openssl")
    assert facts.corosync.running == 0
    assert facts.corosync.service == Service("loaded", "inactive", "dead", "disabled", 0)
    assert facts.corosync.conf is not None
    assert facts.corosync.conf.endswith("# ...\n}\n")
    assert facts.corosync.conf_file is not None
    assert facts.corosync.conf_file.size == len(facts.corosync.conf)
    assert facts.corosync.conf_file.mode == 0o644
    assert facts.corosync.authkey is None
    assert facts.corosync.tools == (
        "corosync-cmapctl",
        "corosync-cfgtool",
        "corosync-quorumtool",
        "corosync-keygen",
    )
    assert facts.resolves == {"node1": ips("10.77.4.1"), "node2": ips("10.77.4.2"), "nowhere.invalid": ()}
    assert facts.default_route == "10.77.4.254 dev eth0"
    assert facts.packages["corosync"] == "3.1.7-1+deb12u2"
    assert facts.directories == ("/var/lib/corosync", "/var/log/corosync")
    assert facts.clock is not None
    assert facts.clock.synchronised is False
    assert [str(a.network) for _, a in facts.routable_addresses()] == ["10.77.4.0/24", "10.78.4.0/24"]


def test_debian_cluster_node_with_firewall_is_parsed() -> None:
    facts = read("debian12-ring-firewall.txt")
    assert facts.corosync.running == 1
    assert not facts.corosync.sample
    assert facts.corosync.authkey is not None
    assert (facts.corosync.authkey.size, facts.corosync.authkey.mode) == (256, 0o400)
    assert PortUse("udp", "10.77.4.1", 5405, "corosync") in facts.ports
    (firewall,) = facts.firewalls
    assert (firewall.tool, firewall.active) == ("nftables", True)
    found = {item.code: item for item in prerequisite_findings({"node1": facts}, Install())}
    assert found["host-firewall"].severity is Severity.ERROR
    assert "counter packets" in found["host-firewall"].evidence[0].text
    assert "corosync-running" in found
    assert "port-in-use" not in found


def test_centos_6_with_corosync_1_is_parsed() -> None:
    facts = read("centos6-corosync-1.4-by-hand.txt")
    assert (facts.os.id, facts.os.version, facts.os.family, facts.os.package_tool) == ("centos", "6.10", "rhel", "yum")
    assert facts.service_manager == "sysv"
    assert facts.corosync.version == "1.4.7"
    assert facts.corosync.crypto is None
    assert facts.corosync.tools[-1] == "corosync-objctl"
    assert facts.corosync.service == Service("loaded", "active", "", "enabled", None)
    assert facts.default_route == "10.0.0.1 dev eth0"
    assert facts.own_name == ips("127.0.0.1")
    assert facts.ports == (PortUse("udp", "10.0.0.11", 5405, user="root"),)
    assert facts.cloud == Cloud("ec2", "i-0123456789abcdef0", "t1.micro", "us-east-1", ("default", "cluster"))
    assert facts.packages == {"corosync": "1.4.7-6.el6", "corosynclib": "1.4.7-6.el6", "nss-devel": "3.44.0-7.el6_10"}
    assert [firewall.tool for firewall in facts.firewalls if firewall.active] == ["iptables"]
    assert {disk.path for disk in facts.disks if disk.read_only} == {"/var/log"}
    found = {item.code for item in prerequisite_findings({"node1": facts}, Install())}
    assert found == {"corosync-running", "host-firewall", "disk-read-only"}


def test_rocky_9_is_parsed() -> None:
    facts = read("rocky9-by-hand.txt", "db")
    assert (facts.os.id, facts.os.family, facts.os.package_tool, facts.os.arch) == ("rocky", "rhel", "dnf", "aarch64")
    assert facts.selinux == "enforcing"
    assert facts.resolves == {"db": ()}
    (_, address), (_, temporary) = facts.routable_addresses()
    assert str(address.network) == "172.31.0.0/20"
    assert temporary.secondary
    assert PortUse("udp", "172.31.4.10%ens5", 68, "NetworkManager") in facts.ports
    assert {firewall.tool: firewall.active for firewall in facts.firewalls} == {"firewalld": True, "nftables": True}
    assert facts.clock is not None
    assert facts.clock.synchronised is True
    found = {item.code: item for item in prerequisite_findings({"node1": facts}, Install())}
    assert set(found) == {"corosync-missing", "host-firewall", "selinux-enforcing"}
    assert found["host-firewall"].place == "firewalld zone public"
    assert "-y install corosync" in found["corosync-missing"].remedies[0].commands[0]


def test_unparsed_text_is_kept_by_section() -> None:
    facts = gather.parse_facts(
        "node1",
        {"addresses": "nothing of ip", "disks": "/etc what\n"},
        sent=0.0,
        received=0.0,
    )
    assert set(facts.not_understood) == {"addresses", "disks"}
    assert facts.interfaces == ()
    assert facts.clock is None


def test_error_output_of_a_broken_corosync_binary_is_kept() -> None:
    output = "path /usr/sbin/corosync\ncorosync: error while loading shared libraries: libqb.so.100: no\n"
    facts = gather.parse_facts("node1", {"version": output}, sent=0.0, received=0.0)
    assert (facts.corosync.version, facts.corosync.path) == ("", "/usr/sbin/corosync")
    assert "shared libraries" in facts.not_understood["version"]


def test_configuration_bytes_are_preserved() -> None:
    conf = bytes(range(256)) + b"\r\nno newline at the end"
    files = sections(b"MARK begin conf\n%b\nMARK end conf 0\n" % conf)
    assert gather.parse_facts("n", files, sent=0.0, received=0.0).corosync.conf is None
    files["conf-file"] = "stat 277 644 root root"
    assert gather.parse_facts("n", files, sent=0.0, received=0.0).corosync.conf == conf.decode("latin-1")
    empty = gather.parse_facts("n", {"conf": "", "conf-file": "stat 0 644 root root"}, sent=0.0, received=0.0)
    assert empty.corosync.conf == ""


NAMES = sorted({name for file in RECORDED for name in sections((FIXTURES / file).read_bytes())})


@given(st.dictionaries(st.sampled_from(NAMES), st.text(max_size=200)))
def test_arbitrary_output_is_parsed(found: dict[str, str]) -> None:
    facts = gather.parse_facts("node1", found, names=("a", "b"), sent=1.0, received=2.0)
    assert from_json(to_json(facts)) == facts
    prerequisite_findings({"node1": facts}, Install())


@given(st.sampled_from([*RECORDED, *HANDWRITTEN]), st.data())
def test_output_with_missing_part_is_parsed(name: str, data: st.DataObject) -> None:
    raw = (FIXTURES / name).read_bytes()
    at = data.draw(st.integers(0, len(raw)))
    length = data.draw(st.integers(0, 600))
    facts = gather.parse_facts("n", sections(raw[:at] + raw[at + length :]), sent=1.0, received=2.0)
    assert from_json(to_json(facts)) == facts


@pytest.mark.parametrize(
    ("users", "holder"),
    [
        ('(("corosync",pid=65,fd=8))', "corosync"),
        ('(("systemd",pid=1,fd=3),("corosync",pid=65,fd=8))', "corosync"),
        ('(("corosync",pid=99,fd=8))', "process 99 (named corosync, not its daemon)"),
        ('(("corosync",pid=6",pid=99,fd=8))', ""),
        ('(("python3",pid=65,fd=8))', "python3"),
    ],
)
def test_port_is_attributed_to_corosync_only_if_the_daemon_process_has_it_open(users: str, holder: str) -> None:
    line = f"UNCONN 0 0 10.77.0.1:5405 0.0.0.0:* users:{users}"
    expected = PortUse("udp", "10.77.0.1", 5405, holder, lookalike_pid=99 if "99" in holder else None)
    assert machine.parse_ports(line, {"65", "6"}) == (expected,)


# Recorded from ss of iproute2 6.1 as root.
SS = """State Recv-Q Send-Q Local Address:Port Peer Address:PortProcess
UNCONN 0 0 10.77.0.1:5405 0.0.0.0:* users:(("{name}",pid=99,fd=3)){uid} ino:61 sk:2001 cgroup:/ <->
user root:x:0:0:root:/root:/bin/bash
user nobody:x:65534:65534:nobody:/:/usr/sbin/nologin
user second:x:65534:65534::/:/bin/sh
user no line of a user
"""


@pytest.mark.parametrize(
    ("name", "uid", "user"),
    [
        ("python3", " uid:65534", "nobody"),
        ("python3", " uid:4711", "4711"),
        ("python3", "", "root"),
        ("python3", " uid:x", ""),
    ],
)
def test_socket_owner_is_resolved_from_uid(name: str, uid: str, user: str) -> None:
    found = machine.parse_ports(SS.format(name=name, uid=uid), ())
    assert found == (PortUse("udp", "10.77.0.1", 5405, name, user),)


def test_failed_service_is_parsed() -> None:
    text = "Manager=systemd\nMainPID=7\nResult=exit-code\nExecMainStatus=8\nLoadState=loaded\nActiveState=failed"
    found = service(f"{text}\nSubState=failed\n\nLoadState=masked\n")
    assert found == Service("loaded", "failed", "failed", exit_status=8, result="exit-code", main_pid=7)
    assert (found.has_failed, found.exit_code, found.is_active) == (True, 8, False)


@pytest.mark.parametrize(
    ("corosync", "pacemaker", "follows"),
    [
        ("ActiveState=active", "UnitFileState=enabled", True),
        ("ActiveState=active", "UnitFileState=masked", False),
        ("ActiveState=active", "UnitFileState=disabled\nInactiveEnterTimestampMonotonic=90", False),
        # One command stopped both.
        ("ActiveExitTimestampMonotonic=100", "UnitFileState=disabled\nInactiveEnterTimestampMonotonic=90", True),
        ("ActiveExitTimestampMonotonic=9000090", "UnitFileState=disabled\nInactiveEnterTimestampMonotonic=90", False),
        ("ActiveState=inactive", "", False),
    ],
)
def test_pacemaker_is_started_with_corosync_if_enabled_or_if_both_stopped_together(
    corosync: str, pacemaker: str, follows: bool
) -> None:
    assert pacemaker_follows(f"Manager=systemd\n{corosync}\n\n{pacemaker}") is follows


def test_daemon_processes_are_parsed() -> None:
    text = """corosync 38796 S 1 since=1700000000 policy=2 in= /usr/sbin/corosync -f
nonsense
pacemakerd 8 S 1 since=1 policy=0 in= /usr/sbin/pacemakerd
corosync 9 T 1 since=1 policy=0 in=docker-1.scope corosync"""
    assert processes(text) == (
        DaemonProcess(38796, "S", 1, "/usr/sbin/corosync -f", started=1_700_000_000, scheduling_policy=2),
        DaemonProcess(9, "T", 1, "corosync", "docker-1.scope", started=1, scheduling_policy=0),
    )
    assert [process.pid for process in processes(text, "pacemakerd")] == [8]


@given(st.floats(-1e5, 1e5), st.floats(0, 20), st.floats(0, 20), st.floats(0, 20))
def test_true_clock_offset_is_within_the_uncertainty_of_the_measurement(
    offset: float, there: float, work: float, back: float
) -> None:
    sent = 1_700_000_000.0
    begin = sent + there + offset
    end = sent + there + work + offset
    parsed = machine.clock(
        f"{begin:.9f}", f"{end:.9f}", sent=sent, received=sent + there + work + back, synchronised=""
    )
    assert parsed is not None
    assert abs(parsed.offset - offset * 1000) <= parsed.uncertainty + 0.01


@pytest.mark.parametrize(("begin", "end"), [("", "1"), ("1", ""), ("soon", "1")])
def test_invalid_time_output_gives_no_clock_reading(begin: str, end: str) -> None:
    assert machine.clock(begin, end, sent=0.0, received=0.0, synchronised="") is None


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("     NTP synchronized: yes\n", True),  # systemd 219
        ("System clock synchronized: no\n", False),  # systemd 239 and later
        ("Leap status     : Normal\n", True),
        ("Leap status     : Not synchronised\n", False),
        ("NTP synchronized: no\nLeap status     : Normal\n", True),
        ("506 Cannot talk to daemon\n", None),
        ("", None),
    ],
)
def test_synchronization_status_is_parsed(text: str, expected: bool | None) -> None:
    parsed = machine.clock("1.0", "1.0", sent=1.0, received=1.0, synchronised=text)
    assert parsed is not None
    assert parsed.synchronised is expected


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        ('ID="amzn"\nVERSION_ID="2"\nID_LIKE="centos rhel fedora"', ("amzn", "2", "rhel")),
        ('ID="sles"\nVERSION_ID="15.5"\nID_LIKE="suse"', ("sles", "15.5", "suse")),
        ('ID="opensuse-tumbleweed"\nVERSION_ID="20260301"', ("opensuse-tumbleweed", "20260301", "suse")),
        ("ID=ubuntu\nID_LIKE=debian\nVERSION_ID='24.04'", ("ubuntu", "24.04", "debian")),
        ("ID=linuxmint\nID_LIKE='ubuntu debian'", ("linuxmint", "", "debian")),
        ("ID=alpine\nVERSION_ID=3.20", ("alpine", "3.20", "")),
        ("system-release Amazon Linux AMI release 2018.03\n", ("amzn", "2018.03", "rhel")),
        ("redhat-release Red Hat Enterprise Linux Server release 5.11 (Tikanga)\n", ("rhel", "5.11", "rhel")),
        ("SuSE-release SUSE Linux Enterprise Server 11 (x86_64)\n", ("sles", "11", "suse")),
        ("debian_version 6.0.10\n", ("debian", "6.0.10", "debian")),
        ("", ("", "", "")),
    ],
)
def test_distribution_family_is_detected(release: str, expected: tuple[str, str, str]) -> None:
    parsed = machine.operating_system(re.sub(r"^(?=\w+=)", "os-release ", release, flags=re.MULTILINE))
    assert (parsed.id, parsed.version, parsed.family) == expected


@pytest.mark.parametrize(
    ("programs", "tool"), [(("yum", "dnf"), "dnf"), (("apt-get",), "apt"), (("zypper", "rpm"), "zypper"), ((), "")]
)
def test_package_tool_is_detected(programs: tuple[str, ...], tool: str) -> None:
    assert machine.operating_system("", programs=programs).package_tool == tool


def test_corosync_version_and_path_are_parsed() -> None:
    item = "path /usr/sbin/corosync\nCorosync Cluster Engine, version '1.4.2'\nCopyright (c) 2006-2009 Red Hat, Inc.\n"
    assert machine.corosync_version(item) == ("1.4.2", "/usr/sbin/corosync")
    assert machine.corosync_version("") == ("", "")
    assert machine.corosync_version("path /x\nsegfault") == ("", "/x")
