"""What a machine was doing during a stall. The recordings are the output of activity.sh on practice nodes."""

import json
import lzma
import random

import pytest

from corotui.logs.sudo_commands import without_secrets
from corotui.monitor.stability.activity import measured_load, parse_activity
from corotui.monitor.stability.observation import Observation, ObservationKind, describe_observation
from corotui.past.periods import Period
from corotui.past.ring.model import NodeLoad, RingReading
from corotui.ssh.remote_script import OutputSection
from tests.support.stability import RECORDINGS

STALLS = json.loads(lzma.decompress((RECORDINGS / "activity.json.xz").read_bytes()))


def observe(name: str, delay: float = 0.0, **changed: str) -> list[Observation]:
    stall = STALLS[name]
    sections = {key: OutputSection(text, 0) for key, text in (stall["sections"] | changed).items()}
    return parse_activity(stall["node"], sections, Period(stall["since"] + delay, stall["until"] + delay))


def of_kind(found: list[Observation], kind: ObservationKind) -> list[Observation]:
    return [item for item in found if item.kind is kind]


def test_cron_job_is_named_without_its_secrets() -> None:
    assert "hunter2" in STALLS["cron job under a CPU limit"]["sections"]["cron"]
    found = observe("cron job under a CPU limit")
    (job,) = of_kind(found, ObservationKind.CRON_JOB)
    assert "/usr/local/bin/compress-dumps" in job.subject
    assert "hunter2" not in repr(found)
    assert "s3cret" not in repr(found)
    assert not of_kind(found, ObservationKind.SYSSTAT)  # its samples are from a later time


@pytest.mark.parametrize(
    "line",
    [
        "mkdir -p /srv/b && 7z a -pHunter2x /srv/b/x.7z /srv/data",
        "systemctl is-active db; mysqldump -pHunter2x db >/srv/b",
        "pcs config | gpg -c --passphrase Hunter2x",
        "PGPASSWORD='my Hunter2x' pg_dump db",
        "A=1 rm -f /tmp/x || zip -P Hunter2x /srv/b",
    ],
)
def test_shell_line_shows_no_secret_whatever_its_first_program(line: str) -> None:
    assert "Hunter2x" not in without_secrets(line)


def test_job_that_has_ended_is_not_named() -> None:
    assert "compress-dumps" in STALLS["saturated disk"]["sections"]["cron"]
    assert not of_kind(observe("saturated disk"), ObservationKind.CRON_JOB)


def test_frozen_node_has_a_gap_with_the_last_lines() -> None:
    job, gap = observe("frozen node")
    assert (job.kind, job.subject) == (ObservationKind.JOB, "vm-snapshot.service")
    assert (gap.kind, round(gap.seconds)) == (ObservationKind.JOURNAL_GAP, 7)
    assert gap.lines[-1] == "sh: Freezing file systems for the snapshot"


def test_saturated_disk_shows_the_newest_job_and_the_pressure() -> None:
    found = observe("saturated disk")
    assert found[0].subject == "orders-backup.service"
    (sysstat,) = of_kind(found, ObservationKind.SYSSTAT)
    assert round(sysstat.figures["io-pressure"]) == 50
    assert sysstat.seconds == 2


def test_failed_query_is_not_taken_for_an_idle_machine() -> None:
    assert [item.kind for item in parse_activity("node1", {}, Period(0, 5))] == [ObservationKind.UNREAD]


def test_load_is_the_highest_during_the_stall_and_shortly_after_it() -> None:
    loads = {0: NodeLoad(io=99), 105: NodeLoad(cpu=5, io=10), 125: NodeLoad(cpu=2, io=70), 200: NodeLoad(io=99)}
    readings = [RingReading(at, loads={"node2": load}) for at, load in loads.items()]
    (found,) = measured_load("node2", Period(100, 110), readings)
    assert found.figures == {"cpu-pressure": 5, "io-pressure": 70}
    assert not list(measured_load("node1", Period(100, 110), readings))


@pytest.mark.parametrize("name", STALLS)
def test_damaged_output_can_still_be_described(name: str) -> None:
    chance = random.Random(name)
    for _ in range(40):
        key, text = chance.choice(sorted(STALLS[name]["sections"].items()))
        words = text.split(" ")
        for _ in range(len(words) // 5):
            words[chance.randrange(len(words))] = chance.choice(("", "\n", "\t", "nan", "9" * 400, "-1", "²"))
        assert all(map(describe_observation, observe(name, **{key: " ".join(words)})))
