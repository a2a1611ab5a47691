"""The new log lines, the Logs screen and the shell, on real nodes."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cluster.extent import lasting
from corotui.diagnosis.log_context.focus import LogFocus
from corotui.diagnosis.log_context.result import LogExcerpt, OmissionKind
from corotui.directory.directory import Directory
from corotui.practice import PracticeCluster
from corotui.ssh.prompts import NonInteractive
from corotui.workflow.workflow import Workflow
from tests.support.nodes.cli_runner import corotui, directory
from tests.support.nodes.ring_setup import inside
from tests.support.terminal import terminal

pytestmark = pytest.mark.nodes

STAMPS = {
    "iso": "date -d @$at '+%F %T'",
    "utc": "date -u -d @$at '+%FT%T.123Z'",
    "slashes": "date -d @$at '+%Y/%m/%d %T'",
    "redis": "date -d @$at '+7:M %d %b %Y %T.123'",
    "apache": "date -d @$at '+[%a %b %d %T.123456 %Y]'",
}


@asynccontextmanager
async def connected(ring: PracticeCluster, tmp_path: Path) -> AsyncIterator[Workflow]:
    workflow = Workflow(Directory(directory(ring, tmp_path / "db")), prompter=NonInteractive())
    workflow.load(evaluate=False)
    try:
        await workflow.shells.open()
        yield workflow
    finally:
        await workflow.close()


def focus_after_now(seconds: float) -> LogFocus:
    """Return a focus whose period begins in some seconds, so that a test can log the earlier lines."""
    return LogFocus("shop", ("node2",), time.time() + seconds + 120)


@pytest.mark.core
async def test_journal_shows_each_new_kind_once_without_its_secret(ring: PracticeCluster, tmp_path: Path) -> None:
    inside(ring, "node1", "logger -t shop-a 'sold 3 hats'")
    await asyncio.sleep(2)
    focus = focus_after_now(0)
    await asyncio.sleep(1)
    inside(ring, "node2", "printf '%s\\n' 'sold 12 hats' 'try 1 pwd=k9Z' 'try 2 pwd=k9Z' | logger -t shop-a")
    async with connected(ring, tmp_path) as workflow:
        excerpt = await workflow.logs.new_lines(focus)
        everything = await workflow.logs.all_lines(focus, excerpt.period)
    (item,) = [item for item in excerpt.lines if item.line.program == "shop-a"]
    assert (item.line.node, item.line.text, item.count, excerpt.omissions) == (
        "node2",
        "try 1 pwd=(left out)",
        2,
        (),
    )
    texts = [item.line.text for item in everything.lines if item.line.program == "shop-a"]
    assert texts == ["sold 12 hats", "try 1 pwd=(left out)", "try 2 pwd=(left out)"]


async def test_many_usual_programs_do_not_displace_a_new_one(ring: PracticeCluster, tmp_path: Path) -> None:
    routine = "for name in $(seq 40 | tr 0-9 a-j); do logger -t routine-$name 'all is well'; done"
    inside(ring, "node2", routine)
    await asyncio.sleep(2)
    focus = focus_after_now(0)
    await asyncio.sleep(1)
    inside(ring, "node2", f"{routine}; logger -t shop-f 'the key was replaced'")
    async with connected(ring, tmp_path) as workflow:
        excerpt = await workflow.logs.new_lines(focus)
    programs = [item.line.program for item in excerpt.lines if item.line.program.startswith(("shop-f", "routine"))]
    assert (programs, excerpt.omissions) == (["shop-f"], ())


async def test_files_are_read_by_the_times_in_their_lines(ring: PracticeCluster, tmp_path: Path) -> None:
    now = int(time.time())
    script = "mkdir -p /var/log/shop-b\n"
    for name, stamp in STAMPS.items():
        for age, text in ((3 * 86400, "old news"), (600, "usual line 1"), (20, "usual line 2"), (10, f"new in {name}")):
            script += f'at={now - age}; echo "$({stamp}) {text}" >>/var/log/shop-b/{name}.log\n'
    inside(ring, "node2", script)
    try:
        async with connected(ring, tmp_path) as workflow:
            excerpt = await workflow.logs.new_lines(LogFocus("shop", ("node2",), now))
    finally:
        inside(ring, "node2", "rm -r /var/log/shop-b")
    lines = [item.line for item in excerpt.lines if item.line.program.startswith("/var/log/shop-b")]
    assert sorted((line.text.split()[-1], int(line.at)) for line in lines) == [
        (name, now - 10) for name in sorted(STAMPS)
    ]


async def both_views(ring: PracticeCluster, tmp_path: Path, focus: LogFocus) -> list[LogExcerpt]:
    async with connected(ring, tmp_path) as workflow:
        excerpt = await workflow.logs.new_lines(focus)
        return [excerpt, await workflow.logs.all_lines(focus, excerpt.period)]


def texts_of(excerpt: LogExcerpt, program: str) -> list[str]:
    return [item.line.text for item in excerpt.lines if item.line.program == program]


async def test_entry_keeps_its_further_lines_and_its_odd_bytes(ring: PracticeCluster, tmp_path: Path) -> None:
    focus = focus_after_now(0)
    await asyncio.sleep(1)
    trace = (
        "MESSAGE=request failed\\n" + "MESSAGE=  in a frame of the stack\\n" * 40 + "MESSAGE=No space left on device"
    )
    for message in (trace, "MESSAGE=caf\\351 is closed", "MESSAGE=half\\rdone"):
        inside(ring, "node2", f"printf '{message}\\nSYSLOG_IDENTIFIER=shop-b\\n' | logger --journald")
    for excerpt in await both_views(ring, tmp_path, focus):
        joined, latin, returned = texts_of(excerpt, "shop-b")
        assert joined.startswith("request failed")
        assert joined.endswith("No space left on device")
        assert (latin[:3], latin[-9:], returned) == ("caf", "is closed", "half done")


async def test_lines_before_the_moment_keep_their_order(ring: PracticeCluster, tmp_path: Path) -> None:
    since = time.time() - 1
    inside(ring, "node2", "seq 300 | systemd-cat -t shop-c")
    await asyncio.sleep(2)
    async with connected(ring, tmp_path) as workflow:
        excerpt = await workflow.logs.all_lines(LogFocus("shop", ("node2",), time.time()), lasting(since, time.time()))
    assert texts_of(excerpt, "shop-c") == [str(number) for number in range(1, 301)]


async def test_what_cannot_be_read_is_an_omission(ring: PracticeCluster, tmp_path: Path) -> None:
    focus = focus_after_now(0)
    await asyncio.sleep(1)
    limited = "-p LogRateLimitBurst=1 -p LogRateLimitIntervalSec=1s sh -c 'sleep 1; seq 99; sleep 2; echo on; sleep 1'"
    inside(
        ring,
        "node3",
        "mkdir /var/log/lost && cd /var/log/lost && yes \"$(date '+%F %T') it broke\" | head -c 2700000 >flood.log"
        " && echo '12:00:00 on day 7' >odd.log && echo rotated | gzip >app.log.1.gz"
        f" && systemd-run -q --wait -u chatty {limited}",
    )
    try:
        views = await both_views(ring, tmp_path, focus)
    finally:
        inside(ring, "node3", "rm -r /var/log/lost")
    for excerpt in views:
        assert {(item.kind, item.node, item.detail) for item in excerpt.omissions} >= {
            (OmissionKind.FILE_CUT, "node3", "/var/log/lost/flood.log"),
            (OmissionKind.UNDATED, "node3", "/var/log/lost/odd.log"),
            (OmissionKind.COMPRESSED, "node3", "/var/log/lost/app.log.1.gz"),
            (OmissionKind.SUPPRESSED, "node3", "chatty.service"),
        }


async def test_syslog_file_has_the_time_before_the_journal(ring: PracticeCluster, tmp_path: Path) -> None:
    first = inside(ring, "node2", "journalctl -q -o short-unix | head -n 1")
    failed_at = int(float(first.split()[0])) - 20
    stamp = f"$(date -d @{failed_at - 5} '+%b %e %T')"
    lines = (
        "node2 kernel: sd 2:0:0:1: timing out command",
        "node2 sudo[7]: root : COMMAND=/bin/x -pk9Z",
        "db7 shop: no",
    )
    script = "; ".join(f'echo "{stamp} {line}"' for line in lines)
    inside(ring, "node2", f"{{ {script}; }} >/var/log/messages")
    try:
        views = await both_views(ring, tmp_path, LogFocus("shop", ("node2",), failed_at))
    finally:
        inside(ring, "node2", "rm /var/log/messages")
    for excerpt in views:
        early = [item.line for item in excerpt.lines if item.line.at < failed_at]
        assert [(line.node, line.program, line.text) for line in early] == [
            ("node2", "kernel", "sd 2:0:0:1: timing out command")
        ]
        assert {item.node for item in excerpt.omissions if item.kind is OmissionKind.JOURNAL_BEGINS} == {
            "node1",
            "node3",
        }


async def test_link_in_a_users_directory_does_not_reveal_another_file(ring: PracticeCluster, tmp_path: Path) -> None:
    script = """install -d -o ec2-user /var/log/shop-c; cd /var/log/shop-c
        (umask 077; echo "$(date '+%F %T') only for root" >/root/private)
        ln /root/private hard.log; ln -s /root/private soft.log"""
    inside(ring, "node2", script)
    try:
        async with connected(ring, tmp_path) as workflow:
            excerpt = await workflow.logs.all_lines(LogFocus("shop"), lasting(time.time() - 60, time.time()))
    finally:
        inside(ring, "node2", "rm -r /var/log/shop-c /root/private")
    assert [item for item in excerpt.lines if "only for root" in item.line.text] == []


async def test_error_of_an_earlier_failure_is_still_new(ring: PracticeCluster, tmp_path: Path) -> None:
    earlier = time.time()
    inside(ring, "node2", "logger -t shop-d 'cannot reach the till'")
    await asyncio.sleep(2)
    focus = focus_after_now(0)
    await asyncio.sleep(1)
    inside(ring, "node2", "logger -t shop-d 'cannot reach the till'")
    async with connected(ring, tmp_path) as workflow:
        usual = await workflow.logs.new_lines(focus)
        again = await workflow.logs.new_lines(replace(focus, earlier_troubles=(lasting(earlier, earlier),)))
    assert [sum(item.line.program == "shop-d" for item in found.lines) for found in (usual, again)] == [0, 1]


async def test_failing_journalctl_is_named_and_hides_no_other_node(ring: PracticeCluster, tmp_path: Path) -> None:
    inside(ring, "node3", "ln -s /bin/false /usr/local/bin/journalctl")
    try:
        async with connected(ring, tmp_path) as workflow:
            excerpt = await workflow.logs.new_lines(LogFocus("the cluster"))
    finally:
        inside(ring, "node3", "rm /usr/local/bin/journalctl")
    assert [item.node for item in excerpt.omissions if item.kind is OmissionKind.UNREAD] == ["node3"]


@pytest.mark.core
def test_shell_returns_to_the_console_and_the_logs_follow(ring: PracticeCluster, tmp_path: Path) -> None:
    path = directory(ring, tmp_path / "db")
    assert corotui("pull", path, "--yes").returncode == 0
    assert corotui("facts", path).returncode == 0
    with terminal(str(path)) as ui:
        ui.wait_for("quorate")
        ui.press("j", "o")
        ui.wait_for("Logs of node2")
        ui.press("c")
        ui.wait_for("new lines")
        ui.press("c")
        ui.wait_for("to now")
        ui.press("\x1b")
        ui.wait_for("link 0")
        ui.press("!")
        ui.wait_for("This is a shell on node2")
        ui.press('logger -t shop-e "from $(id -un) on $(hostname)"; exit\n')
        ui.wait_for("quorate")
        ui.press("o", "c", "c")
        ui.wait_for("from root on node2")
