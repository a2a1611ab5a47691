"""A file gives the same result however it was encoded, compressed or saved again."""

import gzip
import html
import json
from compression import zstd
from pathlib import Path

import pytest

from corotui.logs import limits, text_input
from corotui.logs.text_input import as_utf8
from tests.support.archives import archive
from tests.support.command_line import in_shell

RELEASED = Path(__file__).parents[1] / "released/0.6.0"
LOG = (
    "Mär 27 09:10:11 db1 corosync[8]: [TOTEM ] A new membership (1.2a) was formed. Members left: 2\n"
    "Mär 27 09:10:15 db1 Filesystem(fs)[28]: ERROR: Gerät für “fs”: Cannot read {}: No such file or directory\n"
)
STATUS = """\
Cluster Summary:
  * Stack: corosync
  * Current DC: db1 (version 2.1.7) - partition WITHOUT quorum
  * 3 nodes configured

Node List:
  * Online: [ db1 ]
  * OFFLINE: [ db2 db3 ]
"""
SAVED = {
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "PowerShell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "Windows-1252": lambda text: text.encode("cp1252", "replace"),
    "gzip": lambda text: gzip.compress(text.encode()),
    "UTF-16 with zstd": lambda text: zstd.compress(text.encode("utf-16")),
}


def result(run, command: str, path: Path, data: bytes, code: int = 0) -> dict:
    path.write_bytes(data)
    document = run.json(*command.split(), path, code=code)
    document.pop("seconds", None)
    return document


def failed_report(suffix: str) -> str:
    """Return the report of a cluster in which a firewall blocks a node."""
    return (RELEASED / f"report.{suffix}").read_text()


def codes(document: dict) -> list[str]:
    return [finding["code"] for finding in document["findings"]]


@pytest.mark.parametrize("form", SAVED)
@pytest.mark.parametrize("command", ["doctor --from", "why --from", "explain"])
def test_log_gives_the_same_result(run, tmp_path: Path, command: str, form: str) -> None:
    text = LOG.format("/srv/pg.conf")
    expected = result(run, command, tmp_path / "log", text.encode())
    assert result(run, command, tmp_path / "log", SAVED[form](text)) == expected


@pytest.mark.parametrize("size", [5, 64, 1 << 20])
@pytest.mark.parametrize("damage", [b"\xff\xfe", b"\xc3", b"\xc3\0\0\0\0"])
def test_damaged_bytes_do_not_affect_the_valid_text(size: int, damage: bytes) -> None:
    text = LOG.format("/srv/данные/pg.conf").encode()
    data = text + damage + text
    decoded = b"".join(as_utf8(data[start : start + size] for start in range(0, len(data), size)))
    assert decoded == text + damage.decode("cp1252").encode() + text


@pytest.mark.parametrize("encoding", ["cp1251", "gbk", "koi8-r"])
@pytest.mark.parametrize("path", ["/srv/данные/pg.conf", '"/srv/my данные"', "/srv/pg/д", "/srv/my данные/pg.conf"])
def test_path_in_an_unknown_encoding_gets_no_command(run, tmp_path: Path, path: str, encoding: str) -> None:
    line = f"2026-12-27T09:10:15+0000 db1 Filesystem(fs)[28]: ERROR: Cannot read {path}: No such file or directory\n"
    (finding,) = result(run, "doctor --from", tmp_path / "log", line.encode(encoding))["findings"]
    assert "Cannot read" in finding["what"]
    assert "/srv" not in json.dumps(finding["remedies"])


@pytest.mark.parametrize(
    ("message", "command"),
    [
        ('Cannot read "/srv/my data/pg.conf": No such file or directory', "ls -l '/srv/my data/pg.conf'"),
        ("Cannot read '/srv/pg/old data': No such file or directory", "ls -l '/srv/pg/old data'"),
        ("Cannot read /srv/данные/pg.conf: No such file or directory", "ls -l '/srv/данные/pg.conf'"),
        ("Reading /srv/pg.conf failed: No such file or directory", "ls -l /srv/pg.conf`"),
        ("The reason is '/srv/pg does not exist'", "ls -l /srv/pg`"),
        ('Cannot run "/usr/sbin/shopd start": No such file or directory', "ls -l /usr/sbin/shopd`"),
        ("Cannot read /srv/my data/pg.conf: No such file or directory", None),
        ("Cannot read /srv/my file.conf: No such file or directory", None),
        ("The directory /srv/my data does not exist", None),
    ],
)
def test_command_has_the_whole_path_or_none(run, tmp_path: Path, message: str, command: str | None) -> None:
    line = f"2026-12-27T09:10:15+0000 db1 Filesystem(fs)[28]: ERROR: {message}\n"
    (finding,) = result(run, "doctor --from", tmp_path / "log", line.encode())["findings"]
    remedy = json.dumps(finding["remedies"], ensure_ascii=False)
    assert command in remedy if command else "/srv" not in remedy


@pytest.mark.parametrize("form", SAVED)
@pytest.mark.parametrize("suffix", ["json", "html"])
def test_report_keeps_its_findings(run, tmp_path: Path, suffix: str, form: str) -> None:
    text = failed_report(suffix)
    expected = codes(result(run, "doctor --from", tmp_path / "r", text.encode(), 1))
    assert codes(result(run, "doctor --from", tmp_path / "r", SAVED[form](text), 1)) == expected
    assert run("doctor", "--from", tmp_path / "r", code=1).err.count("the report") == 1


@pytest.mark.parametrize(
    ("suffix", "save"),
    [
        ("json", lambda text: json.dumps(json.loads(text), sort_keys=True, indent=2).encode()),
        ("json", lambda text: f"```json\n{text}\n```\n".encode()),
        ("json", lambda text: archive({"r.json": text})),
        ("html", lambda text: f"<!-- saved from url=(0010)r.html -->\n{text}".encode()),
        ("json", lambda text: f"<!DOCTYPE html><p>See {{this}}:</p><pre>{html.escape(text)}</pre>".encode()),
    ],
    ids=["sorted keys", "code block", "tar", "browser", "ticket"],
)
def test_report_is_recognized_beyond_the_first_block(run, tmp_path: Path, monkeypatch, suffix: str, save) -> None:
    text = failed_report(suffix)
    expected = result(run, "doctor --from", tmp_path / "r", text.encode(), 1)
    monkeypatch.setattr(text_input, "BLOCK_SIZE", 100)
    assert result(run, "doctor --from", tmp_path / "r", save(text), 1) == expected


def test_compressed_report_is_read_from_standard_input(tmp_path: Path) -> None:
    (tmp_path / "r").write_bytes(SAVED["UTF-16 with zstd"](failed_report("json")))
    done = in_shell(f"doctor --from - < {tmp_path}/r")
    assert (done.returncode, "the report" in done.stderr) == (1, True)


def test_report_beside_another_file_is_listed_as_skipped(run, tmp_path: Path) -> None:
    (tmp_path / "r").write_bytes(SAVED["PowerShell"](failed_report("json")))
    (tmp_path / "log").write_text(LOG.format("/srv/pg.conf"))
    assert "pass it alone" in run("doctor", "--from", tmp_path).err


@pytest.mark.parametrize("command", ["why --from", "explain"])
def test_logs_of_a_report_are_read(run, tmp_path: Path, command: str) -> None:
    report = {
        "conf": None,
        "corotui_report": 1,
        "nodes": [{"name": "db1", "log": LOG.format("/srv/pg.conf").splitlines()}],
    }
    document = json.dumps(result(run, command, tmp_path / "r", json.dumps(report, indent=1).encode("utf-16")))
    assert "only the last lines" in document
    assert ("Members left: 2" if command == "why --from" else "/srv/pg.conf is missing") in document


def test_page_that_is_not_a_report_is_read_as_text(run, tmp_path: Path) -> None:
    expected = codes(result(run, "doctor --from", tmp_path / "t", STATUS.encode(), 1))
    page = f"<!DOCTYPE html>\n<html><body><pre>\n{STATUS}</pre></body></html>\n"
    assert codes(result(run, "doctor --from", tmp_path / "t", page.encode(), 1)) == expected


def test_corosync_conf_in_utf_16_is_reported(run, tmp_path: Path) -> None:
    conf = json.loads(failed_report("json"))["conf"].replace("nodeid: 2", "nodeid: 1")
    document = result(run, "doctor --from", tmp_path / "corosync.conf", conf.encode("utf-16"), 1)
    assert "not saved as UTF-8" in json.dumps(document)


def test_zstd_with_a_large_window_is_refused(run, tmp_path: Path) -> None:
    compressor = zstd.ZstdCompressor(options={zstd.CompressionParameter.window_log: 28})
    (tmp_path / "log.zst").write_bytes(compressor.compress(LOG.encode()) + compressor.flush())
    assert "too much memory" in run("why", "--from", tmp_path / "log.zst", code=2).err


def test_zstd_is_subject_to_the_limit_on_the_ratio(run, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(limits, "RATIO_ALLOWANCE", 0)
    (tmp_path / "log.zst").write_bytes(zstd.compress(LOG.encode() * 50_000))
    assert "to 1 for compression" in run("why", "--from", tmp_path / "log.zst", code=2).err
