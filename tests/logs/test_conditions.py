"""Which logged problems have ended, for a short log and for the summary of a long one."""

from collections.abc import Iterable

import pytest

from corotui.logs.errors.conditions import without_ended
from corotui.logs.errors.summary import LogSummarizer, LogSummary

DOWN = "n1 corosync[9]: [KNET  ] link: host: 2 link: 1 is down"
UP = "{} corosync[9]: [KNET  ] rx: host: {} link: {} is up"
NO_LINKS = "n1 corosync[9]: [KNET  ] host: host: 2 has no active links"
LOST = "n1 corosync[9]: [TOTEM ] Failed to receive the leave message. failed: 2 3"
MEMBERS = "n1 corosync[9]: [QUORUM] Members[{}]: {}"
WAITING = "n1 corosync[9]: [VOTEQ ] Waiting for all cluster members. Current votes: 1 expected_votes: 2"
QUORATE = "{} corosync[9]: [QUORUM] This node is within the primary component and will provide service."
FAULTY = "n1 corosync[9]: [TOTEM ] Marking ringid 1 interface 10.0.0.1 FAULTY"
RECOVERED = "n1 corosync[9]: [TOTEM ] Automatically recovered ring {}"
START = "n1 corosync[20]: [MAIN  ] Corosync Cluster Engine 3.1.9 starting up"
FORMED = "n1 corosync[{}]: [TOTEM ] A new membership (1.9) was formed. Members {}"
BOOT = "{} kernel: Linux version 6.1.0"
NO_KEY = "n1 corosync[9]: [MAIN  ] Could not open /etc/corosync/authkey: No such file or directory"
NO_REALTIME = "n1 corosync[{}]: [MAIN  ] Could not set SCHED_RR at priority 99: Operation not permitted (1)"
DIGEST = "n1 corosync[9]: [KNET  ] nsscrypto: Digest does not match"
FENCING = "{} pacemaker-fenced[5]: notice: Operation 'reboot' targeting {} by n1 for crmd.3@n1: {}"
FAILED = FENCING.format("n1", "n3", "Timer expired")
BANNED = "n1 pacemaker-schedulerd[6]: warning: Forcing db away from n2 after 3 failures (max=3)"
RUN = "n1 pacemaker-schedulerd[6]: notice: Calculated transition {}, saving inputs in pe-input-1.bz2"
UNWRITTEN = "n1 pacemaker-based[4]: error: Disabling disk writes after write failure"
PACEMAKER = "n1 pacemakerd[30]: notice: Starting Pacemaker 2.1.5"
DEVICE_EXIT = "n1 systemd[1]: corosync-qdevice.service: Main process exited, code=exited, status=1/FAILURE"
UNHEALTHY = "n1 sbd[3]: warning: inquisitor_child: pcmk health check: UNHEALTHY"
HEALTHY = "n1 sbd[3]: notice: inquisitor_child: Servant {} is healthy (age: 0)"
CASES = {
    "link up": (DOWN, [UP.format("n1", 2, 1)], True),
    "other link up": (DOWN, [UP.format("n1", 2, 0)], False),
    "link to another node up": (DOWN, [UP.format("n1", 3, 1)], False),
    "link of another host up": (DOWN, [UP.format("n3", 2, 1)], False),
    "link down again": (DOWN, [UP.format("n1", 2, 1), DOWN], False),
    "any link up": (NO_LINKS, [UP.format("n1", 2, 0)], True),
    "any link to another node up": (NO_LINKS, [UP.format("n1", 3, 0)], False),
    "lost nodes return": (LOST, [MEMBERS.format(3, "1 2 3")], True),
    "one lost node returns": (LOST, [MEMBERS.format(2, "1 2")], False),
    "quorum": (WAITING, [QUORATE.format("n1")], True),
    "quorum elsewhere": (WAITING, [QUORATE.format("n2")], False),
    "ring recovered": (FAULTY, [RECOVERED.format(1)], True),
    "other ring recovered": (FAULTY, [RECOVERED.format(0)], False),
    "boot": (DOWN, [BOOT.format("n1")], True),
    "boot elsewhere": (DOWN, [BOOT.format("n2")], False),
    "restart": (DOWN, [START, FORMED.format(20, "joined: 1")], True),
    "test of the configuration": (DOWN, [START, FORMED.format(9, "left: 3")], False),
    "successful start": (NO_KEY, [START, FORMED.format(20, "joined: 1")], True),
    "attempt to start": (NO_KEY, [BOOT.format("n1"), START], False),
    "problem of the same start": (NO_REALTIME.format(20), [START, FORMED.format(20, "joined: 1")], False),
    "node joins": (DIGEST, [FORMED.format(9, "joined: 2")], True),
    "node leaves": (DIGEST, [FORMED.format(9, "left: 3")], False),
    "fenced by another host": (FAILED, [FENCING.format("n2", "n3", "OK")], True),
    "other node fenced": (FAILED, [FENCING.format("n1", "n4", "OK")], False),
    "boot of the fencer": (FAILED, [BOOT.format("n1")], False),
    "next scheduler run": (BANNED, [RUN.format(1), RUN.format(2)], True),
    "own scheduler run, logged twice": (BANNED, [RUN.format(1), RUN.format(1)], False),
    "restart of Pacemaker": (UNWRITTEN, [PACEMAKER], True),
    "restart of another daemon": (DEVICE_EXIT, [START, FORMED.format(20, "joined: 1")], False),
    "restart by systemd": (DEVICE_EXIT, ["n1 systemd[1]: Starting Corosync Qdevice daemon..."], True),
    "watcher healthy": (UNHEALTHY, [HEALTHY.format("pcmk")], True),
    "other watcher healthy": (UNHEALTHY, [HEALTHY.format("cluster")], False),
}


def timed(messages: list[str]) -> list[str]:
    return [f"May 04 10:00:{second:02} {message}" for second, message in enumerate(messages)]


@pytest.mark.parametrize("name", CASES)
def test_problem_ends_only_with_evidence_about_its_subject(name: str) -> None:
    problem, later, has_ended = CASES[name]
    lines = timed([problem, *later])
    assert (lines[0] not in without_ended(lines)) is has_ended
    for blocks in (["\n".join(lines)], lines):
        summary = summarize_blocks([block.encode() for block in blocks], is_complete=True)
        assert bool(summary.problems[0].end_line) is has_ended


@pytest.mark.parametrize(
    ("first", "second", "has_ended"),
    [("May 04", "May 03", False), ("Dec 31", "Jan 01", True), ("May 04", "May 05", True)],
)
def test_end_must_not_be_older_than_the_problem(first: str, second: str, has_ended: bool) -> None:
    lines = [f"{first} 10:00:00 {WAITING}", f"{second} 10:00:00 {QUORATE.format('n1')}"]
    assert (lines[0] not in without_ended(lines)) is has_ended


def summarize_blocks(blocks: Iterable[bytes], *, is_complete: bool = False) -> LogSummary:
    summarizer = LogSummarizer(is_complete=is_complete)
    for block in blocks:
        summarizer.feed(block)
    return summarizer.finish()
