"""What the doctor asks on a node, run on this machine, and how the answers of all releases are read."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Mapping
from ipaddress import IPv4Address
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.finding import Finding, Remedy, Risk, RollOut
from corotui.doctor import gather
from corotui.doctor.causes import daemon
from corotui.doctor.evidence import ConfTest, NodeEvidence
from corotui.doctor.gather import LOG_FUNCTIONS, SCRIPT
from corotui.facts.daemons import Service
from corotui.messages import start_reasons
from corotui.ring.model import NodeView
from corotui.ssh.remote_script import OutputSection, new_sentinel, sentinel_line, split_sections
from tests.support.assertions import assert_never_raises
from tests.support.recorded_evidence import RecordedNode, conf_of, cut_off, findings, recorded_nodes
from tests.support.ring_outputs import recorded

_COROSYNC = """#!/bin/sh
case $1 in
-v) echo "Corosync Cluster Engine, version '3.1.7'" ;;
-t) echo "Could not open /etc/corosync/authkey: Permission denied"; exit 8 ;;
esac
"""


@pytest.mark.parametrize(("user", "is_tested"), [(0, True), (1000, False)])
def test_only_root_tests_the_configuration(tmp_path: Path, user: int, is_tested: bool) -> None:
    """Another user cannot read the key, and corosync would say that it is missing."""
    for name, text in (("corosync", _COROSYNC), ("id", f"#!/bin/sh\necho {user}\n")):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    found = gather.conf_test(_asked(tmp_path, "totem {\n}\n")["test"])
    said = "Could not open /etc/corosync/authkey: Permission denied"
    assert found == (ConfTest(8, said) if is_tested else None)


def test_config_test_without_mount_namespace_disables_logging_in_its_copy(tmp_path: Path) -> None:
    corosync = """[ "$1" = -v ] && echo "version '3.1.7'" || { echo "$3:"; cat "$3"; }"""
    for name, script in (("corosync", corosync), ("id", "echo 0"), ("unshare", "exit 1")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    section = _asked(tmp_path, "logging {\nto_logfile: yes\nto_stderr: off\nto_file: maybe\n}\n")["test"]
    assert gather.log_lines(section) == (
        f"{tmp_path}/corosync.conf:",
        *("logging {", "to_logfile: no", "to_stderr: yes", "to_file: maybe", "}"),
        *("logging {", "to_syslog: no", "}"),
    )


@pytest.mark.parametrize("to_logfile", ["yes", "on", "no"])
def test_the_directory_of_the_log_file_is_looked_at_whatever_to_logfile_says(tmp_path: Path, to_logfile: str) -> None:
    """corosync opens the file all the same, and does not start without its directory."""
    conf = f"logging {{\n  to_logfile: {to_logfile}\n  logfile: {tmp_path}/gone/corosync.log\n}}\n"
    assert gather.directories(_asked(tmp_path, conf)["directories"])[f"{tmp_path}/gone"] == "missing"


def test_of_a_drop_in_only_limits_keep_their_values(tmp_path):
    file = tmp_path / "system" / "corosync.service.d" / "own.conf"
    file.parent.mkdir(parents=True)
    file.write_text("[Service]\nEnvironment=A=5ecret \\\n5ecret\nLimitNOFILE=12\n# ProtectHome=yes\n")
    assert gather.log_lines(_asked(tmp_path, "")["drop-ins"]) == (f"{file}: Environment LimitNOFILE=12",)


def test_the_way_is_asked_from_the_own_address_of_each_link(tmp_path):
    (tmp_path / "ip").write_text('#!/bin/sh\n[ "$1" = -o ] && echo "2: eth0 inet 10.77.3.21/24 brd" || cat\n')
    (tmp_path / "ip").chmod(0o755)
    words = ["sh", "-s", "routes", "10.77.3.21 10.77.3.2", "10.78.3.2"]
    said = subprocess.check_output(words, input=gather._ROUTES, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert said.decode().splitlines()[2:] == ["route get 10.77.3.2 from 10.77.3.21", "route get 10.78.3.2 "]


def _asked(tmp_path: Path, conf: str) -> Mapping[str, OutputSection]:
    """What the script prints on this machine with that corosync.conf, and the programs in `tmp_path`."""
    (tmp_path / "corosync.conf").write_text(conf)
    script = SCRIPT.script.text.replace("/etc/corosync/corosync.conf", str(tmp_path / "corosync.conf"))
    script = script.replace("/etc/systemd", str(tmp_path)).replace("/run/systemd/system*", "/none")
    mark = new_sentinel()
    done = subprocess.run(
        ["sh", "-s"],
        input=(sentinel_line(mark) + script).encode(),
        capture_output=True,
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        timeout=60,
        check=False,
    )
    return split_sections(done.stdout, mark)


STAT = shutil.which("stat")


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A directory that passes for one of root's, whoever runs the test, with a log in it."""
    made = tmp_path / "log"
    made.mkdir(mode=0o755)
    (made / "corosync.log").write_text("first\nlast\n")
    (made / "corosync.log").chmod(0o644)
    return made


def asked(folder: Path, *words: str | Path, owner: int = 0) -> str:
    """The output of `log_of`, after "refused" what it does not read; files of who runs this are `owner`'s."""
    shims = folder.parent / "bin"
    shims.mkdir(exist_ok=True)
    change = f"s/^{os.getuid()} [0-9]* /{owner} 0 /"
    (shims / "stat").write_text(f'#!/bin/sh\n{STAT} "$@" | sed "{change}"\n')
    (shims / "stat").chmod(0o755)
    call = 'log_of "$@"'
    if words[0] == "refused":
        call, words = f'{call} >/dev/null; printf %s "$refused"', words[1:]
    done = subprocess.run(
        ["sh", "-c", f"{LOG_FUNCTIONS}\n{call}", "sh", *map(str, words)],
        env={"PATH": f"{shims}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stderr == ""
    return done.stdout


@pytest.mark.parametrize("kind", ["fifo", "sparse", "file", "none", "directory"])
def test_no_corosync_conf_holds_the_script_up(tmp_path: Path, kind: str) -> None:
    conf = tmp_path / "corosync.conf"
    match kind:
        case "fifo":
            os.mkfifo(conf)
        case "sparse":
            conf.touch()
            os.truncate(conf, 100 << 30)
        case "file":
            conf.write_text("logging {\n  logfile: /var/log/c.log\n}\n")
        case "directory":
            conf.mkdir()
    script = LOG_FUNCTIONS.replace("/etc/corosync/corosync.conf", str(conf))
    done = subprocess.run(
        ["sh", "-c", f"{script}\nconfigured logfile"], capture_output=True, text=True, check=True, timeout=10
    )
    assert done.stdout == ("/var/log/c.log\n" if kind == "file" else "")


def test_a_log_of_root_is_read(folder: Path) -> None:
    log = folder / "corosync.log"
    assert asked(folder, log) == "first\nlast\n"
    assert asked(folder, "refused", log) == ""


def test_a_link_is_not_followed(folder: Path) -> None:
    link = folder / "link.log"
    link.symlink_to(folder / "corosync.log")
    assert asked(folder, link) == ""
    assert asked(folder, "refused", link) == f"{link}: it is a symbolic link\n"
    assert asked(folder, link, folder / "corosync.log") == "first\nlast\n"


@pytest.mark.parametrize("mode", [0o666, 0o646, 0o602])
def test_a_file_that_others_can_write_is_refused(folder: Path, mode: int) -> None:
    log = folder / "corosync.log"
    log.chmod(mode)
    assert asked(folder, log) == ""
    assert asked(folder, "refused", log) == f"{log}: others than root can write {log}\n"


@pytest.mark.parametrize("mode", [0o777, 0o1777, 0o1773])
def test_a_directory_that_others_can_write_is_refused(folder: Path, mode: int) -> None:
    folder.chmod(mode)
    assert asked(folder, folder / "corosync.log") == ""
    assert "others than root can write" in asked(folder, "refused", folder / "corosync.log")


def test_a_file_of_a_user_is_refused(folder: Path) -> None:
    assert asked(folder, folder / "corosync.log", owner=1000) == ""


async def test_a_log_that_was_not_read_is_named() -> None:
    nodes = recorded_nodes()
    nodes["node2"].doctor["log-refused"] = (0, "/tmp/c.log: others than root can write /tmp/")
    found = await findings(nodes)
    assert [(finding.code, finding.node, finding.place) for finding in found] == [
        ("log-not-read", "node2", "/tmp/c.log")
    ]


@given(st.text())
def test_no_parser_raises(text: str) -> None:
    section = OutputSection(text, 0)
    for parser in (
        gather.log_lines,
        gather.conf_test,
        gather.directories,
    ):
        assert_never_raises(parser, section)
    assert_never_raises(start_reasons.match_reason, text)


def test_a_test_that_was_not_run_is_none() -> None:
    assert gather.conf_test(OutputSection("", 125)) is None
    assert gather.conf_test(OutputSection("", None)) is None
    assert gather.conf_test(OutputSection("", 124)) is None, "it was ended, or there was no time left for it"
    assert gather.conf_test(OutputSection("parser error: x", 8)) == ConfTest(8, "parser error: x")


def test_log_lines_are_raw_and_cut() -> None:
    assert gather.log_lines(OutputSection("\x1b[31mred\x1b[0m\n\n" + "x" * 900, 0))[0] == "\x1b[31mred\x1b[0m"
    assert len(gather.log_lines(OutputSection("x" * 900, 0))[0]) == 400


def evidence(journal: tuple[str, ...], *, status: int | None = None, test: ConfTest | None = None) -> NodeEvidence:
    return NodeEvidence(
        "node1",
        NodeView(name="node1", reachable=True, taken_at=1.0),
        unit=Service("loaded", "failed", exit_status=status),
        journal=journal,
        conf_test=test,
    )


def test_the_journal_alone_is_not_certain() -> None:
    found = daemon.find_start_failure(evidence(("corosync[1]: Can't open logfile '/a/b' for reason: x",)))
    assert found is not None
    assert (found.code, found.subject, found.certain) == (start_reasons.LOG, "/a/b", False)


def test_the_journal_with_its_exit_code_is_certain() -> None:
    found = daemon.find_start_failure(evidence(("corosync[1]: Can't open logfile '/a/b' for reason: x",), status=7))
    assert found is not None
    assert found.certain


def test_an_earlier_start_does_not_count() -> None:
    lines = (
        "corosync[1]: parser error: /etc/corosync/corosync.conf:3: x",
        "systemd[1]: Starting corosync.service - Corosync Cluster Engine...",
        "corosync[2]: Corosync Cluster Engine exiting normally",
    )
    assert daemon.find_start_failure(evidence(lines)) is None


Nodes = dict[str, RecordedNode]

_CONF_1_4 = """compatibility: whitetank
totem {
  version: 2
  token: 10000
  transport: udpu
  secauth: off
  interface {
    ringnumber: 0
    bindnetaddr: 10.77.3.0
    mcastport: 5405
    member {
      memberaddr: 10.77.3.1
    }
    member {
      memberaddr: 10.77.3.2
    }
    member {
      memberaddr: 10.77.3.3
    }
  }
}
logging {
  to_syslog: yes
}
"""


def run_1_4(nodes: Nodes) -> None:
    """All three are members of one ring of 1.4.10, as recorded but for the addresses."""
    objects = recorded("1.4.10-objctl-a").replace("=left", "=joined")
    status = recorded("1.4.10-cfgtool-s")
    for number in (1, 2, 3):
        old, new = (int.from_bytes(IPv4Address(f"10.77.{net}.{number}").packed, "little") for net in (2, 3))
        objects = objects.replace(str(old), str(new)).replace(f"10.77.2.{number}", f"10.77.3.{number}")
        status = status.replace(str(old), "ID").replace("10.77.2.1", "ADDRESS")
    for number, node in enumerate(nodes.values(), 1):
        address = f"10.77.3.{number}"
        own = status.replace("ID\n", f"{int.from_bytes(IPv4Address(address).packed, 'little')}\n", 1)
        node.ring = {
            "version": (0, "Corosync Cluster Engine, version '1.4.10'"),
            "objects": (0, objects.replace("bindnetaddr=10.77.2.0", "bindnetaddr=10.77.3.0")),
            "cfgtool": (0, own.replace("ADDRESS", address)),
            "quorumtool": (0, recorded("1.4.10-quorumtool-s")),
        }
        node.facts |= {"conf": _CONF_1_4, "authkey": ""}
        for section in ("version", "packages"):
            node.change("facts", section, "3.1.7", "1.4.10")


def run_release(node: RecordedNode, release: str) -> None:
    for section in ("version", "packages"):
        node.change("facts", section, "3.1.7", release)
    node.change("ring", "version", "3.1.7", release)


def hold_another_token(nodes: Nodes) -> None:
    """node3's file and daemon have another token than the others."""
    nodes["node3"].conf("transport: knet", "transport: knet\n    token: 9000")
    nodes["node3"].change("ring", "cmap", "totem.token (u32) = 3650", "totem.token (u32) = 9650")
    nodes["node3"].change("ring", "cmap", "totem.version", "totem.token (u32) = 9000\ntotem.version")


async def remedy_of(nodes: Nodes, *, conf: bytes | None = None) -> Remedy:
    """What mends that node3 has another file."""
    return next(found.remedies[0] for found in await findings(nodes, conf=conf) if found.code == "conf-differs")


async def test_a_healthy_ring_of_1_4(nodes: Nodes) -> None:
    """Its tool names all members alike, so that the last one hides the others."""
    run_1_4(nodes)
    assert await findings(nodes, conf=conf_of(nodes["node1"])) == ()


async def test_nodes_in_the_middle_of_an_upgrade_are_not_made_to_reload(nodes: Nodes) -> None:
    """corosync-cfgtool(8): with different releases that may do anything. A rollout restarts them one after another."""
    hold_another_token(nodes)
    run_release(nodes["node1"], "3.1.9")
    assert (await remedy_of(nodes, conf=b"")).commands == ()
    remedy = await remedy_of(nodes)
    assert (remedy.action, remedy.risk) == (RollOut(), Risk.NODE)
    assert "node3 leaves the ring for some seconds" in remedy.consequence


def manuals(found: tuple[Finding, ...], code: str) -> str:
    return " ".join(remedy.manual for finding in found if finding.code == code for remedy in finding.remedies)


def edit_transport(nodes: Nodes, *names: str) -> None:
    """All daemons still run knet as one ring."""
    for name in names:
        nodes[name].conf("config_version: 1", "config_version: 2")
        nodes[name].conf("transport: knet", "transport: udpu")
        nodes[name].conf("crypto_cipher: aes256", "crypto_cipher: none")
        nodes[name].conf("crypto_hash: sha256", "crypto_hash: none")


async def test_a_member_is_not_restarted_with_a_transport_that_the_ring_does_not_run(nodes: Nodes) -> None:
    edit_transport(nodes, "node1", "node2")
    found = await findings(nodes)
    assert ("conf-differs", "node3") in [(finding.code, finding.node) for finding in found]
    assert not any(remedy.is_automatic for finding in found for remedy in finding.remedies)
    assert "`corotui apply`" in manuals(found, "conf-differs")
    assert "stops them together" in manuals(found, "running-differs")


async def test_a_rollout_that_stops_all_nodes_says_so(nodes: Nodes) -> None:
    edit_transport(nodes, "node1", "node2")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    [remedy] = next(finding for finding in found if finding.code == "conf-differs").remedies
    assert (remedy.action, remedy.risk) == (RollOut(), Risk.RING)
    assert "all nodes stop" in remedy.consequence


async def test_a_node_outside_the_ring_reads_its_file_by_a_restart(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("ring", "cmap", "totem.transport (str) = knet", "totem.transport (str) = udpu")
    [remedy] = next(finding for finding in await findings(nodes) if finding.code == "running-differs").remedies
    assert (remedy.node, remedy.risk) == ("node3", Risk.NONE)
    assert "restart corosync" in remedy.commands[-1]
