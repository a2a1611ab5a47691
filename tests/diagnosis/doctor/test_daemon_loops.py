"""corosync or Pacemaker that keeps dying, or that a job keeps restarting."""

import subprocess

import pytest

from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.collect.daemon_runs import RUNS_SECTION
from corotui.diagnosis.doctor.diagnose import Assessment, diagnose
from corotui.diagnosis.doctor.examine import examine
from corotui.ssh.fanout import Shells
from corotui.ssh.remote_script import with_functions
from tests.support.recorded_evidence import CLUSTER, conf_of, no_sleep, recorded_nodes, remove_from_ring

KILLED = "code=killed, status=9/KILL"
TIMERS = "timer Id=apt-daily.timer\ntimer Unit=apt-daily.service\ntimer Unit=heal.service\ntimer Id=heal.timer"


def restart(at: int, daemon: str = "corosync", status: str = "") -> list[str]:
    """Return the lines of a run that ends at a time, and of the next start."""
    unit = f"{daemon}.service"
    end = f"{unit}: Main process exited, {status}" if status else f"Stopping {unit} - A daemon..."
    return [f"{at} {unit} {end}", f"{at + 1} {unit} Started {unit} - A daemon."]


def job(at: int, unit: str = "heal.service") -> str:
    return f"job {at} {unit} Starting {unit} - A job..."


def change(at: int, action: str) -> str:
    return f"{at} - corotui change: {action}, user root"


async def assess(ages: list[int], lines_at, *, more: str = "", is_stopped: bool = False) -> Assessment:
    """Diagnose a cluster in which node2 has logged `lines_at(time)` so many seconds ago."""
    nodes = recorded_nodes()
    first = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    now = round(first.nodes[1].now)
    lines = [line for age in ages for line in lines_at(now - age)]
    if is_stopped:
        remove_from_ring(nodes, "node2")
        nodes["node2"].stopped()
    nodes["node2"].doctor["daemon-runs"] = (0, "\n".join((*lines, more)))
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf_of(nodes["node1"]), sleep=no_sleep)
    return diagnose(found.case)


def loops(assessment: Assessment) -> list[Finding]:
    return [finding for finding in assessment.findings if finding.disturbs]


@pytest.mark.parametrize("is_stopped", [False, True])
async def test_timer_is_the_cause_and_the_step_in_both_phases(is_stopped: bool) -> None:
    found = await assess([20, 3], lambda at: [job(at), *restart(at)], more=TIMERS, is_stopped=is_stopped)
    step = found.guidance
    assert (step.finding, step.finding.code, step.finding.node) == (found.findings[0], "restarts", "node2")
    assert not step.finding.certain, "only the times connect the job with the stops"
    assert "heal.timer" in step.remedy.manual
    assert not any(remedy.starts_daemon for finding in found.findings for remedy in finding.remedies)


async def test_job_is_found_before_the_stop_of_pacemaker_that_delays_corosync() -> None:
    def lines_at(at: int) -> list[str]:
        stop, start = restart(at - 20, "pacemaker")
        return [job(at - 20), stop, *restart(at), start.replace(str(at - 19), str(at + 2))]

    [finding] = loops(await assess([130, 70, 10], lines_at))
    assert (finding.code, "heal.service" in finding.remedies[0].manual) == ("restarts", True)


async def test_helper_that_a_query_starts_is_not_the_job_that_restarts() -> None:
    found = await assess([70, 10], lambda at: [job(at, "systemd-timedated.service"), *restart(at)])
    assert loops(found) == []


async def test_cron_job_is_quoted_without_its_other_arguments() -> None:
    cron = "- (root) CMD (TOKEN=hunter2 /usr/local/bin/heal --key hunter2)"
    found = await assess([330, 30], lambda at: [f"job {at} {cron}", *restart(at, "pacemaker")])
    [finding] = loops(found)
    assert (finding.code, "/usr/local/bin/heal" in finding.what) == ("pacemaker-restarts", True)
    assert "hunter2" not in repr(finding)


@pytest.mark.parametrize(
    ("ages", "status", "is_loop"),
    [
        ([25, 5], KILLED, True),
        ([400, 5], KILLED, False),
        ([700, 400, 5], KILLED, False),
        ([905, 605, 305, 5], KILLED, True),
        ([325, 305], KILLED, False),  # it has run for much longer since
        ([25, 5], "code=exited, status=8/n/a", False),  # a failed start has a finding with its reason
        ([25, 5], "", False),  # an operator
        ([140, 95, 50, 5], "", True),
    ],
)
async def test_loop_needs_a_quick_or_regular_repetition(ages: list[int], status: str, is_loop: bool) -> None:
    assert bool(loops(await assess(ages, lambda at: restart(at, status=status)))) == is_loop


async def test_job_that_precedes_only_one_stop_is_not_blamed() -> None:
    assert not loops(await assess([25, 5], lambda at: [job(at, f"other{at}.service"), *restart(at)]))


@pytest.mark.parametrize(("ages", "seconds"), [([15, 5], 20), ([40, 20], 20), ([70, 10], 90)])
async def test_loop_says_when_its_next_round_is_overdue(ages: list[int], seconds: int) -> None:
    [finding] = loops(await assess(ages, lambda at: restart(at, status=KILLED)))
    assert finding.overdue_in == pytest.approx(seconds, abs=2)


async def test_restarts_of_corosync_are_not_those_of_pacemaker_if_its_stops_take_unequal_times() -> None:
    delays = iter((1, 9, 1, 9))

    def lines_at(at: int) -> list[str]:
        delay = next(delays)
        stop, start = restart(at, "pacemaker")
        return [stop, *restart(at + delay), start.replace(str(at + 1), str(at + delay + 2))]

    assert [finding.code for finding in loops(await assess([75, 55, 35, 15], lines_at))] == ["restarts"]


@pytest.mark.parametrize("daemon", ["corosync", "pacemaker"])
@pytest.mark.parametrize("jobs", [[], ["deploy.service"]])
async def test_changes_by_corotui_are_no_loop(daemon: str, jobs: list[str]) -> None:
    def lines_at(at: int) -> list[str]:
        started = [job(at - 3, unit) for unit in jobs]
        return [*started, change(at - 2, "begin"), *restart(at, daemon), change(at + 4, "end")]

    assert loops(await assess([140, 95, 50, 5], lines_at)) == []


async def test_restarts_between_changes_by_corotui_are_a_loop() -> None:
    found = await assess([140, 95, 50, 5], lambda at: [change(at - 9, "begin"), change(at - 2, "end"), *restart(at)])
    assert [finding.code for finding in loops(found)] == ["restarts"]


async def test_crashes_during_a_change_by_corotui_are_a_loop() -> None:
    found = await assess([25, 5], lambda at: [change(at - 2, "begin"), *restart(at, status=KILLED)])
    assert [finding.code for finding in loops(found)] == ["restarts"]


@pytest.mark.parametrize(("timer", "delay", "is_loop"), [("heal", 2, False), ("heal", -2, True), ("other", 2, True)])
async def test_loop_ends_when_its_timer_is_stopped(timer: str, delay: int, is_loop: bool) -> None:
    def lines_at(at: int) -> list[str]:
        return [job(at), *restart(at), f"switch {at + delay} {timer}.timer Stopped {timer}.timer - A timer."]

    assert bool(loops(await assess([25, 5], lines_at))) == is_loop


async def test_loop_continues_if_its_timer_has_been_started_again() -> None:
    def lines_at(at: int) -> list[str]:
        stop = f"switch {at + 2} heal.timer Stopped heal.timer - A timer."
        return [job(at), *restart(at), stop, f"switch {at + 3} heal.timer Started heal.timer - A timer."]

    assert loops(await assess([25, 5], lines_at, more=TIMERS))


async def test_stop_is_part_of_a_change_whose_first_line_is_logged_late() -> None:
    found = await assess([140, 95, 50, 5], lambda at: [*restart(at), change(at + 1, "begin"), change(at + 4, "end")])
    assert loops(found) == []


@pytest.mark.parametrize("has_steps", [False, True])
async def test_restarts_during_a_change_are_a_loop_unless_they_are_its_steps(has_steps: bool) -> None:
    def lines_at(at: int) -> list[str]:
        steps = [f"{at} - corotui step: stop corosync"] * has_steps
        return [f"{change(at - 9, 'begin')} (its steps follow)", *steps, *restart(at), change(at + 4, "end")]

    assert bool(loops(await assess([140, 95, 50, 5], lines_at))) is not has_steps


@pytest.mark.parametrize("is_removed", [False, True])
async def test_loop_ends_with_the_removal_of_its_cron_job(is_removed: bool) -> None:
    def lines_at(at: int) -> list[str]:
        line = f"job {at} - (root) CMD (/usr/local/sbin/sync-config)"
        return [line, *[f"removed {line}"] * is_removed, *restart(at)]

    assert bool(loops(await assess([80, 20], lines_at))) is not is_removed


@pytest.mark.parametrize(
    ("name", "line", "is_removed"),
    [
        ("cron.d/sync", "* * * * * root sync-config --at $(date +\\%s)", False),
        ("spool/crontabs/root", "* * * * * sync-config --at $(date +\\%s)", False),
        ("cron.d/sync", " # * * * * * root sync-config --at $(date +\\%s)", True),
        ("cron.d/sync~", "* * * * * root sync-config --at $(date +\\%s)", True),
        ("cron.d/other", "* * * * * root true", True),
    ],
)
def test_script_looks_for_the_job_in_the_crontabs(tmp_path, name: str, line: str, is_removed: bool) -> None:
    (tmp_path / name).parent.mkdir(parents=True)
    (tmp_path / name).write_text(f"{line}\n")
    functions = RUNS_SECTION.replace("section daemon-runs daemon_runs", "tested_jobs")
    script = with_functions(
        functions.replace("/etc/cron", f"{tmp_path}/cron").replace("/var/spool/cron", f"{tmp_path}/spool")
    )
    logged = "7 - (root) CMD (sync-config --at $(date +%s))"
    output = subprocess.check_output(["sh", "-c", script], input=f"{logged}\n", text=True)
    assert output.splitlines() == [f"job {logged}", *[f"removed job {logged}"] * is_removed]
