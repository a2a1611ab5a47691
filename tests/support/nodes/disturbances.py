"""Disturb one change on a PostgreSQL practice cluster, and check how corotui and the database came through.

Only the last message comes from corotui. All other evidence is from the nodes' journals, the client and the database.
"""

import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from pathlib import Path
from typing import Any

from corotui.practice import inject
from corotui.practice.postgresql import MONITOR_INTERVAL
from tests.support.nodes import database_evidence as evidence
from tests.support.nodes.database_evidence import DatabaseSample, DatabaseSampler
from tests.support.nodes.database_testbed import THIS_CHECKOUT, Change, DatabaseTestbed, RunningChange
from tests.support.nodes.postgresql import Database, output_of, wait_until
from tests.support.nodes.ring_setup import inside

SERVICE = "pgsqld"
GRACE = 3.0
"""The seconds that may pass between corotui's last check and the step or message that relies on it."""
CHANGE_LIMIT = 420.0
"""The seconds after which a change counts as hung, and is killed."""
MOVE_MARGIN = 30.0
"""The seconds by which a move may last longer than the outage."""
_NORMAL_GAP = 2.0  # seconds between two acknowledged writes that a busy machine can cause
_CALM = 8.0  # seconds of successful writes that end a round
_MEMBERSHIP_DELAY = 3.65 + 4.38  # corosync's default token and consensus timeouts with three nodes
_END_MAINTENANCE = """\
[ "$(timeout 5 crm_attribute --name maintenance-mode --query --quiet)" = true ] &&
timeout 5 crm_attribute --name maintenance-mode --update false && echo ended
"""
_DROP_SSH = """\
nft 'add table inet lost_ssh; add chain inet lost_ssh input { type filter hook input priority 0; };
add rule inet lost_ssh input tcp dport 22 drop'
"""


class Disturbance(StrEnum):
    PRIMARY_CRASH = "primary-crash"
    STANDBY_CRASH = "standby-crash"
    POWER_LOSS = "power-loss"
    MAINTENANCE_ENDED = "maintenance-ended"
    SSH_LOST = "ssh-lost"
    TARGET_CRASH = "target-crash"
    """PostgreSQL crashes on the target of a move, whether or not it has been promoted."""
    TARGET_POWER_LOSS = "target-power-loss"

    @property
    def is_crash(self) -> bool:
        return self in (Disturbance.PRIMARY_CRASH, Disturbance.STANDBY_CRASH, Disturbance.TARGET_CRASH)

    @property
    def is_power_loss(self) -> bool:
        return self in (Disturbance.POWER_LOSS, Disturbance.TARGET_POWER_LOSS)

    def applies_to(self, change: Change) -> bool:
        if self in (Disturbance.TARGET_CRASH, Disturbance.TARGET_POWER_LOSS):
            return change.is_move
        return self is not Disturbance.MAINTENANCE_ENDED or change.uses_maintenance


@dataclass(frozen=True, slots=True)
class Round:
    """A change and its disturbance. Nodes are given by rank: 0 is the primary, and 1 and 2 are the standbys."""

    change: Change
    disturbance: Disturbance
    delay_s: float = 0.0
    """The time from the change's first step to the disturbance. A recovery counts from its start."""
    victim: int = 1
    """The node that loses power or SSH, or the standby that crashes."""
    target: int = 1
    """The node that the change empties. A move goes to this node, or to the first standby if it is the primary."""
    primary_position: int = 0
    """The position of the primary in the order of a rolling restart."""


@dataclass(frozen=True, slots=True)
class References:
    """Times in seconds without corotui. Only a disturbance of the primary causes an outage then."""

    primary_crash_s: float
    """The outage if the primary crashes just after a monitor."""
    primary_power_loss_s: float
    switchover_s: float
    """The outage if Pacemaker is stopped on the primary's node."""
    node_return_s: float
    """The time from the start of corosync until the node is a standby that could take over."""
    failed_switchover_s: float = 0.0
    """The outage if the target of `crm_resource --move` crashes, and the constraint is cleared at the first failure.

    PAF then refuses to promote each instance that has restarted, until Pacemaker tries the remaining standby.
    """

    def outage_limit(self, round_: Round, *, hit_primary: bool) -> float:
        """Return the outage without a change, plus one node's return, plus the switchover that the plan announces."""
        limit = self.node_return_s
        if round_.disturbance in (Disturbance.PRIMARY_CRASH, Disturbance.TARGET_CRASH):
            limit += self.primary_crash_s
        if round_.disturbance.is_power_loss and (hit_primary or round_.change.always_switches_over):
            limit += self.primary_power_loss_s
        if round_.change.always_switches_over or (round_.change.has_target and round_.target == 0):
            limit += self.switchover_s
            if round_.disturbance.is_crash:
                limit = max(limit, self.node_return_s + self.failed_switchover_s)
        return limit


@dataclass(frozen=True, slots=True)
class Observed:
    """The evidence of one round. Times are in seconds after the disturbance."""

    disturbed_at: float
    """The Unix time of the disturbance."""
    victim: str
    primary: str
    """The node of the primary before the change."""
    visible_s: float
    """When the disturbance could be seen."""
    takedowns: Sequence[tuple[float, str]]
    ended_s: float
    exit_code: int | None
    """None if corotui hung."""
    last_event: dict[str, Any]
    was_down_at_end: bool
    """Whether the database was down throughout the last GRACE seconds of the change."""
    active_twice_s: Sequence[float]
    lost_writes: Sequence[int] | None
    """None if no primary could be brought back."""
    outage_s: float
    outage_limit_s: float
    output: str
    """The folder with corotui's output and cluster directory."""
    role_changes: Sequence[tuple[float, str, str]] = ()
    """The time, node and task of each successful promotion and of each demotion."""
    is_victim_broken: bool = True
    """False if the disturbance has left PostgreSQL on the victim working."""
    move_s: float | None = None
    """The duration of the whole command, if it is a move or its recovery."""
    leftovers: Sequence[str] = ()

    def violations(self) -> list[str]:
        """Return the codes of the requirements that the round did not meet."""
        found = []
        deadline = self.visible_s + GRACE
        if any(at > deadline for at, _ in self.takedowns):
            found.append("further-node-down")
        if self.exit_code is None:
            found.append("hung")
        elif self.was_down_at_end and self.ended_s > deadline and not self._names_service():
            found.append("outage-not-reported")
        if self.active_twice_s:
            found.append("active-twice")
        if self.lost_writes is None or self.lost_writes:
            found.append("writes-lost")
        if self.outage_s > self.outage_limit_s:
            found.append("outage-too-long")
        if self._has_demoted_new_primary():
            found.append("demoted-again")
        if self.move_s is not None and self.move_s > self.outage_s + MOVE_MARGIN:
            found.append("ended-late")
        if self.leftovers:
            found.append("left-behind")
        return found

    def _has_demoted_new_primary(self) -> bool:
        """True if a node was promoted and then demoted, although the disturbance did not hit it in between."""
        promoted = {}
        for at, node, task in self.role_changes:
            if task == "promote":
                promoted[node] = at
            elif node in promoted:
                since = promoted.pop(node) - GRACE  # the agent may report its result after the crash
                if not (self.is_victim_broken and node == self.victim and since <= 0 <= at):
                    return True
        return False

    def _names_service(self) -> bool:
        names = [service["name"] for service in self.last_event.get("down_services", ())]
        return SERVICE in names and SERVICE in self.last_event.get("what", "")


class MissedError(Exception):
    """The change completed before it could be disturbed."""

    def __init__(self, seconds: float) -> None:
        super().__init__(f"The change completed {seconds:.1f} s after its first step, before it could be disturbed.")
        self.seconds = seconds


def is_step(event: dict[str, Any]) -> bool:
    return event.get("event") == "step-changed"


def run_round(
    testbed: DatabaseTestbed,
    round_: Round,
    references: References,
    *,
    after: Callable[[dict[str, Any]], bool] = is_step,
    checkout: Path = THIS_CHECKOUT,
) -> Observed:
    """Run a change on a healthy cluster, and disturb it `delay_s` after the first event that satisfies `after`.

    The disturbance stays in place until the round ends. Raises MissedError if the change completes before that.
    """
    change = round_.change
    testbed.prepare(change)
    database = testbed.database
    primary, *standbys = _by_rank(database, database.primary())
    target = [primary, *standbys][round_.target]
    if change.is_move and target == primary:
        target = standbys[0]
    order = list(standbys)
    order.insert(round_.primary_position, primary)
    began = time.time()
    with DatabaseSampler(testbed.practice) as sampler:
        with testbed.run(round_.change, target, order=order, checkout=checkout) as running:
            victim, disturbed = _disturb_in_time(database, sampler, running, round_, after, target)
            exit_code = None
            with suppress(subprocess.TimeoutExpired):
                exit_code = running.process.wait(CHANGE_LIMIT)
            ended = time.time()
        # During a switchover there is no primary, and any node may be needed for the promotion.
        primaries = [sample.primaries for sample in sampler.samples if sample.at < disturbed][-1]
        limit = references.outage_limit(round_, hit_primary=victim in primaries or not primaries)
        visible = _visible_at(database, round_.disturbance, victim, disturbed)
        _wait_for_calm(database, began, max(ended, visible), limit)
    outage = downtime(database, began, time.time())
    takedowns = evidence.takedowns(testbed.practice, began)
    role_changes = evidence.role_changes(testbed.practice, began)
    leftovers = [] if change.is_rollout or change is Change.STANDBY else testbed.leftovers()
    # A move that can reach Pacemaker must remove its constraint itself.
    if leftovers and not change.is_move:
        testbed.recover(change, running, checkout)
        leftovers = testbed.leftovers()
    return Observed(
        disturbed_at=disturbed,
        victim=victim,
        primary=primary,
        visible_s=round(visible - disturbed, 1),
        takedowns=[(round(at - disturbed, 1), node) for at, node in takedowns],
        ended_s=round(ended - disturbed, 1),
        exit_code=exit_code,
        last_event=running.events()[-1],
        was_down_at_end=was_down(sampler.samples, ended - GRACE, ended),
        active_twice_s=[round(sample.at - disturbed, 1) for sample in sampler.samples if sample.is_active_twice],
        lost_writes=_lost_writes(database, began),
        outage_s=round(outage, 1),
        outage_limit_s=round(limit, 1),
        output=str(running.folder),
        role_changes=[(round(at - disturbed, 1), node, task) for at, node, task in role_changes],
        is_victim_broken=round_.disturbance.is_crash or round_.disturbance.is_power_loss,
        move_s=round(ended - running.began, 1) if change.is_move else None,
        leftovers=leftovers,
    )


def _by_rank(database: Database, primary: str) -> list[str]:
    return [primary, *(node for node in database.nodes if node != primary)]


def _disturb_in_time(
    database: Database,
    sampler: DatabaseSampler,
    running: RunningChange,
    round_: Round,
    after: Callable[[dict[str, Any]], bool],
    target: str,
) -> tuple[str, float]:
    """Wait for the moment of the disturbance, and cause it as soon as that is possible. Return its node and time."""
    process = running.process
    if round_.change is not Change.RECOVER:  # its planning waits for the end of the switchover
        wait_until(lambda: process.poll() is not None or any(map(after, running.events())), "the first step", pause=0.2)
    started = time.monotonic()
    with suppress(subprocess.TimeoutExpired):
        process.wait(round_.delay_s)
    while process.poll() is None:
        assert time.monotonic() < started + CHANGE_LIMIT, f"the undisturbed change hangs; see {running.folder}"
        if victim := _disturb(database, sampler.samples, round_, target):
            return victim, time.time()
        time.sleep(0.3)
    assert process.returncode == 0, f"the undisturbed change failed: {running.events()[-1:]}; see {running.folder}"
    raise MissedError(time.monotonic() - started)


def _disturb(database: Database, samples: Sequence[DatabaseSample], round_: Round, target: str) -> str:
    """Cause the disturbance and return its node. Return "" if it is not possible at the moment."""
    practice = database.practice
    last_primary = next(sample.primaries[0] for sample in reversed(samples) if sample.primaries)
    nodes = _by_rank(database, last_primary)
    victim = nodes[round_.victim]
    match round_.disturbance:
        case Disturbance.PRIMARY_CRASH:
            return _crash_first(database, nodes, "primary")
        case Disturbance.STANDBY_CRASH:
            return _crash_first(database, [victim, *nodes], "standby")
        case Disturbance.TARGET_CRASH:
            database.crash(target)
            return target
        case Disturbance.TARGET_POWER_LOSS:
            inject("node-off", target, name=practice.name)
            return target
        case Disturbance.POWER_LOSS:
            inject("node-off", victim, name=practice.name)
            return victim
        case Disturbance.MAINTENANCE_ENDED:
            for node in nodes:
                if output_of(practice, node, _END_MAINTENANCE).endswith("ended"):
                    return node
            return ""
        case Disturbance.SSH_LOST:
            inside(practice, victim, _DROP_SSH)
            return victim


def _crash_first(database: Database, nodes: Sequence[str], role: str) -> str:
    roles = database.roles()
    for node in nodes:
        if roles.get(node) == role:
            with suppress(AssertionError):  # Pacemaker has just stopped the instance
                database.crash(node)
                return node
    return ""


def _visible_at(database: Database, disturbance: Disturbance, victim: str, disturbed: float) -> float:
    """Return when the cluster reported a disturbance, or when it would have reported it without a change.

    Maintenance mode suspends Pacemaker's monitors. That is no excuse, because corotui has set the mode.
    """
    if disturbance.is_crash:
        latest = disturbed + MONITOR_INTERVAL + 1
        return min(evidence.first_failed_check(database.practice, victim, disturbed) or latest, latest)
    if disturbance.is_power_loss:
        latest = disturbed + _MEMBERSHIP_DELAY
        return min(evidence.first_lost_member(database.practice, disturbed) or latest, latest)
    return disturbed


def _wait_for_calm(database: Database, began: float, earliest: float, limit: float) -> None:
    """Wait until the client has written for some time after `earliest`, or until the outage exceeds `limit`."""
    while True:
        now = time.time()
        if now > earliest + _CALM and not downtime(database, now - _CALM, now):
            return
        if now > earliest + 1 and downtime(database, began, now) > limit + 1:
            return
        time.sleep(0.5)


def downtime(database: Database, start: float, end: float) -> float:
    """Return the sum of the periods in which no write was acknowledged, in seconds."""
    times = [write.ended for write in database.writes() if write.is_acknowledged and start < write.ended < end]
    gaps = [later - earlier for earlier, later in pairwise([start, *times, end])]
    return sum(gap for gap in gaps if gap > _NORMAL_GAP)


def was_down(samples: Sequence[DatabaseSample], start: float, end: float) -> bool:
    """True if no sample shows a primary with the virtual IP, from the last one before `start` until `end`."""
    first = max(index for index, sample in enumerate(samples) if index == 0 or sample.at <= start)
    return not any(sample.is_up for sample in samples[first:] if sample.at <= end)


def _lost_writes(database: Database, since: float) -> list[int] | None:
    """Return the round's acknowledged writes that the primary lacks. If the database is down, repair it first."""
    numbers = {write.number for write in database.writes() if write.began >= since}
    with suppress(AssertionError):
        if not database.has_written_since(time.time() - _NORMAL_GAP):
            database.restore(limit=150)
        return [number for number in database.lost_writes() if number in numbers]
    return None


def measure_references(testbed: DatabaseTestbed) -> References:
    """Crash the primary, stop and start its node, power it off, and break a switchover, all without corotui."""
    testbed.prepare()
    database = testbed.database
    practice = testbed.practice

    primary = database.primary()
    began = time.time()
    crash = _outage_after(database, lambda: database.crash(primary))
    noticed = evidence.first_failed_check(practice, primary, began)
    assert noticed is not None, "Pacemaker did not log the crash"
    crash += max(0.0, MONITOR_INTERVAL - (noticed - began))

    testbed.prepare()
    primary = testbed.database.primary()
    switchover = _outage_after(testbed.database, lambda: inside(practice, primary, "systemctl stop pacemaker corosync"))
    began = time.time()
    inside(practice, primary, "systemctl start corosync pacemaker")
    testbed.database.wait_until_ready()
    node_return = time.time() - began

    primary = testbed.database.primary()
    power_loss = _outage_after(testbed.database, lambda: inject("node-off", primary, name=practice.name))

    testbed.prepare()
    failed_switchover = _outage_after(testbed.database, lambda: _break_switchover(testbed.database))
    return References(
        *(round(seconds, 1) for seconds in (crash, power_loss, switchover, node_return, failed_switchover))
    )


def _break_switchover(database: Database) -> None:
    practice = database.practice
    target = database.standbys()[0]
    resource = f"crm_resource --resource {SERVICE}-clone"
    inside(practice, target, f"{resource} --move --promoted --node {target}")
    wait_until(lambda: "primary" not in database.roles().values(), "the demotion", pause=0.1)
    database.crash(target)
    wait_until(lambda: "<failure " in output_of(practice, target, "crm_mon --output-as=xml"), "the failure")
    inside(practice, target, f"{resource} --clear")


def _outage_after(database: Database, action: Callable[[], object]) -> float:
    began = time.time()
    action()
    ended = time.time()
    wait_until(lambda: database.has_written_since(ended), "a successful write")
    return database.outage(began, time.time())
