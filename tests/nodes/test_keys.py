"""Tests for the authkey and file permissions after `apply`, logged in as root and as a sudo user."""

import hashlib
import re
import secrets
from collections.abc import Iterator
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster, Shape
from tests.support.nodes.cli_runner import (
    at_terminal,
    configured,
    corotui,
    fingerprint,
    healthy,
    on_all,
    printed_error,
    refusal_codes,
    rolled_out,
    without_ringids,
)
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import inside
from tests.support.nodes.start_faults import start_fails

pytestmark = pytest.mark.nodes

AUTHKEY = "/etc/corosync/authkey"
CONF = "/etc/corosync/corosync.conf"
NOTES = "/etc/site-notes"
REFUSED = 4


# The login user affects the permissions of new files, but not how keys are compared.
AS_BOTH = pytest.mark.parametrize("nodes", ["sudo", "root"], indirect=True, scope="module")


@pytest.fixture(scope="module")
def nodes(request: pytest.FixtureRequest, possible: None) -> Iterator[PracticeCluster]:
    """The shared nodes with a sudo user. With `AS_BOTH`, the test also runs on nodes with a root login."""
    if getattr(request, "param", "sudo") == "sudo":
        yield request.getfixturevalue("practice")
        return
    with shared_cluster("keys", Shape(installed=True, user="root")) as shared:
        yield shared


@pytest.fixture
def quick(nodes: PracticeCluster, tmp_path: Path) -> Path:
    return configured(nodes, tmp_path / "db")


def with_keyfile(path: Path, keyfile: str) -> None:
    conf = path / "corosync.conf"
    conf.write_text(conf.read_text().replace("totem {\n", f"totem {{\n\tkeyfile: {keyfile}\n", 1))


def write_files(nodes: PracticeCluster, path: str, contents: dict[str, bytes]) -> None:
    for name, data in contents.items():
        inside(nodes, name, f"umask 077; rm -f {path}; cat >{path}; chmod 0400 {path}", stdin=data)


def short_digest(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:12]


def sums(nodes: PracticeCluster, path: str) -> dict[str, str]:
    return on_all(nodes, f"sha256sum {path} | cut -c 1-12")


def permissions(nodes: PracticeCluster, path: str) -> dict[str, str]:
    return on_all(nodes, f"stat -c '%a %U:%G' {path}")


def test_apply_refuses_unrecognized_authkey_file_and_shows_its_digest_for_every_node(
    quick: Path, nodes: PracticeCluster
) -> None:
    notes = {node.name: f"what the site of {node.name} is for\n".encode() * 6 for node in nodes.nodes}
    write_files(nodes, NOTES, notes)
    with_keyfile(quick, NOTES)
    try:
        before = fingerprint(nodes)
        for options in ((), ("--accept-key-file", AUTHKEY), ("--key-from", "node2")):
            done = corotui("apply", quick, "--yes", *options)
            assert done.returncode == REFUSED, done.stderr
            for data in notes.values():
                assert short_digest(data) in done.stderr
            assert "key-file" in refusal_codes("apply", quick, *options)
            assert fingerprint(nodes) == before
        accepted = corotui("apply", quick, "--yes", "--accept-key-file", NOTES)
        assert accepted.returncode == REFUSED, accepted.stderr
        assert "keys-differ" in refusal_codes("apply", quick, "--accept-key-file", NOTES)
        output = at_terminal(["apply", str(quick), "--yes"], {"[y/N]": "n"})
        for data in notes.values():
            assert short_digest(data) in output
        assert fingerprint(nodes) == before
    finally:
        on_all(nodes, f"rm -f {NOTES}")


@AS_BOTH
def test_missing_authkey_directory_is_created_with_access_for_root_only(quick: Path, nodes: PracticeCluster) -> None:
    folder = "/etc/corosync/keys/db"
    with_keyfile(quick, f"{folder}/authkey")
    done = corotui("apply", quick, "--yes")
    assert done.returncode == 0, done.stderr
    healthy(quick)
    assert set(permissions(nodes, folder).values()) == {"700 root:root"}
    assert set(permissions(nodes, f"{folder}/authkey").values()) == {"400 root:root"}
    assert len(set(sums(nodes, f"{folder}/authkey").values())) == 1


def test_rollback_removes_authkey_directory_that_the_rollout_created(quick: Path, nodes: PracticeCluster) -> None:
    with_keyfile(quick, "/etc/corosync/keys/db/authkey")
    with start_fails(nodes, "node2"):
        before = fingerprint(nodes)
        done = corotui("apply", quick, "--yes", "--allow-finding", "corosync-service-altered")
        assert done.returncode == 1, done.stderr
        assert without_ringids(fingerprint(nodes)) == without_ringids(before)
        assert set(on_all(nodes, "ls -d /etc/corosync/keys 2>/dev/null || echo gone").values()) == {"gone"}


@AS_BOTH
def test_apply_never_widens_file_permissions(quick: Path, nodes: PracticeCluster) -> None:
    modes = {"node1": "600", "node2": "640", "node3": "666"}
    for name, mode in modes.items():
        inside(nodes, name, f"printf 'totem {{\\n}}\\n' >{CONF}; chgrp adm {CONF}; chmod {mode} {CONF}")
    done = corotui("apply", quick, "--yes")
    assert done.returncode == 0, done.stderr
    expected = {"node1": "600 root:adm", "node2": "640 root:adm", "node3": "644 root:adm"}
    assert permissions(nodes, CONF) == expected
    assert set(permissions(nodes, AUTHKEY).values()) == {"400 root:root"}
    conf = quick / "corosync.conf"
    conf.write_text(conf.read_text().replace("token: 1000", "token: 1500"))
    assert corotui("apply", quick, "--yes").returncode == 0
    assert permissions(nodes, CONF) == expected


def test_differing_authkeys_are_replaced_only_if_a_source_node_is_selected(
    nodes: PracticeCluster, tmp_path: Path
) -> None:
    quick = rolled_out(nodes, tmp_path / "db")
    shared = sums(nodes, AUTHKEY)["node1"]
    placed = secrets.token_bytes(256)
    write_files(nodes, AUTHKEY, {"node2": placed})
    before = fingerprint(nodes)
    done = corotui("apply", quick, "--yes", "--json")
    assert done.returncode == REFUSED, done.stderr
    sentences = printed_error(done)["what"].split(". ")
    for digest, holders in ((shared, ["node1", "node3"]), (short_digest(placed), ["node2"])):
        (sentence,) = (sentence for sentence in sentences if digest in sentence)
        assert re.findall(r"node\d", sentence) == holders
        assert re.search(r"\d{4}-\d\d-\d\d", sentence)  # when the key was written
    assert fingerprint(nodes) == before
    output = at_terminal(["apply", str(quick), "--yes"], {})
    assert shared in output
    assert short_digest(placed) in output
    assert fingerprint(nodes) == before
    chosen = corotui("apply", quick, "--yes", "--key-from", "node2", "--allow-quorum-loss")
    assert chosen.returncode == 0, chosen.stderr
    assert set(sums(nodes, AUTHKEY).values()) == {short_digest(placed)}
    healthy(quick)
