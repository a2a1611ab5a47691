"""Which nodes get a build from source, and what prevents it."""

from dataclasses import replace

import pytest

from corotui.cluster.model import Install, InstallMethod
from corotui.setup.source.build_plan import plan_from_facts
from corotui.setup.source.oldest_release import release_for
from corotui.setup.source.releases import releases_to_build
from corotui.stack.facts.model import Corosync
from corotui.workflow.setup.software import InstallChoice, describe_build, install_obstacle, why_not_built
from corotui.workflow.state import WorkflowState
from tests.support.states import CLUSTER, NAMES, facts, workflow_state

BARE = Corosync()
STOPPED = Corosync("3.1.9", conf="totem {}")
MEMBER = replace(STOPPED, running=1)
DEFAULT = replace(MEMBER, sample=True)


def state_of(version: str, *daemons: Corosync, pacemaker: bool = False) -> WorkflowState:
    base = workflow_state()
    nodes = []
    for node, daemon in zip(base.nodes, daemons, strict=True):
        known = replace(facts(node.name), corosync=daemon, packages={"corosync": "1"}, pacemaker_running=pacemaker)
        nodes.append(replace(node, facts=known))
    return replace(base, nodes=tuple(nodes), cluster=replace(CLUSTER, install=Install(InstallMethod.SOURCE, version)))


@pytest.mark.parametrize(
    ("version", "daemons", "changed", "stopped"),
    [
        ("3.1.10", (STOPPED,) * 3, NAMES, ()),
        ("3.1.10", (DEFAULT, STOPPED, BARE), NAMES, ("node1",)),
        ("3.1.10", (MEMBER, MEMBER, BARE), ("node3",), ()),
        ("3.1.10", (MEMBER, MEMBER, STOPPED), (), ()),
        ("3.1.9", (DEFAULT,) * 3, (), ()),
        ("", (DEFAULT,) * 3, NAMES, NAMES),
        ("", (STOPPED,) * 3, (), ()),
    ],
)
def test_build_replaces_only_unused_corosync(
    version: str, daemons: tuple[Corosync, ...], changed: tuple[str, ...], stopped: tuple[str, ...]
) -> None:
    state = state_of(version, *daemons)
    assert state.packages_to_install.get("corosync", ()) == changed
    assert state.nodes_to_stop == stopped
    assert bool(why_not_built(state)) == (not changed and version != "3.1.9")


def test_default_configuration_under_pacemaker_is_not_stopped() -> None:
    assert state_of("3.1.10", DEFAULT, DEFAULT, DEFAULT, pacemaker=True).packages_to_install == {}


@pytest.mark.parametrize(("daemon", "major"), [(DEFAULT, 2), (BARE, 2), (STOPPED, 3), (MEMBER, 3)])
def test_planned_release_applies_only_to_unconfigured_nodes(daemon: Corosync, major: int) -> None:
    state = state_of("2.4.4", daemon, daemon, daemon)
    assert release_for(state.facts, state.cluster.install).major == major


@pytest.mark.parametrize(
    ("install", "choice"),
    [
        (Install(InstallMethod.PRESENT), InstallChoice.USE_PACKAGE),
        (Install(InstallMethod.SOURCE, "3.2.0"), InstallChoice.CONFIRM_CHECKSUM),
        (Install(InstallMethod.SOURCE, "3.0.1"), InstallChoice.ENTER_ARCHIVE),
        (Install(InstallMethod.SOURCE, "1.4.2", pacemaker=True), InstallChoice.CHOOSE_RELEASE),
    ],
)
def test_each_obstacle_has_a_choice(install: Install, choice: InstallChoice) -> None:
    obstacle = install_obstacle(replace(workflow_state(corosync=""), cluster=replace(CLUSTER, install=install)))
    assert obstacle is not None
    assert obstacle.choice is choice


@pytest.mark.parametrize("builders", [["node1"], []])
def test_plan_lists_compiler_and_user_only_if_a_build_runs(builders: list[str]) -> None:
    state = state_of("3.1.10", BARE, BARE, BARE)
    text = " ".join(describe_build(plan_from_facts(state.facts, releases_to_build(state.cluster.install)), builders))
    assert ("gcc" in text, "corotui-build" in text) == (bool(builders),) * 2
