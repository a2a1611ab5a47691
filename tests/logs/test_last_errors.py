"""The ranking of unknown messages, and the selection of the lines before a failure."""

import subprocess
import time
from pathlib import Path

import pytest

from corotui.logs.errors.failure_logs import (
    KERNEL_LOG,
    daemon_errors,
    may_explain,
    output_quotes,
    resource_errors,
    since_last_replication,
)
from corotui.logs.errors.last_errors import gravity, ranked, without_decoration
from corotui.logs.errors.quotes import Gravity
from corotui.logs.formats import parse_line
from corotui.ssh.remote_script import with_functions


def journal(*rows: str) -> list[str]:
    """Return journal lines for rows of the form "SECOND TAG: TEXT"."""
    return [f"2026-03-07T09:08:{row[:2]}+00:00 a {row[3:]}" for row in rows]


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("2026-03-07 09:08:07.123 UTC [71] FATAL:  lock file is empty", Gravity.FATAL),
        ("[Sat Mar 07 09:08:07.1 2026] [core:error] [pid 9] AH00001: no listener", Gravity.ERROR),
        ("2026-03-07  9:08:07 0 [Warning] the value was adjusted", Gravity.WARNING),
        ("listen tcp :80: bind: address already in use", Gravity.FATAL),
        ("the license has expired", Gravity.ERROR),
        ("shop.service: Failed with result 'exit-code'.", Gravity.AFTERMATH),
        ('cursor.execute("INSERT INTO a VALUES (1) ON CONFLICT DO NOTHING",', Gravity.AFTERMATH),
        ("at org.shop.Store.failIfMissing(Store.java:12)", Gravity.AFTERMATH),
        ("INFO: no failed requests", Gravity.NONE),
        ("STATEMENT:  alter role x password 'unknown'", Gravity.NONE),
        ("1:M 07 Mar 2026 09:08:07.123 * Set TimeoutStartSec in your unit.", Gravity.NONE),
        ("1:M 07 Mar 2026 09:08:07.123 # WARNING A save may fail under low memory.", Gravity.WARNING),
        ("1:M 07 Mar 2026 09:08:07.123 # Short read. Unrecoverable error.", Gravity.FATAL),
        ("ready to accept connections", Gravity.NONE),
    ],
)
def test_gravity_follows_the_level_or_else_the_words(message: str, expected: Gravity) -> None:
    assert gravity(message) is expected


@pytest.mark.parametrize(
    "prefix",
    ["2026-03-07 09:08:07.123 UTC [71] FATAL:  ", "2026/03/07 09:08:07 [emerg] 5#5: ", "ocf-exit-reason:", " error: "],
)
def test_decoration_is_removed(prefix: str) -> None:
    assert without_decoration(f"{prefix}bind() failed") == "bind() failed"


def test_errors_of_a_unit_come_from_the_failed_run_and_not_from_the_recovery() -> None:
    lines = journal(
        "01 systemd[1]: Starting shop.service...",
        "02 shop[7]: error: cannot open the cache",
        "02 systemd[1]: shop.service: Main process exited, code=exited, status=1/FAILURE",
        "05 systemd[1]: Starting shop.service...",
        "06 shop[9]: 0 errors",
    )
    assert [quote.text for quote in resource_errors(lines, is_unit=True)] == ["cannot open the cache"]


def test_line_that_precedes_systemds_own_belongs_to_the_new_run() -> None:
    lines = journal(
        "01 (sleep)[7]: api.service: Failed to determine user credentials: No such process",
        "01 systemd[1]: Starting api.service...",
        "01 systemd[1]: api.service: Main process exited, code=exited, status=217/USER",
    )
    assert "credentials" in resource_errors(lines, is_unit=True)[0].text


def test_errors_of_an_agent_outrank_its_warnings() -> None:
    lines = journal("01 pgsql(db)[5]: WARNING: failed to find a tool", "02 pgsql(db)[6]: ERROR: My data may be old")
    assert resource_errors(lines, is_unit=False)[0].text == "My data may be old"


def test_log_file_outranks_the_agent_and_the_kernel_comes_last() -> None:
    lines = journal(
        "01 kernel: I/O error, dev sdb, sector 8", "01 kernel: usb 1-1: failed to read", "02 x(db)[6]: ERROR: no"
    )
    lines += ["/srv/db.log: 09:08:01 PANIC: no valid checkpoint", "/srv/db.log: 09:08:01 LOG: shutting down"]
    assert [quote.source for quote in resource_errors(lines, is_unit=False)] == ["/srv/db.log", "journal", KERNEL_LOG]


def test_daemon_that_another_daemon_shuts_down_gets_that_error() -> None:
    lines = journal(
        "01 pacemaker-schedulerd[4]:  error: an old error",
        "20 corosync[3]:   [WD    ] resource load_15min missing a recovery key.",
        "20 pacemaker-controld[5]:  emerg: Shutting down: some-option is set but cannot work",
        "20 pacemakerd[4]:  error: pacemaker-controld[5] exited with status 100 (Fatal error occurred)",
        "20 corosync[3]:   [SERV  ] Unloading all Corosync service engines.",
        "21 pacemaker-attrd[6]:  crit: Cannot reach something",
    )
    assert [quote.text for quote in daemon_errors(lines, "corosync")] == [
        "Shutting down: some-option is set but cannot work"
    ]


@pytest.mark.parametrize("unit", ["corosync", "pacemaker"])
def test_error_of_a_resource_does_not_explain_the_end_of_a_daemon(unit: str) -> None:
    """A server that an agent has started logs as a part of pacemaker.service."""
    lines = journal("01 postgres[9]: FATAL:  terminating walreceiver due to timeout")
    assert daemon_errors(lines, unit) == []


def test_daemon_that_was_stopped_on_request_has_no_last_error() -> None:
    lines = journal(
        "19 corosync[3]:   [KNET  ] something failed",
        "20 systemd[1]: Stopping corosync.service - Corosync Cluster Engine...",
        "21 systemd[1]: corosync.service: Deactivated successfully.",
    )
    assert daemon_errors(lines, "corosync") == []


def file_lines(path: Path, since: float, until: float) -> list[str]:
    script = with_functions('file_between "$@"\n')
    words = ["sh", "-c", script, "sh", f"{since:.0f}", f"{until:.0f}", str(path)]
    lines = subprocess.run(words, capture_output=True, text=True, check=True).stdout.splitlines()
    assert all(line.startswith(f"{path}: ") for line in lines)
    return [line.removeprefix(f"{path}: ") for line in lines]


@pytest.mark.parametrize(
    "form",
    [
        *("%Y-%m-%d %H:%M:%S", "%Y/%m/%d %H:%M:%S", "[%a %b %d %H:%M:%S.1 %Y]", "1:M %d %b %Y %T"),
        *("%d.%m.%Y %T", "%m/%d/%Y %T", "%d/%m/%Y %T"),
    ],
)
@pytest.mark.root
def test_log_file_is_read_for_the_period_only(tmp_path: Path, form: str) -> None:
    now = time.time()
    ages = {"yesterday": 86400 + 100, "before": 200, "inside": 100, "after": 0}
    path = tmp_path / "app.log"
    path.write_text("".join(f"{time.strftime(form, time.localtime(now - age))} {name}\n" for name, age in ages.items()))
    assert [line.split()[-1] for line in file_lines(path, now - 110, now - 90)] == ["inside"]


@pytest.mark.parametrize(
    ("form", "hours"),
    [("%a, %d %b %Y %T GMT", 0), ("%FT%T.123-05:00", -5), ("[%d/%b/%Y %T +0530]", 5.5), ("%F %T.120 +09", 9)],
)
@pytest.mark.root
def test_time_zone_of_a_line_is_applied(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, form: str, hours) -> None:
    monkeypatch.setenv("TZ", "CET-1")
    now = time.time()
    ages = {"before": 3600, "inside": 100, "after": 0}
    path = tmp_path / "app.log"
    lines = [f"{time.strftime(form, time.gmtime(now - age + hours * 3600))} {name}\n" for name, age in ages.items()]
    path.write_text("".join(lines))
    assert [line.split()[-1] for line in file_lines(path, now - 110, now - 90)] == ["inside"]


@pytest.mark.root
def test_log_file_without_times_is_read_only_if_it_ends_in_the_period(tmp_path: Path) -> None:
    path = tmp_path / "app.log"
    path.write_text("it broke\n")
    now = time.time()
    assert file_lines(path, now - 10, now + 10) == ["it broke"]
    assert file_lines(path, now - 100, now - 90) == []


def test_program_that_an_agent_has_started_outranks_the_agent() -> None:
    lines = journal(
        "00 postgres[3]: [5-1] FATAL:  terminating walreceiver process due to administrator command",
        "01 pgsqlms(db)[5]: ERROR: Cannot query the instance",
        "01 postgres[7]: [6-1] 2026-03-07 09:08:01.5 UTC [7] LOG:  invalid connection type",
        "01 pacemaker-controld[2]: notice: Result of start operation for db on a: error",
    )
    assert [quote.text for quote in resource_errors(lines, is_unit=False)] == [
        "invalid connection type",
        "Cannot query the instance",
    ]


def test_line_that_pacemaker_has_cut_off_ranks_below_a_complete_one() -> None:
    quotes = ranked(output_quotes('LOG:  unrecognized parameter "x"\\nFATAL:  configuration fi...'))
    assert [quote.text for quote in quotes] == ['unrecognized parameter "x"']


def test_notice_of_the_nodes_own_fencing_is_no_error_to_correct() -> None:
    lines = journal(
        "01 pacemaker-controld[2]: crit: We were allegedly just fenced by b for b!",
        "02 systemd[1]: corosync.service: Main process exited, code=exited, status=255/EXCEPTION",
    )
    assert daemon_errors(lines, "corosync") == []


@pytest.mark.parametrize(("second", "is_found"), [("05", True), ("01", False)])
def test_line_of_a_script_belongs_to_the_start_that_directly_follows_it(second: str, is_found: bool) -> None:
    lines = journal(
        f"{second} shop-check[7]: cannot read /etc/shop.conf",
        "05 systemd[1]: Starting shop.service...",
        "05 systemd[1]: shop.service: Control process exited, code=exited, status=1/FAILURE",
    )
    assert (resource_errors(lines, is_unit=True)[0].text == "cannot read /etc/shop.conf") is is_found


def test_errors_before_the_last_start_of_replication_are_dropped() -> None:
    messages = (
        "# Unable to connect to MASTER: Resource temporarily unavailable",
        "* MASTER <-> REPLICA sync: Finished with success",
        "# Unable to AUTH to MASTER: -WRONGPASS invalid username-password pair or user is disabled.",
    )
    lines = [f"/var/log/redis/redis-server.log: 1549:S 30 Dec 2026 05:00:39.645 {text}" for text in messages]
    assert since_last_replication(list(filter(may_explain, lines))) == lines[2:]
    assert since_last_replication(lines[:1]) == lines[:1]
    assert not resource_errors(lines[1:2], is_unit=False)


def test_lost_client_of_mariadb_explains_nothing() -> None:
    message = "38 [Warning] Aborted connection 38 to db: 'unconnected' (Got an error reading communication packets)"
    assert not may_explain(f"/var/log/mysql/error.log: 2026-12-30  5:20:11 {message}")


def test_timeout_of_a_wal_receiver_is_quoted_instead_of_the_end_of_the_wal() -> None:
    timeout = "terminating walreceiver due to timeout"
    messages = (f"FATAL:  {timeout}", "LOG:  invalid record length at 0/67D600: expected at least 24, got 0")
    lines = [f"2026-12-30T05:49:30+00:00 node3 postgres[9]: [7-1] {text}" for text in messages]
    assert [quote.text for quote in resource_errors(lines, is_unit=False)] == [timeout]


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("2026-03-07 09:08:01.5 UTC [7] LOG:  aborting any active transactions", Gravity.NONE),
        ("[6-1] LOG:  aborting the idle workers", Gravity.NONE),
        ("LOG:  index 7 is corrupt", Gravity.ERROR),
        ("LOG:  terminating walsender process due to replication timeout", Gravity.ERROR),
        ("LOG:  could not bind IPv4 address: Address already in use", Gravity.FATAL),
        ("aborting: the journal is damaged", Gravity.FATAL),
    ],
)
def test_drastic_word_does_not_make_an_error_of_a_message_with_the_level_log(message: str, expected: Gravity) -> None:
    assert gravity(message) is expected


@pytest.mark.parametrize(("delay", "first"), [(10, "cannot open old.db"), (70, "cannot open new.db")])
def test_error_from_long_before_a_failure_follows_an_equally_severe_one(delay: int, first: str) -> None:
    lines = journal("01 postgres[7]: FATAL:  cannot open old.db", "59 postgres[9]: FATAL:  cannot open new.db")
    failed_at = parse_line(lines[0]).stamp.exact + delay
    assert resource_errors(lines, is_unit=False, failed_at=failed_at)[0].text == first
