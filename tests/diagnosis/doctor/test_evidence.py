"""The doctor's evidence script, run on the local machine, and the parsing of its output for all releases."""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from ipaddress import IPv4Address
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.finding import Finding, Remedy, Risk, RollOut
from corotui.diagnosis.doctor.checks import daemon
from corotui.diagnosis.doctor.collect import gather
from corotui.diagnosis.doctor.collect.evidence import ConfTest, NodeEvidence
from corotui.diagnosis.doctor.collect.gather import LOG_FUNCTIONS, SCRIPT
from corotui.logs.messages import start_reasons
from corotui.monitor.model import NodeView
from corotui.ssh.remote_script import OutputSection, new_sentinel, sentinel_line, split_sections
from corotui.stack.facts.daemons import Service
from tests.support.assertions import assert_never_raises
from tests.support.doctor_assertions import nodes_in
from tests.support.fake_proc import fake_proc
from tests.support.isolation import isolated_path
from tests.support.recorded_evidence import RecordedNode, conf_of, cut_off, findings, recorded_nodes
from tests.support.ring_outputs import recorded

_COROSYNC = """#!/bin/sh
case $1 in
-v) echo "Corosync Cluster Engine, version '3.1.7'" ;;
-t) echo "Could not open /etc/corosync/authkey: Permission denied"; exit 8 ;;
esac
"""


@pytest.mark.parametrize(("user", "is_tested"), [(0, True), (1000, False)])
def test_config_test_runs_only_as_root(tmp_path: Path, user: int, is_tested: bool) -> None:
    """Other users cannot read the key, so corosync would report a false error."""
    for name, text in (("corosync", _COROSYNC), ("id", f"#!/bin/sh\necho {user}\n")):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    found = gather.conf_test(_run_script(tmp_path, "totem {\n}\n")["test"])
    output = "Could not open /etc/corosync/authkey: Permission denied"
    assert found == (ConfTest(8, output) if is_tested else None)


def test_config_test_without_mount_namespace_disables_logging_in_its_copy(tmp_path: Path) -> None:
    corosync = """[ "$1" = -v ] && echo "version '3.1.7'" || { echo "$3:"; cat "$3"; }"""
    for name, script in (("corosync", corosync), ("id", "echo 0"), ("unshare", "exit 1")):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    section = _run_script(tmp_path, "logging {\nto_logfile: yes\nto_stderr: off\nto_file: maybe\n}\n")["test"]
    assert gather.log_lines(section) == (
        f"{tmp_path}/corosync.conf:",
        *("logging {", "to_logfile: no", "to_stderr: yes", "to_file: maybe", "}"),
        *("logging {", "to_syslog: no", "}"),
    )


@pytest.mark.parametrize("to_logfile", ["yes", "on", "no"])
def test_log_directory_is_checked_regardless_of_to_logfile(tmp_path: Path, to_logfile: str) -> None:
    """corosync always opens the log file, and does not start if its directory is missing."""
    conf = f"logging {{\n  to_logfile: {to_logfile}\n  logfile: {tmp_path}/gone/corosync.log\n}}\n"
    assert gather.directories(_run_script(tmp_path, conf)["directories"])[f"{tmp_path}/gone"] == "missing"


def test_only_values_of_resource_limits_are_collected_from_systemd_drop_ins(tmp_path):
    file = tmp_path / "system" / "corosync.service.d" / "own.conf"
    file.parent.mkdir(parents=True)
    file.write_text("[Service]\nEnvironment=A=5ecret \\\n5ecret\nLimitNOFILE=12\n# ProtectHome=yes\n")
    assert gather.log_lines(_run_script(tmp_path, "")["drop-ins"]) == (f"{file}: Environment LimitNOFILE=12",)


def test_route_lookup_uses_link_address_as_source(tmp_path):
    (tmp_path / "ip").write_text(
        '#!/bin/sh\n[ "$1" = -o ] && echo "2: eth0 inet 10.77.3.21/24 brd 10.78.3.2 scope" || cat\n'
    )
    (tmp_path / "ip").chmod(0o755)
    words = ["sh", "-s", "routes", "10.77.3.21 10.77.3.2", "10.78.3.2"]
    output = subprocess.check_output(words, input=gather._ROUTES.text.encode(), env={"PATH": isolated_path(tmp_path)})
    assert output.decode().splitlines()[2:-1] == ["route get 10.77.3.2 from 10.77.3.21", "route get 10.78.3.2 "]


def _run_script(tmp_path: Path, conf: str) -> Mapping[str, OutputSection]:
    """Run the script locally with the given corosync.conf and with `tmp_path` first in PATH."""
    (tmp_path / "corosync.conf").write_text(conf)
    script = SCRIPT.script.text.replace("/etc/corosync/corosync.conf", str(tmp_path / "corosync.conf"))
    script = script.replace("/etc/systemd", str(tmp_path)).replace("/run/systemd/system*", "/none")
    script = script.replace("PROC=/proc", f"PROC={fake_proc(tmp_path)}")
    mark = new_sentinel()
    done = subprocess.run(
        ["sh", "-s"],
        input=(sentinel_line(mark) + script).encode(),
        capture_output=True,
        env={"PATH": isolated_path(tmp_path)},
        timeout=60,
        check=False,
    )
    return split_sections(done.stdout, mark)


STAT = shutil.which("stat")


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    """A log directory with one log file. `run_log_of` makes both appear to be owned by root."""
    made = tmp_path / "log"
    made.mkdir(mode=0o755)
    (made / "corosync.log").write_text("first\nlast\n")
    (made / "corosync.log").chmod(0o644)
    return made


def run_log_of(folder: Path, *words: str | Path, owner: int = 0) -> str:
    """Return the output of `log_of`, or its skipped files if the first word is "refused". `owner` fakes the owner."""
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
        env={"PATH": isolated_path(shims)},
        capture_output=True,
        text=True,
        check=True,
    )
    assert done.stderr == ""
    return done.stdout


@pytest.mark.parametrize("kind", ["fifo", "sparse", "file", "none", "directory"])
def test_script_does_not_block_if_corosync_conf_is_a_fifo_directory_or_huge_file(tmp_path: Path, kind: str) -> None:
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


def test_log_owned_by_root_is_read(folder: Path) -> None:
    log = folder / "corosync.log"
    assert run_log_of(folder, log) == "first\nlast\n"
    assert run_log_of(folder, "refused", log) == ""


def test_symlinked_log_is_skipped(folder: Path) -> None:
    link = folder / "link.log"
    link.symlink_to(folder / "corosync.log")
    assert run_log_of(folder, link) == ""
    assert run_log_of(folder, "refused", link).startswith(f"{link}: ")
    assert run_log_of(folder, link, folder / "corosync.log") == "first\nlast\n"


@pytest.mark.parametrize("mode", [0o666, 0o646, 0o602])
def test_world_writable_log_is_skipped(folder: Path, mode: int) -> None:
    log = folder / "corosync.log"
    log.chmod(mode)
    assert run_log_of(folder, log) == ""
    assert re.fullmatch(f"{re.escape(str(log))}: .* {re.escape(str(log))}\n", run_log_of(folder, "refused", log))


@pytest.mark.parametrize("mode", [0o777, 0o1777, 0o1773])
def test_log_in_world_writable_directory_is_skipped(folder: Path, mode: int) -> None:
    folder.chmod(mode)
    assert run_log_of(folder, folder / "corosync.log") == ""
    assert run_log_of(folder, "refused", folder / "corosync.log").endswith(f" {folder}/\n")


def test_log_owned_by_other_user_is_skipped(folder: Path) -> None:
    assert run_log_of(folder, folder / "corosync.log", owner=1000) == ""


async def test_skipped_log_is_reported() -> None:
    nodes = recorded_nodes()
    nodes["node2"].doctor["log-refused"] = (0, "/tmp/c.log: users other than root can write to /tmp/")
    found = await findings(nodes)
    assert [(finding.code, finding.node, finding.place) for finding in found] == [
        ("log-not-read", "node2", "/tmp/c.log")
    ]


@given(st.text())
def test_parsers_never_raise(text: str) -> None:
    section = OutputSection(text, 0)
    for parser in (
        gather.log_lines,
        gather.conf_test,
        gather.directories,
    ):
        assert_never_raises(parser, section)
    assert_never_raises(start_reasons.match_reason, text)


def test_skipped_config_test_parses_as_none() -> None:
    assert gather.conf_test(OutputSection("", 125)) is None
    assert gather.conf_test(OutputSection("", None)) is None
    assert gather.conf_test(OutputSection("", 124)) is None, "the test timed out"
    assert gather.conf_test(OutputSection("parser error: x", 8)) == ConfTest(8, "parser error: x")


def test_log_lines_are_truncated_but_not_escaped() -> None:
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


def test_start_failure_found_only_in_the_journal_is_marked_uncertain() -> None:
    found = daemon.find_start_failure(evidence(("corosync[1]: Can't open logfile '/a/b' for reason: x",)))
    assert found is not None
    assert (found.code, found.subject, found.certain) == (start_reasons.LOG, "/a/b", False)


def test_start_failure_with_matching_exit_code_is_certain() -> None:
    found = daemon.find_start_failure(evidence(("corosync[1]: Can't open logfile '/a/b' for reason: x",), status=7))
    assert found is not None
    assert found.certain


def test_failure_before_last_start_is_ignored() -> None:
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
    """Turn the nodes into a healthy corosync 1.4.10 cluster, using recorded output with adapted addresses."""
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


def change_token_on_node3(nodes: Nodes) -> None:
    """Give node3 a different token timeout, both in its file and in the running daemon."""
    nodes["node3"].conf("transport: knet", "transport: knet\n    token: 9000")
    nodes["node3"].change("ring", "cmap", "totem.token (u32) = 3650", "totem.token (u32) = 9650")
    nodes["node3"].change("ring", "cmap", "totem.version", "totem.token (u32) = 9000\ntotem.version")


async def remedy_of(nodes: Nodes, *, conf: bytes | None = None) -> Remedy:
    """Return the first remedy of the `conf-differs` finding."""
    return next(found.remedies[0] for found in await findings(nodes, conf=conf) if found.code == "conf-differs")


async def test_healthy_corosync_1_4_cluster_has_no_findings(nodes: Nodes) -> None:
    """Its tool prints the same name for all members, so the last entry hides the others."""
    run_1_4(nodes)
    assert await findings(nodes, conf=conf_of(nodes["node1"])) == ()


async def test_fix_with_mixed_releases_restarts_instead_of_reloading(nodes: Nodes) -> None:
    """A reload with mixed releases has undefined results (corosync-cfgtool(8)), so a rolling restart is used."""
    change_token_on_node3(nodes)
    run_release(nodes["node1"], "3.1.9")
    assert (await remedy_of(nodes, conf=b"")).commands == ()
    remedy = await remedy_of(nodes)
    assert (remedy.action, remedy.risk) == (RollOut(), Risk.NODE)
    assert nodes_in(remedy.consequence) == ["node3"]


def manuals(found: tuple[Finding, ...], code: str) -> str:
    return " ".join(remedy.manual for finding in found if finding.code == code for remedy in finding.remedies)


def edit_transport(nodes: Nodes, *names: str) -> None:
    """Change the transport in the files only. All daemons still form one cluster with knet."""
    for name in names:
        nodes[name].conf("config_version: 1", "config_version: 2")
        nodes[name].conf("transport: knet", "transport: udpu")
        nodes[name].conf("crypto_cipher: aes256", "crypto_cipher: none")
        nodes[name].conf("crypto_hash: sha256", "crypto_hash: none")


async def test_no_automatic_fix_is_offered_if_conf_files_of_members_differ_in_transport(nodes: Nodes) -> None:
    edit_transport(nodes, "node1", "node2")
    found = await findings(nodes)
    assert ("conf-differs", "node3") in [(finding.code, finding.node) for finding in found]
    assert not any(remedy.is_automatic for finding in found for remedy in finding.remedies)
    assert "`corotui apply`" in manuals(found, "conf-differs")
    assert "`corotui pull --from node1`" in manuals(found, "running-differs")


async def test_fix_that_stops_all_nodes_is_marked_as_a_risk_to_quorum(nodes: Nodes) -> None:
    edit_transport(nodes, "node1", "node2")
    found = await findings(nodes, conf=conf_of(nodes["node1"]))
    [remedy] = next(finding for finding in found if finding.code == "conf-differs").remedies
    assert (remedy.action, remedy.risk) == (RollOut(), Risk.RING)
    assert "`corotui plan`" in remedy.consequence


async def test_node_outside_the_cluster_is_restarted_to_load_its_conf(nodes: Nodes) -> None:
    cut_off(nodes)
    nodes["node3"].change("ring", "cmap", "totem.transport (str) = knet", "totem.transport (str) = udpu")
    [remedy] = next(finding for finding in await findings(nodes) if finding.code == "running-differs").remedies
    assert (remedy.node, remedy.risk) == ("node3", Risk.NONE)
    assert "restart corosync" in remedy.shown_commands[-1]
