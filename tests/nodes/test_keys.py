"""Whose key and whose permissions hold after `apply` on real nodes, for root and for a user with sudo."""

from __future__ import annotations

import hashlib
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


# What files are made with depends on who logs in; what is compared and asked does not.
AS_BOTH = pytest.mark.parametrize("nodes", ["sudo", "root"], indirect=True, scope="module")


@pytest.fixture(scope="module")
def nodes(request: pytest.FixtureRequest, possible: None) -> Iterator[PracticeCluster]:
    """The shared nodes, which corotui enters as a user with sudo; with `AS_BOTH` also nodes that it enters as root."""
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


def give(nodes: PracticeCluster, path: str, contents: dict[str, bytes]) -> None:
    for name, data in contents.items():
        inside(nodes, name, f"umask 077; rm -f {path}; cat >{path}; chmod 0400 {path}", stdin=data)


def short(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:12]


def sums(nodes: PracticeCluster, path: str) -> dict[str, str]:
    return on_all(nodes, f"sha256sum {path} | cut -c 1-12")


def permissions(nodes: PracticeCluster, path: str) -> dict[str, str]:
    return on_all(nodes, f"stat -c '%a %U:%G' {path}")


def test_a_file_that_is_no_key_is_asked_about_with_all_hashes(quick: Path, nodes: PracticeCluster) -> None:
    notes = {node.name: f"what the site of {node.name} is for\n".encode() * 6 for node in nodes.nodes}
    give(nodes, NOTES, notes)
    with_keyfile(quick, NOTES)
    try:
        before = fingerprint(nodes)
        for consent in ((), ("--accept-key-file", AUTHKEY), ("--key-from", "node2")):
            done = corotui("apply", quick, "--yes", *consent)
            assert done.returncode == REFUSED, done.stderr
            for data in notes.values():
                assert f"sha256 {short(data)}" in done.stderr
            assert "is outside /etc/corosync" in done.stderr
            assert fingerprint(nodes) == before
        accepted = corotui("apply", quick, "--yes", "--accept-key-file", NOTES)
        assert accepted.returncode == REFUSED, accepted.stderr
        assert "different keys" in accepted.stderr
        said = at_terminal(["apply", str(quick), "--yes"], {f"Is {NOTES} the key": "n"})
        for data in notes.values():
            assert short(data) in said
        assert fingerprint(nodes) == before
    finally:
        on_all(nodes, f"rm -f {NOTES}")


@AS_BOTH
def test_a_key_in_a_missing_directory_gets_one_for_root_only(quick: Path, nodes: PracticeCluster) -> None:
    folder = "/etc/corosync/keys/db"
    with_keyfile(quick, f"{folder}/authkey")
    done = corotui("apply", quick, "--yes")
    assert done.returncode == 0, done.stderr
    healthy(quick)
    assert set(permissions(nodes, folder).values()) == {"700 root:root"}
    assert set(permissions(nodes, f"{folder}/authkey").values()) == {"400 root:root"}
    assert len(set(sums(nodes, f"{folder}/authkey").values())) == 1


def test_a_directory_made_for_the_key_goes_with_a_rollout_that_failed(quick: Path, nodes: PracticeCluster) -> None:
    with_keyfile(quick, "/etc/corosync/keys/db/authkey")
    with start_fails(nodes, "node2"):
        before = fingerprint(nodes)
        done = corotui("apply", quick, "--yes")
        assert done.returncode == 1, done.stderr
        assert without_ringids(fingerprint(nodes)) == without_ringids(before)
        assert set(on_all(nodes, "ls -d /etc/corosync/keys 2>/dev/null || echo gone").values()) == {"gone"}


@AS_BOTH
def test_no_file_gets_wider_permissions(quick: Path, nodes: PracticeCluster) -> None:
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


def test_a_key_placed_by_hand_on_one_node_is_not_overwritten_in_silence(nodes: PracticeCluster, tmp_path: Path) -> None:
    quick = rolled_out(nodes, tmp_path / "db")
    shared = sums(nodes, AUTHKEY)["node1"]
    placed = secrets.token_bytes(256)
    give(nodes, AUTHKEY, {"node2": placed})
    before = fingerprint(nodes)
    done = corotui("apply", quick, "--yes")
    assert done.returncode == REFUSED, done.stderr
    assert f"node1, node3: sha256 {shared}, of 20" in done.stderr
    assert f"node2: sha256 {short(placed)}, of 20" in done.stderr
    assert fingerprint(nodes) == before
    said = at_terminal(["apply", str(quick), "--yes"], {})
    assert shared in said
    assert short(placed) in said
    assert fingerprint(nodes) == before
    chosen = corotui("apply", quick, "--yes", "--key-from", "node2")
    assert chosen.returncode == 0, chosen.stderr
    assert set(sums(nodes, AUTHKEY).values()) == {short(placed)}
    healthy(quick)
