"""The summary of a corosync.conf for a rollout, node snapshots, and file modes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.conf import summary
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH, DEFAULT_RELEASE
from corotui.conf.document import parse
from corotui.conf.effects import compute_effects
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.summary import file_mode, has_inline_key
from corotui.conf.version import parse_version
from corotui.engine.nodes.key_file import KeyFile
from corotui.engine.nodes.snapshot import parse_snapshot
from corotui.ssh.remote_script import split_sections
from tests.support.assertions import assert_never_raises

NODES = (NodeSpec("node1", 1, ("10.0.0.1",)), NodeSpec("node2", 2, ("10.0.0.2",)))
CONF = generate_conf(ClusterSpec("db", NODES))
TOTEM = b"totem {\n    version: 2\n"


def totem(*lines: str) -> bytes:
    return TOTEM + "".join(f"    {line}\n" for line in lines).encode() + b"}\n"


@pytest.mark.parametrize(
    ("lines", "version", "needs"),
    [
        ((), "3.1.7", False),
        (("secauth: on",), "3.1.7", True),
        (("crypto_cipher: aes256", "crypto_hash: sha256"), "3.1.7", True),
        (("crypto_cipher: none", "crypto_hash: none"), "3.1.7", False),
        (("crypto_hash: sha256",), "3.1.7", True),
        (("transport: udpu", "secauth: on"), "3.1.7", False),
        (("secauth: on", "crypto_cipher: none"), "3.1.7", True),
        (("secauth: on",), "3.0.1", False),
        ((), "2.4.6", True),
        (("secauth: off",), "2.4.6", False),
        (("crypto_cipher: none", "crypto_hash: none"), "2.4.6", False),
        (("secauth: off",), "1.4.10", False),
        ((), "1.4.10", True),
    ],
)
def test_whether_an_authkey_is_needed_depends_on_crypto_options_and_release(
    lines: tuple[str, ...], version: str, needs: bool
) -> None:
    data = totem(*lines)
    release = parse_version(version)
    assert summary.summarize(data, release).needs_key is needs
    assert compute_effects(parse(data), release=release).encrypted is (needs or "transport: udpu" in lines)


def test_conf_with_an_inline_authkey_needs_no_authkey_file() -> None:
    assert not summary.summarize(totem("secauth: on", f"key: {'x' * 128}"), DEFAULT_RELEASE).needs_key


def test_keyfile_option_overrides_the_default_authkey_path() -> None:
    assert summary.summarize(totem("keyfile: /srv/key"), DEFAULT_RELEASE).key_path == "/srv/key"
    assert summary.summarize(totem(), DEFAULT_RELEASE).key_path == AUTHKEY_PATH


@pytest.mark.parametrize("to_logfile", [b"yes", b"on", b"no"])
def test_log_directory_is_required_even_if_to_logfile_is_off(to_logfile: bytes) -> None:
    text = TOTEM + b"}\nlogging {\n    to_logfile: " + to_logfile + b"\n    logfile: /var/log/cluster/corosync.log\n}\n"
    found = summary.summarize(text, DEFAULT_RELEASE)
    assert "/var/log/cluster" in found.directories
    assert found.logfiles == ("/var/log/cluster/corosync.log",), "`corosync -t` creates the log file"
    assert (
        "/var/log/cluster" not in summary.summarize(text.replace(b"logfile: /", b"#: /"), DEFAULT_RELEASE).directories
    )


@pytest.mark.parametrize(
    ("count", "expected", "quorum", "may_fail"), [(5, 2, 3, 2), (4, 2, 3, 1), (3, 2, 2, 1), (3, 5, 3, 0)]
)
def test_low_expected_votes_does_not_lower_quorum(count: int, expected: int, quorum: int, may_fail: int) -> None:
    nodes = tuple(NodeSpec(f"node{n}", n, (f"10.0.0.{n}",)) for n in range(1, count + 1))
    text = generate_conf(ClusterSpec("db", nodes)).replace(
        b"votequorum\n", b"votequorum\n    expected_votes: %d\n" % expected
    )
    effects = compute_effects(parse(text))
    assert (effects.quorum, effects.may_fail) == (quorum, may_fail)


def test_summary_lists_node_names_and_addresses() -> None:
    found = summary.summarize(CONF, DEFAULT_RELEASE)
    assert found.node_names == {1: "node1", 2: "node2"}
    assert found.addresses[2] == {0: "10.0.0.2"}
    assert not found.is_package_sample


@pytest.mark.parametrize(("mask", "first"), [("", 0xC0A80001), ("clear_node_high_bit: yes", 0x40A80001)])
def test_missing_nodeid_is_derived_from_address(mask: str, first: int) -> None:
    text = totem("transport: udpu", mask, "interface {\nmcastport: 5505\n}")
    text += b"nodelist {\nnode {\nring0_addr: 192.168.0.1\n}\nnode {\nring0_addr: 192.168.0.2\n}\n}\n"
    found = summary.summarize(text, parse_version("2.4.6"))
    assert found.addresses == {first: {0: "192.168.0.1"}, first + 1: {0: "192.168.0.2"}}
    assert summary.ring_ports(found) == (5505,)
    assert summary.summarize(text.replace(b"192.168.0.2", b"db2"), parse_version("2.4.6")).addresses == {}


def test_ports_come_from_interface_sections_without_nodelist() -> None:
    rings = (f"interface {{\nringnumber: {n}\nbindnetaddr: 10.{n}.0.0\nmcastport: {5505 + 2 * n}\n}}" for n in (0, 1))
    assert summary.ring_ports(summary.summarize(totem(*rings), parse_version("1.4.10"))) == (5505, 5507)


@given(st.binary(max_size=400))
def test_summary_never_raises_on_arbitrary_bytes(data: bytes) -> None:
    for version in ("3.1.7", "2.4.6", "1.4.10"):
        assert_never_raises(summary.summarize, data, parse_version(version))


@pytest.mark.parametrize(
    ("version", "known"), [("3.1.7", True), ("2.3.4", True), ("2.3.3", False), ("1.4.10", False), ("2.4", True)]
)
def test_config_test_is_available_from_2_3_4(version: str, known: bool) -> None:
    assert parse_version(version).has_config_test is known


def framed(mark: str, **sections: str) -> str:
    return "".join(f"{mark} begin {name}\n{text}\n{mark} end {name} 0\n" for name, text in sections.items())


def test_parse_snapshot_reads_all_sections_of_the_script_output() -> None:
    text = framed(
        "m",
        sums=f"sum {CONF_PATH} abc\nsum {AUTHKEY_PATH} -",
        missing="/var/log/cluster",
        key="file 256 8100 0 0 1700000000 1700000100",
        conf=CONF.decode(),
        service="LoadState=loaded\nActiveState=active\nUnitFileState=disabled",
        processes="corosync 7\npacemakerd 8",
        cmap="totem.version (u32) = 2",
    )
    found = parse_snapshot("node1", split_sections(text.encode("utf-8", "replace"), "m"))
    assert (found.sha256_of(CONF_PATH), found.sha256_of(AUTHKEY_PATH)) == ("abc", "-")
    assert (found.conf, found.running, found.pacemaker.running) == (CONF, 1, True)
    assert found.key == KeyFile(256, 0o100400, 0, 0, 1700000000, 1700000100)
    assert (found.service.is_active, found.service.is_enabled, found.missing_directories) == (
        True,
        False,
        ("/var/log/cluster",),
    )
    assert found.cmap == {"totem.version": "2"}


@given(st.text(max_size=300))
def test_snapshot_parser_never_raises_on_arbitrary_text(text: str) -> None:
    assert_never_raises(parse_snapshot, "node1", split_sections(text.encode("utf-8", "replace"), "m"))
    output = framed("m", sums=text, conf=text, key=text, service=text, cmap=text, processes=text)
    assert_never_raises(parse_snapshot, "node1", split_sections(output.encode("utf-8", "replace"), "m"))


def test_directories_of_all_log_files_are_required() -> None:
    """corosync also opens the log files of subsystems, and exits with code 7 if it cannot."""
    subsystems = ("a/x", "a/y", "b/x")
    lines = [f"logger_subsys {{\n subsys: S{n}\n logfile: /var/log/{path}\n}}" for n, path in enumerate(subsystems)]
    conf = "\n".join(("logging {", "logfile: /var/log/c/x", *lines, "}")).encode()
    for release in ("3.1.7", "2.4.6", "1.4.10"):
        found = summary.summarize(conf, parse_version(release))
        assert sorted(found.logfiles) == ["/var/log/a/x", "/var/log/a/y", "/var/log/b/x", "/var/log/c/x"]
        assert set(found.directories) >= {"/var/log/a", "/var/log/b", "/var/log/c"}
        assert len(found.directories) == len(set(found.directories))


PLAIN = b"totem {\n    version: 2\n    keyfile: /etc/corosync/authkey\n}\n"
WITH_KEY = b"totem {\n    version: 2\n\tkey : 0123456789abcdef\n}\n"


@pytest.mark.parametrize(
    ("conf", "present", "mode"),
    [
        (PLAIN, None, 0o644),
        (PLAIN, 0o644, 0o644),
        (PLAIN, 0o640, 0o640),
        (PLAIN, 0o600, 0o600),
        (PLAIN, 0o666, 0o644),
        (PLAIN, 0o4775, 0o644),
        (WITH_KEY, None, 0o600),
        (WITH_KEY, 0o644, 0o640),
        (WITH_KEY, 0o640, 0o640),
        (WITH_KEY, 0o600, 0o600),
    ],
)
def test_existing_file_mode_is_kept_unless_too_permissive(conf: bytes, present: int | None, mode: int) -> None:
    assert file_mode(conf, present) == mode


@given(st.sampled_from([PLAIN, WITH_KEY]), st.integers(0, 0o7777))
def test_file_mode_never_adds_permissions(conf: bytes, present: int) -> None:
    mode = file_mode(conf, present)
    assert mode & ~present == 0
    assert mode & 0o022 == 0
    assert not (has_inline_key(conf) and mode & 0o007)
