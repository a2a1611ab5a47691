"""Tests for `corotui apply` on real nodes: it changes either all nodes or none."""

import base64
import re
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster, execute
from tests.support.nodes.cli_runner import (
    PASSWORD_PROMPT,
    assert_nothing_to_apply,
    at_terminal,
    configured,
    corotui,
    directory,
    document,
    fingerprint,
    healthy,
    on_all,
    printed_error,
    printed_plan,
    wipe,
)
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import inside, members

pytestmark = pytest.mark.nodes

FOREIGN = """totem {
    version: 2
    cluster_name: other
    transport: knet
}
nodelist {
    node {
        name: node2
        nodeid: 7
        ring0_addr: ADDRESS
    }
    node {
        name: elsewhere
        nodeid: 8
        ring0_addr: 10.9.9.9
    }
}
quorum {
    provider: corosync_votequorum
}
"""


@pytest.fixture
def clean(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory for the shared nodes, which are not configured."""
    wipe(practice)
    return directory(practice, tmp_path / "db")


@pytest.fixture
def quick(practice: PracticeCluster, tmp_path: Path) -> Path:
    """Like `clean`, with a corosync.conf whose short token timeout lets the cluster form quickly."""
    return configured(practice, tmp_path / "db")


@pytest.mark.core
def test_apply_forms_cluster_and_is_idempotent(clean: Path, practice: PracticeCluster) -> None:
    done = corotui("apply", clean, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    last = document(done)
    assert (last["event"], last["result"], last["healthy"]) == ("done", "done", True)
    status = healthy(clean)
    assert status["members"] == [node.name for node in practice.nodes]

    conf = (clean / "corosync.conf").read_bytes()
    keys = on_all(practice, "sha256sum </etc/corosync/authkey; stat -c '%a %U:%G' /etc/corosync/authkey")
    assert len(set(keys.values())) == 1
    assert "400 root:root" in keys["node1"]
    for node in practice.nodes:
        node_conf = execute(practice.name, node.name, ["cat", "/etc/corosync/corosync.conf"]).stdout
        assert node_conf == conf
    assert set(on_all(practice, "systemctl is-enabled corosync").values()) == {"enabled"}
    leftovers = on_all(practice, "ls -A /etc/corosync")
    assert set(leftovers.values()) == {"authkey\ncorosync.conf"}

    ring_ids = on_all(practice, "corosync-quorumtool -s | grep 'Ring ID'; pidof corosync")
    assert_nothing_to_apply(clean)
    assert on_all(practice, "corosync-quorumtool -s | grep 'Ring ID'; pidof corosync") == ring_ids


@pytest.mark.core
def test_apply_keeps_authkey_out_of_output_and_directory(quick: Path, practice: PracticeCluster) -> None:
    done = corotui("apply", quick, "--yes", "--json")
    assert done.returncode == 0, done.stderr
    key = execute(practice.name, "node1", ["cat", "/etc/corosync/authkey"]).stdout
    assert len(key) == 256
    output = (done.stdout + done.stderr).encode()
    written = [path.read_bytes() for path in quick.rglob("*") if path.is_file()]
    for part in (key, key[:24], key[100:124], key[-24:]):
        for form in (part, part.hex().encode(), base64.b64encode(part)[:-4], repr(part).encode()[2:-1]):
            assert all(form not in data for data in [output, *written])


def test_apply_with_unreachable_node_changes_nothing(clean: Path, practice: PracticeCluster) -> None:
    inside(practice, "node3", "systemctl stop ssh.socket 2>/dev/null; systemctl stop ssh")
    try:
        before = fingerprint(practice)
        done = corotui("apply", clean, "--yes", "--json")
        assert done.returncode == 3
        assert printed_error(done)["node"] == "node3"
        assert fingerprint(practice) == before
    finally:
        inside(practice, "node3", "systemctl start ssh")


def test_apply_refuses_changed_host_key(clean: Path, practice: PracticeCluster) -> None:
    known = clean / ".corotui" / "known_hosts"
    lines = known.read_text().splitlines()
    one, three = (next(line for line in lines if line.startswith(practice.node(n).host)) for n in ("node1", "node3"))
    swapped = f"{three.split(' ')[0]} {' '.join(one.split(' ')[1:])}"
    known.write_text("\n".join([line for line in lines if line != three] + [swapped]) + "\n")
    before = fingerprint(practice)
    for words in (["--yes"], ["--yes", "--accept-new-host-keys"]):
        done = corotui("apply", clean, *words)
        assert done.returncode == 4
        assert "node3" in done.stderr
    assert fingerprint(practice) == before


def test_yes_flag_does_not_accept_unknown_host_key(clean: Path, practice: PracticeCluster) -> None:
    (clean / ".corotui" / "known_hosts").write_text("")
    assert corotui("apply", clean, "--yes").returncode == 4
    done = corotui("plan", clean, "--accept-new-host-keys")
    assert done.returncode == 0, done.stderr


def test_apply_without_yes_or_terminal_changes_nothing(clean: Path, practice: PracticeCluster) -> None:
    before = fingerprint(practice)
    done = corotui("apply", clean)
    assert done.returncode == 4
    assert fingerprint(practice) == before
    assert not (clean / "corosync.conf").exists()


def test_failed_config_test_on_one_node_changes_nothing(clean: Path, practice: PracticeCluster) -> None:
    bad = "mkdir -p /etc/corosync/uidgid.d; printf 'uidgid {\\n gid: nobodys\\n}\\n' >/etc/corosync/uidgid.d/bad"
    inside(practice, "node2", bad)
    before = fingerprint(practice)
    done = corotui("apply", clean, "--yes", "--json")
    assert done.returncode == 4
    error = printed_error(done)
    assert error["node"] == "node2"
    assert "The 'nobodys' group is not found" in error["what"]
    assert fingerprint(practice) == before


def test_config_test_error_is_read_from_log(clean: Path, practice: PracticeCluster) -> None:
    """node3 is not in the nodelist. With to_stderr off, corosync reports that only in its log."""
    corotui("plan", clean)
    text = document(corotui("plan", clean, "--json"))["proposed"]
    assert isinstance(text, str)
    host = practice.node("node3").host
    wrong = text.replace(host, f"{host[: host.rindex('.')]}.199").replace("name: node3", "name: another")
    (clean / "corosync.conf").write_text(wrong)
    before = fingerprint(practice)
    done = corotui("apply", clean, "--yes")
    assert done.returncode == 4
    assert "No valid name found for local host" in done.stderr
    assert fingerprint(practice) == before


def test_apply_refuses_invalid_conf_without_changing_nodes(clean: Path, practice: PracticeCluster) -> None:
    (clean / "corosync.conf").write_text("totem {\n    version: 2\n")
    before = fingerprint(practice)
    done = corotui("apply", clean, "--yes")
    assert done.returncode == 4
    assert "corosync.conf:" in done.stderr
    last = document(corotui("apply", clean, "--yes", "--json"))
    assert (last["event"], last["result"], last["exit_code"]) == ("done", "refused", 4)
    assert fingerprint(practice) == before


def test_replacing_another_cluster_requires_take_over_flag(quick: Path, practice: PracticeCluster) -> None:
    foreign = FOREIGN.replace("ADDRESS", practice.node("node2").host)
    inside(practice, "node2", "cat >/etc/corosync/corosync.conf; systemctl start corosync", stdin=foreign)
    before = fingerprint(practice)
    done = corotui("apply", quick, "--yes")
    assert done.returncode == 4
    assert "--take-over" in done.stderr
    assert fingerprint(practice) == before
    planned = corotui("plan", quick, "--json")
    assert planned.returncode == 4
    (refusal,) = (found for found in printed_plan(planned)["refusals"] if found["code"] == "running-cluster")
    assert refusal["node"] == "node2"
    assert "other" in refusal["what"]  # the name of the foreign cluster

    taken = corotui("apply", quick, "--yes", "--take-over")
    assert taken.returncode == 0, taken.stderr
    healthy(quick)
    assert inside(practice, "node2", "cat /etc/corosync/corosync.conf.corotui-previous") == foreign.strip()


def test_apply_as_root_sets_up_bare_nodes_with_two_links(practice_factory: PracticeFactory, tmp_path: Path) -> None:
    made = practice_factory(nodes=3, links=2, bare=True, user="root")
    path = directory(made, tmp_path / "two")
    done = corotui("apply", path, "--yes", timeout=600)
    assert done.returncode == 0, done.stderr
    status = healthy(path)
    assert {link["link"] for link in status["nodes"][0]["links"]} == {0, 1}
    assert "ring1_addr" in (path / "corosync.conf").read_text()


def test_user_is_prompted_for_sudo_password_once_and_password_is_not_echoed(
    practice_factory: PracticeFactory, tmp_path: Path
) -> None:
    made = practice_factory(nodes=2, bare=False, password_sudo=True)
    path = directory(made, tmp_path / "db")
    assert corotui("apply", path, "--yes").returncode == 3
    answers = {PASSWORD_PROMPT: made.password, "[Y/n]": "y"}
    output = at_terminal(["apply", str(path), "--yes"], answers)
    assert [members(made, node.name) for node in made.nodes] == [2, 2], output
    assert len(PASSWORD_PROMPT.findall(output)) == 1, output
    assert output.count("[Y/n]") == 1, output
    status_output = at_terminal(["status", str(path)], answers)
    assert re.search(r"\bhealthy\b", status_output), status_output
    assert made.password not in output


@pytest.mark.parametrize("setting", ["window_size: 20000", "netmtu: 10"])
def test_value_that_crashes_corosync_is_refused(setting: str, quick: Path, practice: PracticeCluster) -> None:
    conf = quick / "corosync.conf"
    conf.write_text(conf.read_text().replace("totem {", f"totem {{\n    {setting}"))
    before = fingerprint(practice)
    done = corotui("apply", quick, "--yes")
    assert done.returncode == 4
    assert setting in done.stderr
    assert fingerprint(practice) == before
