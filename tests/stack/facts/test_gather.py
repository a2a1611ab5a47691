"""Run the facts script locally under each installed shell, also on unusual systems, and convert facts to JSON."""

import shutil
import sys
from ipaddress import ip_address
from pathlib import Path

import pytest

from corotui.cluster.model import Node
from corotui.errors import WorkError
from corotui.ssh.fanout import Shells
from corotui.ssh.local import LocalShell
from corotui.ssh.remote_script import split_sections
from corotui.ssh.tool_reports import without_reports
from corotui.stack.facts import gather
from corotui.stack.facts.gather import gather_all, gather_facts
from corotui.stack.facts.machine import parse_firewalls
from corotui.stack.facts.model import from_json, to_json
from tests.support.facts_builder import facts, interface
from tests.support.fake_proc import fake_proc
from tests.support.fake_shell import FakeShell, always, local_processes

SHELLS = [["dash"], ["bash"], ["busybox", "ash"]]


@pytest.mark.parametrize("sh", SHELLS, ids=lambda words: words[-1])
@pytest.mark.slow  # needs ip
async def test_facts_script_works_in_every_shell(sh: list[str]) -> None:
    shell = FakeShell(local_processes((*sh, "-c")))
    facts = await gather_facts(shell, names=("localhost", "no-such-name.invalid"))
    assert facts.root == (facts.uid == 0)
    assert facts.os.kernel
    assert facts.hostname
    assert any(interface.loopback for interface in facts.interfaces)
    assert ip_address("127.0.0.1") in facts.resolves["localhost"] or ip_address("::1") in facts.resolves["localhost"]
    assert facts.resolves["no-such-name.invalid"] == ()
    assert {disk.path for disk in facts.disks} >= {"/etc/corosync", "/dev/shm"}
    assert facts.clock is not None
    assert abs(facts.clock.offset) <= facts.clock.uncertainty + 50
    assert facts.not_understood == {}
    assert from_json(to_json(facts)) == facts


async def test_names_are_passed_to_resolver_unchanged() -> None:
    facts = await gather_facts(FakeShell(local_processes()), names=("$(touch /tmp/never)", "a b", "-x", "localhost"))
    assert facts.resolves["$(touch /tmp/never)"] == ()
    assert facts.resolves["a b"] == ()
    assert facts.resolves["localhost"]
    assert "-x" not in facts.resolves


async def test_local_node_needs_no_netifaces_on_a_mac(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setitem(sys.modules, "corotui.stack.facts.local_interfaces", None)
    facts = await gather_facts(LocalShell(Node("here", "localhost", local=True), uses_sudo=False))
    assert facts.hostname


async def test_login_banner_fails_only_that_node() -> None:
    shells = {"a": FakeShell(always(b"This account is disabled.\n"), "a"), "b": FakeShell(local_processes(), "b")}
    results = await gather_all(Shells(shells))
    error = results.by_node["a"]
    assert isinstance(error, WorkError)
    assert error.node == "a"
    assert "This account is disabled." in str(error)
    assert list(results.ok) == ["b"]
    assert list(results.by_node) == ["a", "b"]


@pytest.fixture
def minimal_path(tmp_path: Path) -> Path:
    """Return a minimal PATH directory without ip, ss, getent or timeout."""
    for program in ("sh", "head", "date", "id", "uname", "sed", "grep", "tr", "cat", "readlink", "stat", "df", "sleep"):
        found = shutil.which(program)
        assert found
        (tmp_path / program).symlink_to(found)
    return tmp_path


def program(folder: Path, name: str, text: str) -> None:
    (folder / name).write_text(f"#!/bin/sh\n{text}\n")
    (folder / name).chmod(0o755)


async def run_script(folder: Path, *changes: tuple[str, object]) -> dict[str, str]:
    """Run the script with the programs in `folder` and return its sections. `changes` are (old, new) replacements."""
    text = gather.facts_script().script.text
    for old, new in changes:
        assert old in text
        text = text.replace(old, str(new))
    shell = FakeShell(local_processes(environ={"PATH": str(folder)}))
    result = await shell.run("sh -s facts localhost", stdin=f"mark=MARK\n{text}".encode(), limit=3 << 20)
    assert without_reports(result.stderr, "MARK") == b""
    return {name: section.text for name, section in split_sections(result.stdout, "MARK").items()}


async def test_script_completes_on_minimal_system(minimal_path: Path) -> None:
    found = await run_script(minimal_path)
    assert (found["addresses"], found["ports"], found["names"]) == ("", "", "")
    assert "end" in found


async def test_large_iptables_output_does_not_truncate_ip6tables(minimal_path: Path, tmp_path: Path) -> None:
    """Only the filter table is requested, because a container host has thousands of rules in the other tables."""
    proc = fake_proc(tmp_path)
    (proc / "net").mkdir()
    (proc / "net" / "ip_tables_names").write_text("nat\nfilter\n")
    (proc / "net" / "ip6_tables_names").write_text("filter\n")
    program(minimal_path, "iptables-save", 'echo "$@"; head -c 100000 /dev/zero | tr "\\0" x')
    program(minimal_path, "ip6tables-save", 'echo "$@"')
    found = await run_script(minimal_path, ("PROC=/proc", f"PROC={proc}"))
    assert (found["iptables"][:24], len(found["iptables"])) == ("# iptables\n-t filter\nxxx", (64 << 10) + 11)
    assert found["ip6tables"] == "# ip6tables\n-t filter\n# rc 0"
    (proc / "net" / "ip_tables_names").write_text("nat\n")
    assert (await run_script(minimal_path, ("PROC=/proc", f"PROC={proc}")))["iptables"] == ""


@pytest.mark.parametrize(
    ("version", "has_nft", "backend", "is_read"),
    [
        ("v1.8.11 (nf_tables)", False, "nf_tables", True),
        ("v1.8.11 (nf_tables)", True, "nf_tables", False),
        ("v1.8.11 (legacy)", False, "legacy", False),
        ("v1.4.21", False, "legacy", False),
    ],
)
async def test_unlisted_filter_table_is_read_only_from_nftables_backend_without_nft(
    minimal_path: Path, tmp_path: Path, version: str, has_nft: bool, backend: str, is_read: bool
) -> None:
    program(minimal_path, "iptables", f'echo "iptables {version}"')
    for tool in ("iptables-save", "ip6tables-save", *(["nft"] if has_nft else [])):
        program(minimal_path, tool, "echo rules")
    found = await run_script(minimal_path, ("PROC=/proc", f"PROC={fake_proc(tmp_path)}"))
    assert found["iptables-backend"].strip() == backend
    assert ("rules" in found["iptables"], "rules" in found["ip6tables"]) == (is_read, is_read)


@pytest.mark.parametrize(
    ("processes", "is_called"), [(["systemd"], False), (["systemd", "firewalld"], True), ([], True)]
)
async def test_firewall_cmd_is_skipped_only_if_daemon_is_known_to_be_stopped(
    minimal_path: Path, tmp_path: Path, processes: list[str], is_called: bool
) -> None:
    """No process is visible to an ordinary user under hidepid."""
    proc = fake_proc(tmp_path)
    for pid, name in enumerate(processes, 1):
        (proc / str(pid)).mkdir(exist_ok=True)
        (proc / str(pid) / "comm").write_text(f"{name}\n")
    program(minimal_path, "firewall-cmd", "echo running")
    found = await run_script(minimal_path, ("PROC=/proc", f"PROC={proc}"))
    assert [(firewall.tool, firewall.active) for firewall in parse_firewalls(found)] == [("firewalld", is_called)]


async def test_program_reading_stdin_does_not_consume_script(minimal_path: Path) -> None:
    program(minimal_path, "corosync", "cat; echo read")
    found = await run_script(minimal_path)
    assert found["version"].endswith("read")
    assert "end" in found


async def test_authkey_content_is_not_printed(minimal_path: Path, tmp_path: Path) -> None:
    etc = tmp_path / "etc"
    (etc / "corosync").mkdir(parents=True)
    (etc / "corosync" / "authkey").write_bytes(b"TOPSECRET" * 20)
    (etc / "corosync" / "corosync.conf").write_bytes(b"totem {\n}\n\n")
    (minimal_path / "sha256sum").symlink_to(str(shutil.which("sha256sum")))
    sections = await run_script(minimal_path, ("ETC=/etc", f"ETC={etc}"))
    assert "TOPSECRET" not in repr(sections)
    assert sections["authkey"].startswith("stat 180 ")
    assert sections["conf"] == "totem {\n}\n\n"


async def test_links_section_reports_speed_device_and_switch(minimal_path: Path, tmp_path: Path) -> None:
    net = tmp_path / "sys" / "class" / "net"
    pci = tmp_path / "sys" / "devices" / "0000:03:00.1"
    (net / "eth0").mkdir(parents=True)
    (net / "lo").mkdir()
    pci.mkdir(parents=True)
    (net / "eth0" / "speed").write_text("10000\n")
    (net / "eth0" / "device").symlink_to(pci)
    program(minimal_path, "lldpctl", 'echo "lldp.eth0.via=LLDP"; echo "lldp.eth0.chassis.name=leaf 1"')
    found = await run_script(minimal_path, ("SYS=/sys", f"SYS={tmp_path}/sys"))
    assert found["links"] == "eth0 speed 10000\neth0 device 0000:03:00.1\neth0 switch leaf 1"


async def test_disks_section_has_one_row_per_directory(minimal_path: Path) -> None:
    rows = [
        row.split() for row in (await run_script(minimal_path))["disks"].splitlines() if not row.startswith("directory")
    ]
    assert [row[0] for row in rows] == [
        *("/etc/corosync", "/var/lib/corosync", "/var/log", "/dev/shm", "/tmp", "/var/tmp"),
    ]
    assert all(row[1] in ("rw", "ro") and row[0].startswith(row[-1]) for row in rows)


@pytest.mark.parametrize(
    ("mount", "managers"),
    [
        # As on Proxmox VE, where pmxcfs is mounted at /etc/pve.
        ("/dev/fuse /etc/pve fuse rw,nosuid,nodev,relatime,user_id=0,group_id=0,allow_other 0 0", "proxmox"),
        ("/dev/sda1 /etc/pve ext4 rw 0 0", ""),
        ("/dev/fuse /etc/pve-other fuse rw 0 0", ""),
    ],
)
async def test_proxmox_is_detected_by_its_mount(minimal_path: Path, tmp_path: Path, mount: str, managers: str) -> None:
    proc = fake_proc(tmp_path)
    etc = tmp_path / "etc"
    (proc / "mounts").write_text(f"{mount}\n")
    (etc / "pve").mkdir(parents=True)
    found = await run_script(minimal_path, ("PROC=/proc", f"PROC={proc}"), ("ETC=/etc", f"ETC={etc}"))
    assert found["managers"].strip() == managers


def test_from_json_uses_defaults_for_missing_fields() -> None:
    document = to_json(facts("node1", interface("eth0", "10.0.0.1/24", "fd00::1/64")))
    for name in ("selinux", "directories", "resolves"):
        del document[name]
    assert from_json({**document, "of a newer one": 1}) == facts(
        "node1", interface("eth0", "10.0.0.1/24", "fd00::1/64")
    )


@pytest.mark.parametrize(
    "document",
    [
        {},
        {"node": "a", "taken_at": "now"},
        {"node": "a", "taken_at": 0.0, "own_name": ["nonsense"]},
        {"node": "a", "taken_at": 0.0, "interfaces": {}},
    ],
)
def test_from_json_rejects_invalid_document(document: dict[str, object]) -> None:
    with pytest.raises(ValueError):
        from_json(document)


async def test_proxmox_is_known_although_the_script_ends_early(minimal_path: Path, tmp_path: Path) -> None:
    """Otherwise a plan would merge /etc/pve without a refusal and without a copy."""
    proc = fake_proc(tmp_path)
    (proc / "mounts").write_text("/dev/fuse /etc/pve fuse rw 0 0\n")
    texts = await run_script(minimal_path, ("PROC=/proc", f"PROC={proc}"), ("section links links", "exit"))
    assert "managers" not in texts
    assert gather.parse_facts("node1", texts, sent=0.0, received=0.0).managers == (gather.PROXMOX,)
