"""Confirming and retrying reloads."""

import re
from types import SimpleNamespace
from typing import cast

import pytest

from corotui.changes.config.execute import daemons as daemons_reload
from corotui.changes.config.execute.daemons import wait_until_applied
from corotui.changes.config.execute.run import RolloutRun
from corotui.cluster.events import Event, StepChanged
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.summary import summarize
from corotui.engine.nodes import service
from corotui.engine.predict.inputs import unapplied_settings
from corotui.engine.requests import StartOrder
from corotui.engine.status import RolloutStatus
from corotui.errors import WorkError
from corotui.monitor.running_conf import has_outdated_pings
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.machines import Machine
from tests.support.rollout.plan_builder import CONF, NAMES, RELOADED, actions, everywhere, facts, planned, ring_conf

pytestmark = pytest.mark.slow


async def test_reload_is_not_confirmed_if_cmap_is_unreadable(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    plan = await machines.plan()
    machines["node1"].install(
        "corosync-cmapctl", "echo 'Failed to initialize the cmap API. Error CS_ERR_TRY_AGAIN' >&2\nexit 1\n"
    )
    monkeypatch.setattr(daemons_reload.service, "RELOAD_LIMIT", 0.0)
    run = cast("RolloutRun", SimpleNamespace(reports={}))
    with pytest.raises(WorkError, match="did not apply"):
        await wait_until_applied(run, plan.nodes[0], machines["node1"], CONF)


@pytest.mark.parametrize(
    ("before", "after", "unapplied"),
    [
        (b"", b"", ()),
        (b"", b"totem {\n token: 10000\n}\n", ("totem.token",)),
        (b"totem {\n token: 10000\n}\n", b"", ("totem.token",)),
        (b"totem {\n token: 9000\n}\n", b"totem {\n token: 10000\n}\n", ("totem.token",)),
        (b"", b"totem {\n crypto_cipher: none\n crypto_hash: none\n}\n", ("totem.crypto_cipher", "totem.crypto_hash")),
        (b"", b"logging {\n debug: on\n}\n", ("logging.debug",)),
    ],
)
def test_unapplied_settings_lists_changed_options(before: bytes, after: bytes, unapplied: tuple[str, ...]) -> None:
    loaded = {"runtime.config.totem.token": "1000", **summarize(CONF + before, DEFAULT_RELEASE).cmap}
    assert unapplied_settings(CONF + after, loaded, DEFAULT_RELEASE) == unapplied
    assert unapplied_settings(CONF + after, {}, DEFAULT_RELEASE) == ()


def test_unapplied_settings_lists_added_and_removed_nodes() -> None:
    without = CONF.replace(b"node {\n        name: node3", b"unused {\n        name: node3")
    for old, new, unapplied in ((without, CONF, "node node3 added"), (CONF, without, "node node3 removed")):
        assert unapplied_settings(new, summarize(old, DEFAULT_RELEASE).cmap, DEFAULT_RELEASE) == (unapplied,)


RUNNING = {
    "nodelist.node.0.ring0_addr": "10.9.1.1",
    "nodelist.node.1.ring0_addr": "10.9.1.2",
    "runtime.config.totem.token": "10000",
    "runtime.config.totem.interface.0.knet_ping_timeout": "5000",
    "runtime.config.totem.interface.0.knet_ping_interval": "2500",
}


@pytest.mark.parametrize(
    ("changed", "outdated"),
    [
        ({}, False),
        ({"runtime.config.totem.interface.0.knet_ping_timeout": "1500"}, True),
        ({"runtime.config.totem.interface.0.knet_ping_interval": "750"}, True),
        (
            {
                "totem.interface.0.knet_ping_timeout": "1500",
                "runtime.config.totem.interface.0.knet_ping_timeout": "1500",
            },
            False,
        ),
        ({"totem.interface.0.knet_pong_count": "4"}, True),
        # corosync keeps the timers of a removed link in its cmap.
        ({"runtime.config.totem.interface.1.knet_ping_timeout": "1500"}, False),
        ({"runtime.config.totem.token": "garbage"}, False),
        ({"totem.transport": "udpu", "runtime.config.totem.interface.0.knet_ping_timeout": "1500"}, False),
    ],
)
def test_knet_ping_timers_derived_from_previous_token_timeout_are_detected_as_outdated(
    changed: dict[str, str], outdated: bool
) -> None:
    assert has_outdated_pings(RUNNING | changed) is outdated


@pytest.mark.parametrize(("first", "reloads"), [("1500", 2), ("5000", 1)])
async def test_reload_is_repeated_if_ping_timers_are_outdated(formed: Machines, first: str, reloads: int) -> None:
    """corosync 3.1.0 to 3.1.10 keep outdated timers after a token change."""
    new = CONF.replace(b"config_version: 1", b"config_version: 2\n  token: 10000")
    plan = await formed.plan(new)
    loaded = {**RUNNING, **summarize(new, DEFAULT_RELEASE).cmap}
    values = "\n".join(f"{key} (str) = {value}" for key, value in loaded.items() if "ping_timeout" not in key)
    formed["node1"].install(
        "corosync-cmapctl",
        f"""
[ "$(grep -c 'cfgtool -R' "$ROOT/systemctl.log")" -gt 1 ] && pings=5000 || pings={first}
cat <<END
{values}
runtime.config.totem.interface.0.knet_ping_timeout (u32) = $pings
END
""",
    )
    outcome = await formed.apply(plan)
    assert outcome.status is RolloutStatus.DONE
    assert formed["node1"].log.count("cfgtool -R") == reloads


@pytest.mark.parametrize("count", [2, 3])
def test_removal_without_a_reload_restarts_all_nodes_together(count: int) -> None:
    """A node that restarts alone adopts the previous expected votes from the others."""
    remaining = everywhere(ring_conf(count + 1), names=NAMES[:count])
    assert actions(planned(ring_conf(count), remaining)) == ["reload"] * count
    plan = planned(ring_conf(count), remaining, {"node2": facts("node2", version="3.1.9")})
    assert (actions(plan), plan.order) == (["restart"] * count, StartOrder.TOGETHER)
    assert [refusal.flag for refusal in plan.refusals] == ["--allow-quorum-loss"]


OTHER_CIPHER = RELOADED.replace(b"aes256", b"aes128")


@pytest.mark.parametrize(("conf", "is_warned"), [(OTHER_CIPHER, True), (RELOADED, False)], ids=["cipher", "other"])
def test_plan_warns_of_a_reload_that_changes_the_encryption(conf: bytes, is_warned: bool) -> None:
    plan = planned(conf, everywhere())
    assert actions(plan) == ["reload"] * 3
    assert len(plan.warnings) - len(planned(CONF, everywhere()).warnings) == is_warned


async def test_cluster_is_checked_one_token_timeout_after_a_reload_that_changes_the_encryption(
    formed: Machines,
) -> None:
    """Until then, knet reports a link as connected even if its peer discards all packets."""
    plan = await formed.plan(OTHER_CIPHER)
    loaded = {**summarize(OTHER_CIPHER, DEFAULT_RELEASE).cmap, "runtime.config.totem.token": "1500"}
    values = "\n".join(f"{key} (str) = {value}" for key, value in loaded.items())
    formed["node1"].install("corosync-cmapctl", f"cat <<END\n{values}\nEND")
    events: list[Event] = []
    outcome = await formed.apply(plan, events.append)
    assert outcome.status is RolloutStatus.DONE
    steps = [event for event in events if isinstance(event, StepChanged)]
    applied = max(event.at for event in steps if event.step == "start" and event.node)
    checked = min(event.at for event in steps if event.step == "ring")
    assert checked - applied >= 1.5


def stub_reloads(machine: Machine, *answers: str) -> None:
    """Make successive `corosync-cfgtool -R` calls run these commands. The last command repeats."""
    lines = " ".join(f"{number}) {line} ;;" for number, line in enumerate(answers[:-1], 1))
    machine.install(
        "corosync-cfgtool",
        'echo "cfgtool $*" >> "$ROOT/systemctl.log"\n'
        f"case $(grep -c 'cfgtool -R' \"$ROOT/systemctl.log\") in {lines} *) {answers[-1]} ;; esac\n",
    )


RELOAD_ERROR = "echo 'Reloading corosync.conf...'; echo 'Could not reload configuration. Error {}' >&2"
BUSY = RELOAD_ERROR.format("CS_ERR_TRY_AGAIN")
INVALID = RELOAD_ERROR.format("CS_ERR_INVALID_PARAM")
PARTIAL = """echo Done; echo 'ERROR from reload: Failed to set knet ping timers(2) - see syslog for more information'
echo 'Errors in applying config, corosync.conf might not match the running system' >&2; exit 1"""


async def test_reload_is_retried_if_corosync_is_busy_even_though_exit_code_is_0(formed: Machines) -> None:
    stub_reloads(formed["node1"], BUSY, BUSY, "echo Done")
    await service.reload(formed["node1"])
    assert formed["node1"].log.count("cfgtool -R") == 3


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (INVALID, "CS_ERR_INVALID_PARAM.*Invalid hash type"),
        (PARTIAL, r"Failed to set knet ping timers\(2\)"),
        (BUSY, "CS_ERR_TRY_AGAIN"),
    ],
)
async def test_rejected_reload_is_rolled_back_with_reason(
    formed: Machines, monkeypatch: pytest.MonkeyPatch, answer: str, reason: str
) -> None:
    monkeypatch.setattr(service, "_BUSY_LIMIT", 0.0)
    formed["node1"].write(
        "journal",
        "  [CFG   ] Unable to reload config file: parser error: /etc/corosync/corosync.conf:6: Invalid hash type.\n",
    )
    stub_reloads(formed["node1"], answer, "echo Done")
    new = CONF.replace(b"config_version: 1", b"config_version: 2\n  token: 10000")
    outcome = await formed.apply(new)
    assert outcome.status is RolloutStatus.UNDONE
    assert re.search(reason, outcome.problems["node1"])
    assert formed.confs == {CONF}
