"""The console on real nodes, driven by real keystrokes in a real terminal."""

import re
from pathlib import Path

import pytest

from corotui.practice import PracticeCluster, execute, heal, inject
from tests.support.nodes.cli_runner import corotui, directory, fingerprint, healthy, wipe
from tests.support.nodes.console_driver import (
    LONG,
    MOST_KEYS,
    OVERVIEW,
    PROMPT,
    press_enter,
    press_enter_until_ring,
    wait_for_first_screen,
    wait_until_idle,
)
from tests.support.nodes.gates import Gated, gate
from tests.support.nodes.practice_factory import PracticeFactory
from tests.support.nodes.ring_setup import inside, members
from tests.support.nodes.unasked import CAUSES, seconds_to_cause
from tests.support.terminal import Terminal, terminal

pytestmark = pytest.mark.nodes


def password(ui: Terminal, practice: PracticeCluster) -> None:
    """Answer the sudo password prompt."""
    ui.wait_for("sudo on node")
    ui.answer(*practice.password, "Enter")


@pytest.fixture
def clean(practice: PracticeCluster, tmp_path: Path) -> Path:
    """A cluster directory for the shared nodes, which are wiped first."""
    wipe(practice)
    return directory(practice, tmp_path / "db")


@pytest.mark.core
def test_pressing_enter_repeatedly_in_console_sets_up_cluster_on_bare_nodes(practice_factory: PracticeFactory) -> None:
    bare = practice_factory(bare=True)
    with terminal(str(bare.directory)) as ui:
        press_enter_until_ring(ui)
        ui.press("q")
        assert ui.end() == 0
        assert ui.presses <= MOST_KEYS
    assert healthy(bare.directory)["members"] == [node.name for node in bare.nodes]


@pytest.mark.parametrize(("links", "user"), [(2, "ec2-user"), (1, "root")])
def test_setup_works_with_two_links_and_as_root(practice_factory: PracticeFactory, links: int, user: str) -> None:
    nodes = practice_factory(bare=False, links=links, user=user)
    with terminal(str(nodes.directory)) as ui:
        press_enter_until_ring(ui)
        ui.wait_for(f"link {links - 1}")
    assert healthy(nodes.directory)["quorate"] is True


def test_setup_with_sudo_password_never_shows_or_stores_it(practice_factory: PracticeFactory) -> None:
    nodes = practice_factory(bare=False, password_sudo=True)
    with terminal(str(nodes.directory)) as ui:
        wait_for_first_screen(ui)
        ui.press("Enter")
        password(ui, nodes)
        wait_until_idle(ui)
        while OVERVIEW not in ui.screen.text:
            assert ui.presses < MOST_KEYS + len(nodes.password), ui.screen.text
            press_enter(ui)
        ui.wait_for("quorate, 3 of 3 members", LONG)
        assert nodes.password.encode() not in ui.output
    kept = nodes.directory / ".corotui"
    assert not [path for path in kept.rglob("*") if path.is_file() and nodes.password.encode() in path.read_bytes()]


def test_reopened_console_completes_setup_interrupted_by_lost_terminal(clean: Path, practice: PracticeCluster) -> None:
    with terminal(str(clean)) as ui:
        wait_for_first_screen(ui)
        while "[Rollout]" not in ui.screen.text:
            press_enter(ui)
        wait_until_idle(ui)  # a key that is pressed while the plan appears does not run
        ui.press("Enter")
        ui.wait_for(PROMPT)
        ui.press("y")
        ui.wait_for("commit")
        ui.hang_up()
    with terminal(str(clean)) as ui:
        assert ui.read(lambda: "[Rollout]" in ui.screen.text or OVERVIEW in ui.screen.text), ui.screen.text
        wait_until_idle(ui)
        while OVERVIEW not in ui.screen.text:
            assert ui.presses < MOST_KEYS, ui.screen.text
            press_enter(ui)
        ui.wait_for("quorate, 3 of 3 members", LONG)
    assert healthy(clean)["quorate"] is True


def test_console_reopens_at_the_step_where_it_was_closed(clean: Path) -> None:
    with terminal(str(clean)) as ui:
        wait_for_first_screen(ui)
        while "[Network]" not in ui.screen.text:
            press_enter(ui)
        ui.press("q")
        assert ui.end() == 0
    with terminal(str(clean)) as ui:
        ui.wait_for("[Network]")
        ui.wait_for("link 0")
        wait_until_idle(ui)
        assert "✓ Nodes" in ui.screen.text


def test_rollout_continues_after_quitting_the_console(clean: Path) -> None:
    with terminal(str(clean)) as ui:
        wait_for_first_screen(ui)
        while "[Rollout]" not in ui.screen.text:
            press_enter(ui)
        ui.wait_for("planned, as of")  # a key that is pressed during the planning does not run the plan
        wait_until_idle(ui)
        ui.press("Enter")
        ui.wait_for(PROMPT)
        ui.press("y")
        ui.wait_for("Esc Stop")
        ui.press("q")
        ui.wait_for("let it run")
        ui.press("r")
        assert ui.end() == 0
        assert "has finished." in ui.screen.words
    assert healthy(clean)["quorate"] is True


def test_stopping_rollout_before_the_commit_leaves_the_nodes_unchanged(clean: Path, practice: PracticeCluster) -> None:
    before = fingerprint(practice)
    with gate(practice, "node3", Gated.CONFIG_TEST) as open_gate, terminal(str(clean)) as ui:
        wait_for_first_screen(ui)
        while "[Rollout]" not in ui.screen.text:
            press_enter(ui)
        ui.press("Enter")
        ui.wait_for(PROMPT)
        ui.press("y")
        ui.wait_for("Esc Stop")
        ui.press("Esc")
        ui.wait_for("next safe point")
        open_gate()
        ui.wait_for("No node was changed.")
    assert fingerprint(practice) == before


def test_console_marks_unreachable_node_and_connects_to_the_other_nodes(clean: Path, practice: PracticeCluster) -> None:
    inside(practice, "node3", "systemctl stop ssh.socket ssh 2>/dev/null; systemctl stop sshd 2>/dev/null; true")
    try:
        with terminal(str(clean)) as ui:
            wait_for_first_screen(ui)
            ui.press("Enter")
            ui.wait_for("✗ no access", LONG)
            wait_until_idle(ui)
            assert ui.screen.text.count("● connected") == 2
            assert "[Nodes]" in ui.screen.text
    finally:
        inside(practice, "node3", "systemctl start ssh 2>/dev/null || systemctl start sshd")


def prompted_keys(ui: Terminal) -> set[str]:
    """Return the fingerprints in the open host key prompt."""
    prompt = ui.screen.text.partition("Unknown host key")[2]
    return set(re.findall(r"SHA256:\S{43}", prompt)) if "n Reject" in prompt else set()


def test_unknown_host_key_prompts_and_is_rejected_by_default(clean: Path) -> None:
    for known in clean.rglob("known_hosts"):
        known.unlink()
    with terminal(str(clean)) as ui:
        wait_for_first_screen(ui)
        ui.press("Enter")
        # A slow node can miss the first prompt, so there may be up to three.
        rejected: set[str] = set()
        while len(rejected) < 3:
            assert ui.read(lambda: bool(prompted_keys(ui) - rejected), LONG), ui.screen.text
            rejected.update(prompted_keys(ui))
            ui.answer("Enter")
        assert ui.read(lambda: "cannot reach node1, node2, node3" in ui.screen.text, LONG), ui.screen.text
    assert not any(known.read_text() for known in clean.rglob("known_hosts"))


@pytest.mark.core
def test_doctor_finds_and_fixes_a_firewall_that_blocks_cluster_traffic(ring: PracticeCluster, tmp_path: Path) -> None:
    where = directory(ring, tmp_path / "db")
    conf = execute(ring.name, "node1", ["cat", "/etc/corosync/corosync.conf"]).stdout
    (where / "corosync.conf").write_bytes(conf)
    inject("host-firewall", "node3", name=ring.name)
    try:
        with terminal(str(where)) as ui:
            wait_for_first_screen(ui)
            ui.press("Enter")
            ui.read(lambda: False, 1)
            wait_until_idle(ui)
            ui.press("2")
            ui.wait_for("2 of 3 members", LONG)
            ui.press("d")
            ui.wait_for("show the fix", LONG)
            wait_until_idle(ui)
            ui.press("Enter")
            ui.wait_for(PROMPT)
            ui.press("y")
            ui.wait_for("quorate, 3 of 3 members", LONG)
        assert members(ring, "node3") == 3
    finally:
        heal(name=ring.name)


def test_overview_shows_each_cause_without_a_key_and_f_fixes_it(practice_factory: PracticeFactory) -> None:
    nodes = practice_factory(bare=False)
    assert corotui("apply", nodes.directory, "--yes").returncode == 0
    with terminal(str(nodes.directory)) as ui:
        for fault in CAUSES:
            ui.wait_for("quorate, 3 of 3 members", LONG)
            wait_until_idle(ui)
            seconds_to_cause(ui, nodes, fault)
            ui.wait_for("2 of 3 members", LONG)
            ui.wait_for("f fix", LONG)
            ui.press("f")
            ui.wait_for(PROMPT, LONG)
            ui.answer("y")
            ui.wait_for("quorate, 3 of 3 members", LONG)
            assert ui.read(lambda: "◐" not in "".join(ui.screen.lines[:3]), LONG), ui.screen.text  # the fix has ended
            assert "f Fix" not in ui.screen.text
    assert healthy(nodes.directory)["members"] == ["node1", "node2", "node3"]
