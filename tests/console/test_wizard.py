"""The frame of the set-up, and the controls and evidence of its pages."""

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import RUNNING_CLUSTER, Finding, Remedy, Severity
from corotui.cluster.model import Install, InstallMethod
from corotui.conf.document import parse
from corotui.console.dialogs.paths import complete_path
from corotui.setup.network.probe_report import report_probe
from corotui.views.header import render_header
from corotui.views.layout import RenderContext, plain_text
from corotui.views.link_picture import draw_links, link_result
from corotui.workflow.state import Step
from tests.support import console_states as states
from tests.support.open_console import console
from tests.support.simulated_probe import between, into, simulate
from tests.support.states import NAMES, NOW, link

PAGES = {
    "Nodes": states.discovered(),
    "Checks": states.lacking(),
    "Software": states.at(Step.SOFTWARE, states.discovered()),
    "Network": states.probed(),
    "Config": states.configured(),
    "Rollout": states.planned(),
}


@pytest.mark.parametrize(("size", "corner"), [((80, 24), 80), ((160, 48), 130)], ids=str)
async def test_main_button_is_in_the_same_corner_of_every_page(size, corner):
    async with console(PAGES["Nodes"], size) as ui:
        for name, state in PAGES.items():
            await ui.become(state)
            assert f"[{name}]" in ui.text
            assert "Overview" not in ui.text  # the other screens have nothing to show yet
            (main,) = [button for button in ui.app.screen.query("WizardButtons .main") if button.display]
            assert (main.region.right, main.region.y) == (corner - 1, size[1] - 2), name
            assert ui.text.count("↵") == 1, name


async def test_steps_and_back_react_to_a_click():
    async with console(states.planned()) as ui:
        await ui.click("Software")
        assert ui.step == "software"
        await ui.click("Back")
        assert ui.step == "prerequisites"


async def test_button_stays_without_its_key_while_a_query_runs():
    state = states.lacking()
    async with console(state) as ui:
        assert "r Refresh" in ui.lines[-2]
        await ui.become(replace(state, busy="gathering facts", busy_since=NOW))
        assert "Refresh" in ui.lines[-2]
        assert "↵" not in ui.text


async def test_connecting_stays_on_the_nodes_page():
    async with console(states.fresh()) as ui:
        await ui.press("enter")
        assert "discover" in ui.called
        await ui.become(states.discovered())
        assert "go_to" not in ui.called
        assert "↵ Continue" in ui.text


# The form


@pytest.mark.parametrize("typed", ["ec2.pem", "./ec2.pem", "$KEYS/ec2.pem", "ec\t"])
async def test_key_path_resolves_as_in_a_shell(typed, tmp_path: Path, monkeypatch):
    (tmp_path / "ec2.pem").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KEYS", str(tmp_path))
    async with console(states.empty()) as ui:
        await ui.press("enter", "h", "tab", "tab", *("tab" if key == "\t" else key for key in typed))
        assert "✓ found" in ui.text
        await ui.press("enter")
        assert [node.ssh.key for node in ui.workflow.state.cluster.nodes] == [str(tmp_path / "ec2.pem")]


def test_path_completes_to_what_the_names_share(tmp_path: Path):
    (tmp_path / "keys").mkdir()
    for name in ("db-1.pem", "db-2.pem", ".hidden"):
        (tmp_path / "keys" / name).touch()
    completed = [complete_path(f"{tmp_path}/{typed}") for typed in ("k", "keys/", "keys/db-2", "none/x", "a\0/")]
    expected = ["keys/", "keys/db-", "keys/db-2.pem", "none/x", "a\0/"]
    assert [text.removeprefix(f"{tmp_path}/") for text in completed] == expected


@pytest.mark.parametrize(
    ("tabs", "typed", "field", "note"),
    [(2, "/no/such.pem", "key", "not found"), (2, "/", "key", "a directory"), (4, "99999", "port", "1 to 65535")],
)
async def test_bad_field_is_marked_while_typing_and_nothing_is_added(tabs, typed, field, note):
    async with console(states.empty()) as ui:
        await ui.press("enter", "h", *["tab"] * tabs, *typed, "down")
        assert f"! {note}" in ui.text
        await ui.press("enter")
        assert ui.pane.form.fields.focused_label == field
        assert not {"add_node", "discover"} & set(ui.called)


async def test_sudo_follows_the_user_until_the_operator_decides():
    async with console(states.empty()) as ui:
        await ui.press("enter", "h", "tab", *"roo")
        sudo = [ui.pane.form.fields.values["sudo"]]
        for keys in (("t",), ("tab", "tab", "space"), ("up", "up", "x", "backspace")):
            await ui.press(*keys)
            sudo.append(ui.pane.form.fields.values["sudo"])
        assert sudo == ["yes", "no", "yes", "yes"]


async def test_corrected_form_replaces_its_own_nodes_and_no_others():
    async with console(states.fresh()) as ui:
        await ui.press("a", *"typo", "enter")
        assert ui.workflow.state.node_names == (*NAMES, "typo")
        await ui.press("end", "e", "ctrl+u", *"right", "enter")
        assert ui.workflow.state.node_names == (*NAMES, "right")
        assert ui.called.count("discover") == 2


async def test_error_of_a_connected_machine_is_not_pushed_out_of_view_by_the_form():
    member = Finding(Severity.ERROR, RUNNING_CLUSTER, "node3 is in another cluster.", "node3", basis=SEEN)
    async with console(states.empty()) as ui:
        await ui.press("enter", *"node[1-3]", "enter")
        await ui.become(replace(states.discovered(), findings_by_step={Step.NODES: (member,)}))
        assert member.what in ui.text
        assert "▌node3" in ui.text


async def test_closed_form_keeps_what_was_typed():
    async with console(states.fresh()) as ui:
        await ui.press("a", *"db4", "escape")
        assert "db4" not in ui.text
        await ui.press("a")
        assert ui.pane.form.fields.values["machines"] == "db4"


# Checks and software


async def test_cursor_goes_to_the_failed_check_and_shows_only_its_reason():
    remedy = Remedy("stop it", "node2", ("true",))
    port = Finding(Severity.ERROR, "port-in-use", "a-port", "node2", why="a-reason", remedies=(remedy,), basis=SEEN)
    disk = Finding(Severity.WARNING, "disk-room", "a-disk", "node3", basis=SEEN)
    async with console(replace(states.lacking(), findings_by_step={Step.PREREQUISITES: (disk, port)})) as ui:
        assert ("a-reason" in ui.text, "a-disk" in ui.text) == (True, False)
        assert "fix on node2" in ui.text.lower()
        await ui.press("up", "up")
        assert ("a-reason" in ui.text, "a-disk" in ui.text) == (False, True)
        assert "fix on node2" not in ui.text.lower()


async def test_choice_of_software_follows_the_cursor_and_the_mouse():
    async with console(PAGES["Software"]) as ui:
        await ui.press("down")
        assert ui.workflow.state.cluster.install.method is InstallMethod.SOURCE
        assert "▌(•) Build" in ui.text
        await ui.click("Install the distribution")
        await ui.click("Also install Pacemaker")
        install = ui.workflow.state.cluster.install
        assert (install.method, install.pacemaker) == (InstallMethod.PACKAGE, True)


async def test_refused_choice_of_software_returns_to_the_saved_one():
    async with console(PAGES["Software"], readonly=True) as ui:
        await ui.press("down")
        await ui.click("Also install Pacemaker")
        assert "set_install" not in ui.called
        assert "(•) Install" in ui.text
        assert "[ ] Also" in ui.text
        assert ui.pane.row_list.selected is InstallMethod.PACKAGE


# Network


async def test_click_on_the_box_of_a_subnet_toggles_it():
    state = replace(states.at(Step.NETWORK), links=(link(0), replace(link(1), usable=True)), probe=states.PASSED)
    async with console(state) as ui:
        await ui.click("[ ]")
        assert ui.workflow.state.chosen_links == (link(0).network, link(1).network)


@pytest.mark.parametrize(
    ("faults", "glyph", "faulty"),
    [
        ([], "done", {}),
        (into(2), "failed", {"node2": "failed"}),
        (into(2, drops=0.3), "needs", {"node2": "needs"}),
        (between({1}, {3}), "failed", {"node1": "failed", "node3": "failed"}),
        (into(1, 2, 3), "failed", {}),
    ],
)
def test_picture_marks_the_nodes_to_which_a_fault_was_traced(faults, glyph, faulty):
    result = link_result(0, report_probe(simulate(3, faults), parse(states.CONF), NAMES, {}))
    assert (result.glyph, result.faulty) == (glyph, faulty)
    assert (result.style == "verified") == bool(faulty or not faults)


def test_picture_of_many_nodes_has_all_of_them_and_the_faulty_one_first():
    names = [f"node{number}" for number in range(1, 33)]
    first = link(0).endpoints[0]
    ends = tuple(replace(first, node=name, address=first.address + index) for index, name in enumerate(names))
    report = report_probe(simulate(32, into(30)), parse(states.CONF), names, {})
    words = plain_text(
        draw_links(names, {0: replace(link(0), endpoints=ends)}, (), report, RenderContext(76, NOW))
    ).split()
    assert words[0] == "node30"
    assert {*names, *(str(end.address) for end in ends)} <= set(words)


@pytest.mark.parametrize(("version", "is_shown"), [("1.4.2", True), ("3.1.9", False)])
async def test_bindnetaddr_is_derived_for_a_release_that_needs_it(version, is_shown):
    state = states.at(Step.NETWORK, states.discovered(version))
    cluster = replace(state.cluster, install=Install(InstallMethod.PRESENT))
    links = (
        replace(
            link(0), bindnetaddr="10.77.0.0", endpoints=tuple(replace(end, prefix=24) for end in link(0).endpoints)
        ),
    )
    async with console(replace(state, cluster=cluster, links=links, probe=states.PASSED)) as ui:
        assert ("10.77.0.1 AND 255.255.255.0 (/24) = 10.77.0.0" in ui.words) == is_shown


# Rollout and the last page


async def test_first_rollout_draws_the_ring_without_starting_the_monitor():
    async with console(states.planned()) as ui:
        ui.workflow.forming = (states.ring(healthy=False).ring,)
        await ui.become(states.rolling())
        await ui.until(lambda: "link 0" in ui.text)
        assert "watch" not in ui.called
        assert ui.workflow.state.ring is None


async def test_set_up_stays_on_its_result_and_then_ends_with_what_was_built():
    async with console(states.planned()) as ui:
        await ui.press("enter", "y")
        await ui.become(states.rolled_out())
        assert ui.step == "rollout"
        await ui.press("enter")
        assert "[Done]" in ui.text
        assert "The cluster is ready" in ui.text
        assert "1 node may fail" in ui.text
        await ui.click("Add a node")
        await ui.until(lambda: ui.pane.is_typing)


async def test_change_of_a_running_cluster_leads_to_the_overview_and_its_result_is_shown_once():
    async with console(states.rolled_out()) as ui:
        await ui.press("enter")
        assert "[1 Overview]" in ui.text
        await ui.press("colon", *"rollout", "enter")
        assert "dismiss_result" in ui.called


async def test_last_page_does_not_call_a_cluster_with_a_problem_ready():
    async with console(states.ring(healthy=False)) as ui:
        await ui.press("left")
        assert "[Done]" in ui.text
        assert "is ready" not in ui.text
        assert "Problem" in ui.text
        assert "May fail" not in ui.text


async def test_approved_rollout_does_not_report_the_step_that_it_checks_again():
    async with console(states.planned()) as ui:
        ui.workflow.gate = asyncio.Event()
        await ui.press("enter", "y")
        await ui.become(replace(states.planned(), probe=None, busy="rolling out", busy_since=NOW))
        assert "Network step" not in ui.text
        assert "Go to" not in ui.text
        ui.workflow.gate.set()


async def test_finished_rollout_does_not_offer_its_plan_again_while_the_nodes_are_read():
    async with console(states.planned()) as ui:
        ui.workflow.gate = asyncio.Event()
        await ui.press("enter", "y")
        await ui.until(lambda: ui.session.background.is_changing)
        done = states.rolled_out()
        ui.workflow.update(progress=done.progress, outcome=done.outcome, ring=done.ring)
        await ui.until(lambda: "Reading the nodes again." in ui.text)
        assert "Roll out" not in ui.text
        assert "votes" in ui.text
        ui.workflow.update(plan=None)
        ui.workflow.gate.set()
        await ui.until(lambda: "The rollout has succeeded." in ui.text)


async def test_corosync_1_is_not_offered_pacemaker():
    old = states.discovered("1.4.2", running=40)
    async with console(states.at(Step.SOFTWARE, old)) as ui:
        assert "Also install Pacemaker" not in ui.text
        await ui.become(replace(states.ring(), nodes=old.nodes))
        await ui.press("left")
        assert "[Done]" in ui.text
        assert "Pacemaker" not in ui.text


@pytest.mark.parametrize("votes", [3, None])
def test_header_says_quorate_only_if_votes_are_counted(votes):
    state = states.ring()
    ring = replace(state.ring, nodes=tuple(replace(view, total_votes=votes) for view in state.ring.nodes))
    header = render_header(replace(state, ring=ring), RenderContext(80, NOW)).plain
    assert ("quorate" in header, "3 of 3 members" in header) == (votes is not None, True)


async def test_link_that_is_checked_again_gets_its_number_back():
    links = (link(0), replace(link(1), usable=True))
    both = tuple(item.network for item in links)
    async with console(replace(states.at(Step.NETWORK), links=links, chosen_links=both, probe=states.PASSED)) as ui:
        await ui.press("space")
        assert ui.workflow.state.chosen_links == both[1:]
        await ui.press("space")
        assert ui.workflow.state.chosen_links == both
