"""Predictions of whether corosync accepts a file, compared with real daemons for each release and host."""

import json
from pathlib import Path

import pytest

from corotui.conf.check import check
from corotui.conf.document import parse
from corotui.conf.host import Host
from corotui.conf.severity import Severity
from corotui.conf.verdict import ConfVerdict, predict_verdict
from corotui.conf.version import parse_version
from tests.support import next_release
from tests.support.conf_samples import HOST as MACHINE
from tests.support.conf_samples import OLD, TWO


def test_prediction_matches_all_recorded_daemon_results() -> None:
    """Compare with results recorded from corosync 3.1.7, 3.1.10 and 2.4.6.

    `exit` maps a release to the exit code of `corosync -t`. The files are latin-1, and @HOST@ is the host name. Files
    that depended on unrecorded files in uidgid.d are excluded. If the daemon was killed by a signal, its behavior is
    undefined and any predicted failure counts as correct.
    """
    host = Host(
        hostname="vm",
        addresses=("127.0.0.1", "::1"),
        hosts={"vm": ("127.0.0.1",)},
        files={f"/var/tmp/t/key{size}": size for size in (127, 128, 1023, 1024, 1025, 4096, 4097, 8192)},
        directories=("/var/tmp/t",),
        users={"root": 0},
        groups={"root": 0},
    )
    seen = 0
    wrong = []
    for row in map(json.loads, Path("tests/fixtures/conf/verdicts.jsonl").read_text().splitlines()):
        document = parse(row["conf"].replace("@HOST@", "vm").encode("latin-1"))
        for release, code in row["exit"].items():
            seen += 1
            found = predict_verdict(document, release=parse_version(release), host=host)
            if found.test != code and not (code >= 128 and found.test):
                wrong.append((release, row["label"], code, found.test, found.test_message))
    assert wrong == []
    assert seen == 1209


def verdict(data: bytes, release: str = "3.1.7", host: Host | None = None) -> ConfVerdict:
    return predict_verdict(parse(data), release=parse_version(release), host=host)


def test_prediction_depends_on_host_facts() -> None:
    data = TWO % b"knet"
    assert verdict(data, host=Host("node1", ("10.77.0.1",), {"node2": ("10.77.0.2",)})).test == 0
    other = verdict(data, host=Host("elsewhere", ("10.99.0.1",), {"node2": ("10.77.0.2",)}))
    assert other.test_message.endswith("No valid name found for local host")
    unresolved = verdict(data, host=Host("node1", ("10.77.0.1",), {}))
    assert unresolved.test_message == "failed to parse node address 'node2'"


def test_unknown_host_facts_are_listed_as_assumptions() -> None:
    found = verdict(TWO % b"knet")
    assert (found.test, found.start) == (0, "runs")
    identity, resolution = found.assumed
    assert "first node" in identity
    assert "node2" in resolution
    host = Host("node1", ("10.77.0.1",), {"node2": ("10.77.0.2",)}, files={"/etc/corosync/uidgid.d/app": 12})
    (assumed,) = verdict(TWO % b"knet", host=host).assumed
    assert "/etc/corosync/uidgid.d" in assumed


def test_unnamed_node_is_assumed_to_be_the_local_node_if_host_addresses_are_unknown() -> None:
    data = (TWO % b"knet").replace(b"        name: node1\n", b"")
    found = verdict(data, host=Host("node1", None, {"node2": ("10.77.0.2",)}))
    assert found.test == 0
    (assumed,) = found.assumed
    assert "10.77.0.1" in assumed
    assert verdict(data, host=Host("node1", ("10.99.0.1",), {"node2": ("10.77.0.2",)})).test == 8


@pytest.mark.parametrize(
    ("lines", "start"),
    [
        (b"provider: bogus", 20),
        (b"provider: corosync_votequorum\ntwo_node: 1\ndevice {\nmodel: net\n}", 20),
        (b"provider: corosync_votequorum\nexpected_votes: 3\ndevice {\nmodel: net\n}", 20),
        (b"provider: corosync_votequorum\ntwo_node: 1", "runs"),
        (b"provider: corosync_ykd", "runs"),
    ],
)
def test_quorum_errors_are_predicted_to_pass_the_config_test_but_fail_at_startup(
    lines: bytes, start: int | str
) -> None:
    found = verdict((TWO % b"knet").replace(b"provider: corosync_votequorum\n    two_node: 1", lines))
    assert (found.test, found.start) == (0, start)


@pytest.mark.parametrize(
    ("path", "code"),
    [("/var/log/x.log", 0), ("/tmp/x.log", 0), ("x.log", 0), ("/nowhere/x.log", 7), ("/var/log", 7), ("", 7)],
)
def test_log_file_requires_existing_directory(path: str, code: int) -> None:
    assert verdict((TWO % b"knet") + f"logging {{\nlogfile: {path}\n}}\n".encode(), host=MACHINE).test == code


def test_tilde_in_log_path_is_not_expanded() -> None:
    assert verdict((TWO % b"knet") + b"logging {\nlogfile: ~/x.log\n}\n").test == 7


@pytest.mark.parametrize(
    ("path", "message"),
    [
        ("/k/128", ""),
        ("../../../k/128", ""),
        ("/k", "Could not open /k: Is a directory"),
        ("/k/127", "Could only read 1016 bits of minimum 1024 bits from /k/127."),
        ("/k/none", "Could not open /k/none: No such file or directory"),
    ],
)
def test_encryption_requires_a_readable_authkey_file(path: str, message: str) -> None:
    crypto = f"version: 2\nsecauth: on\nkeyfile: {path}".encode()
    found = verdict((TWO % b"knet").replace(b"version: 2", crypto), host=MACHINE)
    assert (found.test, found.test_message) == (
        (8, message) if message else (0, "Corosync Cluster Engine exiting normally")
    )


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        (b"", b"", ""),
        (b"udpu", b"knet", 'The transport type "knet" is invalid'),
        (b"mcastport: 5405", b"mcastport: 0", "No multicast port specified"),
        (b"ringnumber: 0", b"ringnumber: 2", "interface ring number 2 is bigger than allowed maximum"),
        (b"version: 2", b"version: 3", "This totem parser can only parse version 2 configurations."),
        (b"transport: udpu", b"", "No multicast address specified"),
        (b"totem {", b"toten {", "No interfaces defined"),
        (b"mcastport: 5405", b"mcastport: 5405\nttl: 5", "Can only set ttl on multicast transport types"),
    ],
)
def test_errors_of_corosync_1_4_are_predicted(old: bytes, new: bytes, message: str) -> None:
    found = verdict(OLD.replace(old, new) if old else OLD, "1.4.10")
    assert found.test is None, "1.4 has no -t option"
    assert message in found.start_message
    assert found.start == (8 if message else "runs")


@pytest.mark.parametrize(
    ("more", "start"),
    [
        (b"totem {\ntoken: 20\n}\n", "runs"),
        (b"uidgid {\nuid: nosuch\n}\n", 1),
        (b"uidgid {\ngid: nosuch\n}\n", 2),
        (b"service {\nver: 0\n}\n", 13),
    ],
)
def test_predicted_exit_code_of_corosync_1_4_matches_the_real_daemon(more: bytes, start: int | str) -> None:
    """The exit codes were recorded from corosync 1.4.10 built from source."""
    assert verdict(OLD.replace(b"token: ten", b"token: 3000") + more, "1.4.10", MACHINE).start == start


@pytest.mark.parametrize(
    ("release", "transport", "old", "new", "code", "message"),
    [
        ("3.0.4", "knet", "version: 2", "version: 2\ninterface {\nmcastport: 0\n}", 8, "No multicast port specified"),
        ("3.1.0", "knet", "version: 2", "version: 2\ninterface {\nmcastport: 0\n}", 0, ""),
        ("3.0.4", "knet", "ring0_addr: node2", "ring0_addr: fd99::2", 8, "Nodes for link 0 have different IP families"),
        ("3.1.0", "knet", "ring0_addr: node2", "ring9_addr: node2", 8, "interface ring number 9 is"),
        ("3.0.4", "knet", "nodeid: 1\n", "\n", 8, "Knet requires an explicit nodeid"),
        ("3.1.4", "knet", "nodeid: 1\n", "\n", 8, "Knet requires an explicit nodeid"),
        ("3.1.4", "knet", "version: 2", "version: 2\nnodeid: 7", 0, ""),
        ("3.1.7", "knet", "version: 2", "version: 2\ncrypto_model: gcrypt", 8, "Invalid crypto model"),
        ("3.0.1", "knet", "10.77.0.1", "10.77.0.1\nring7_addr: 10.84.0.1", 8, "same number of links"),
        ("2.4.6", "udpu", "version: 2", "version: 2\ntoken: 4294968296", 8, 'Value of key "token" is expected'),
    ],
)
def test_release_specific_errors_match_real_daemons(
    release: str, transport: str, old: str, new: str, code: int, message: str
) -> None:
    """The results were recorded from daemons built from the tagged sources."""
    data = (TWO % transport.encode()).replace(b"version: 2", b"version: 2\nsecauth: off")
    found = verdict(data.replace(old.encode(), new.encode()), release, MACHINE)
    assert (found.test, message in found.test_message) == (code, True)


def test_totem_nodeid_is_used_only_before_3_1_5() -> None:
    data = (TWO % b"knet").replace(b"version: 2", b"version: 2\nnodeid: 7").replace(b"        nodeid: 1\n", b"")
    assert [verdict(data, release, MACHINE).test for release in ("3.1.4", "3.1.5")] == [0, 8]


@pytest.mark.parametrize("name", next_release.BUILDS)
def test_prediction_uses_build_features(name: str) -> None:
    confs = next_release.configurations()
    release = next_release.build(name)
    recorded = next_release.tests_of(name)
    for (conf, has_key), (code, output) in recorded.items():
        host = Host("node1", ("10.77.5.1",), {}, files={"/etc/corosync/authkey": 256} if has_key else {})
        found = predict_verdict(parse(confs[conf]), release=release, host=host, path="/etc/corosync/corosync.conf")
        assert (conf, has_key, found.test) == (conf, has_key, code), found.test_message
        assert found.test_message in output or not release.has_only_knet
    assert len(recorded) == 18


def test_prediction_for_corosync_3_2_matches_recorded_results_of_its_default_build() -> None:
    for name, (code, _) in next_release.tests_of("next-default").items():
        if name[1]:
            assert verdict(next_release.configurations()[name[0]], "3.2.0").test == code


def test_fix_replaces_udpu_with_knet_on_corosync_3_2() -> None:
    found = check(parse(TWO % b"udpu"), release=parse_version("3.2.0"))
    (error,) = (item for item in found if item.severity is Severity.ERROR)
    assert error.code == "transport"
    assert error.fix is not None
    assert error.fix.apply(TWO % b"udpu") == TWO % b"knet"
