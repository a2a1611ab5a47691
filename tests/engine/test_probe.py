"""The client's probe, and the outage that follows from its attempts."""

import asyncio
import signal
import time
from pathlib import Path

import pytest

from corotui.cluster.model import ClientProbe
from corotui.engine.observe.probe import INTERVAL, ProbeAttempt, Prober, outage_seconds
from corotui.errors import UsageError
from corotui.monitor.services.client_probe import describe_probe, parse_address
from corotui.ssh.fanout import attempts


def series(pattern: str) -> list[ProbeAttempt]:
    """Return one attempt for each character: "+" succeeds, "-" fails, and " " is missing."""
    times = [(number * INTERVAL, mark) for number, mark in enumerate(pattern) if mark != " "]
    return [ProbeAttempt(at, at + 0.01, "" if mark == "+" else "refused") for at, mark in times]


@pytest.mark.parametrize(
    ("pattern", "seconds"),
    [
        ("++++++", 0),
        ("++" + "-" * 20 + "++", 4),
        ("+" + "-" * 5 + "+++" + "-" * 10 + "+", 3),
        ("+    +", 0),
        ("+" + "-" * 15, 3),
    ],
    ids=["healthy", "one", "two", "busy-workstation", "unfinished"],
)
def test_outage_is_the_time_between_successes_with_a_failure_between_them(pattern: str, seconds: float) -> None:
    assert outage_seconds(series(pattern), len(pattern) * INTERVAL) == pytest.approx(seconds, abs=0.05)


def test_attempts_that_succeed_only_after_a_stall_are_an_outage() -> None:
    stalled = [ProbeAttempt(0.0, 0.0), *(ProbeAttempt(number * INTERVAL, 2.7) for number in range(1, 14))]
    assert outage_seconds(stalled, 2.7) == pytest.approx(2.5)


@pytest.mark.parametrize(
    ("text", "host", "port"), [("db.example:5432", "db.example", 5432), ("[fd00::1]:80", "fd00::1", 80)]
)
def test_address_is_parsed(text: str, host: str, port: int) -> None:
    assert parse_address(text) == ClientProbe(host, port)


@pytest.mark.parametrize(
    "text", ["", "db", "db:0", "db:70000", "fd00::1:80", ":80", "a b:80", "db:٥", "a" * 999 + ":1"]
)
def test_invalid_address_is_a_usage_error(text: str) -> None:
    with pytest.raises(UsageError):
        parse_address(text)


def test_description_has_no_password() -> None:
    assert "hunter22" not in describe_probe(ClientProbe(command="PGPASSWORD=hunter22 psql -c 'SELECT 1'"))


async def reaches(prober: Prober, *, works: bool) -> bool:
    since = time.time()
    async for _ in attempts(20, 0.05):
        if any(attempt.began >= since for attempt in prober.attempts) and bool(prober.find_obstacle(since)) != works:
            return True
    return False


async def test_tcp_probe_follows_a_server_that_stops() -> None:
    server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0)
    prober = Prober(ClientProbe("127.0.0.1", server.sockets[0].getsockname()[1]))
    async with prober.running():
        assert await reaches(prober, works=True)
        server.close()
        assert await reaches(prober, works=False)


async def test_command_probe_follows_the_exit_code(tmp_path: Path) -> None:
    prober = Prober(ClientProbe(command=f"cat {tmp_path}/up"))
    async with prober.running():
        assert await reaches(prober, works=False)
        (tmp_path / "up").touch()
        assert await reaches(prober, works=True)


@pytest.mark.parametrize("handler", [signal.default_int_handler, signal.SIG_IGN], ids=["foreground", "background"])
async def test_command_that_hangs_is_interrupted_before_it_is_killed(
    handler, tmp_path: Path, monkeypatch, request
) -> None:
    previous = signal.signal(signal.SIGINT, handler)
    request.addfinalizer(lambda: signal.signal(signal.SIGINT, previous))
    monkeypatch.setattr("corotui.monitor.services.client_probe._COMMAND_LIMIT", 0.5)
    client = f"trap 'touch {tmp_path}/cancelled; exit 0' INT; sleep 60"
    prober = Prober(ClientProbe(command=f'sh -c "{client}"; true'))
    async with prober.running():
        assert await reaches(prober, works=False)
    assert (tmp_path / "cancelled").exists()
    assert all(attempt.error for attempt in prober.attempts)


@pytest.mark.parametrize(
    ("command", "shown"),
    [
        ("psql -h db -c 'INSERT INTO t VALUES (1);'", "psql -h db -c 'INSERT INTO t VALUES (1);'"),
        ("./check-db hunter22", "./check-db …"),
        ("X='a hunter22' psql -h db", "… psql -h db"),
        ("X=`echo hunter22` timeout 2 psql -h db", "… psql -h db"),
        ("echo hunter22 | psql -W # hunter22", "echo … psql -W …"),
        ("psql -W <<E\nhunter22\nE", "psql -W …"),
        ("psql postgres://app:hunter22@db/x", "psql postgres://app:(left out)@db/x"),
        ("mysql \\\n -phunter22 -e 'DO 1'", "mysql -p(left out) -e 'DO 1'"),
        ("redis-cli -h db AUTH hunter22", "redis-cli -h db …"),
        ("curl https://db/hunter22", "curl …"),
    ],
)
def test_command_is_shown_only_as_far_as_passwords_can_be_recognized(command: str, shown: str) -> None:
    assert describe_probe(ClientProbe(command=command)) == f"`{shown}`"
