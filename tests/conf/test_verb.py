"""`corotui conf`: what it prints and how it ends."""

from __future__ import annotations

import io
import json
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
from _pytest.capture import CaptureResult

from corotui.cli.main import main
from corotui.conf.document import conf_nodes, parse
from corotui.conf.generate import NodeSpec, RingSpec, generate_conf
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import Version
from corotui.directory import Directory
from tests.support.conf_examples import TWO, WELL, conf

PAIR = ("a=10.0.0.1", "b=10.0.0.2")
ALONE = (NodeSpec("a", 1, ("10.0.0.1",)),)
FACTS = {
    "hostname": "node1",
    "addresses": ["10.77.0.1", "fd99::1"],
    "hosts": {"node2": ["10.77.0.2"]},
    "authkey_bytes": None,
    "files": {"/k": 500},
    "directories": ["/var/log/cluster"],
    "users": {"root": 0},
    "groups": {"root": 0},
}


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """A well-made configuration, until a test writes another."""
    path = tmp_path / "corosync.conf"
    path.write_bytes(WELL)
    return path


Conf = Callable[..., CaptureResult[str]]


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str]) -> Conf:
    """Runs `corotui conf` with arguments, expects the exit code `ends`, and returns what it printed."""

    def run(*arguments: object, ends: int = 0) -> CaptureResult[str]:
        assert main(["conf", *map(str, arguments)]) == ends
        return capsys.readouterr()

    return run


def test_check_gives_diagnostics_and_verdict(file: Path, run: Conf) -> None:
    facts = file.with_name("facts.json")
    facts.write_text(json.dumps(FACTS))
    found = json.loads(
        run("check", file, "--as", "node1", "--corosync", "3.1.7", "--facts", facts, "--json", ends=1).out
    )
    assert found["verdict"]["test"] == 8
    assert found["verdict"]["start"] == 8
    assert found["verdict"]["test_message"] == "Could not open /etc/corosync/authkey: No such file or directory"
    assert [one["code"] for one in found["diagnostics"]] == ["key-unreadable"]
    assert found["consequences"]["token_ms"] == 3650


def test_many_files_give_a_document_a_line(tmp_path: Path, run: Conf) -> None:
    paths = [tmp_path / f"{number}.conf" for number in range(600)]
    for number, path in enumerate(paths):
        path.write_bytes(conf(f"token: {number * 10}"))
    lines = [json.loads(line) for line in run("check", *paths, "--json").out.splitlines()]
    assert [line["file"] for line in lines] == [str(path) for path in paths]
    assert all(line["verdict"]["test"] in (0, 8) for line in lines)


def test_a_well_made_file_ends_with_0(file: Path, run: Conf) -> None:
    printed = run("check", file).out
    assert "corosync starts with it" in printed
    assert "token 3650 ms; a dead node leaves after 8030 ms" in printed
    assert "quorum is 2 of 3 votes; may fail: 1 node" in printed


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("check /nowhere", "/nowhere"),
        ("diff - /nowhere", "/nowhere"),
        ("explain tokken", "tokken"),
        ("check - --corosync 9", "9"),
        ("new node1", "node1"),
        ("new a=10.0.0.1/24 b=10.0.0.2/24", "10.0.0.1/24 is neither an address nor a host name; 10.0.0.1?"),
    ],
)
def test_wrong_usage_is_one_line(arguments: str, message: str, run: Conf, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=io.BytesIO(WELL)))
    (printed,) = run(*arguments.split(), ends=2).err.splitlines()
    assert message in printed


@pytest.mark.parametrize(
    ("facts", "key"),
    [("[]", "object"), ("{", "JSON"), ('{"addresses": 3}', "addresses"), ('{"files": {"/k": -1}}', "files")],
)
def test_wrong_facts_name_the_key(facts: str, key: str, file: Path, run: Conf) -> None:
    path = file.with_name("facts.json")
    path.write_text(facts)
    assert key in run("check", file, "--facts", path, ends=2).err


def test_a_file_that_cannot_be_read_stops_no_other(file: Path, run: Conf) -> None:
    paths = [str(path) for path in (file.with_name("missing"), file.parent, file)]
    lines = [json.loads(line) for line in run("check", *paths, "--json", ends=2).out.splitlines()]
    assert [line["file"] for line in lines] == paths
    assert [line.get("error") for line in lines] == ["FileError", "FileError", None]
    assert lines[2]["verdict"]["test"] == 0


def test_facts_may_be_few_and_their_mistakes_are_named(file: Path, run: Conf) -> None:
    facts = file.with_name("facts.json")
    facts.write_text('{"hostname": "node1",\n"adresses": [], "hosts": null}')
    done = run("check", file, "--facts", facts, "--json")
    assert done.err == f"{facts}: adresses: unknown key; did you mean addresses?\n"
    assert json.loads(done.out)["verdict"]["assumed"] == ["/etc/corosync/authkey exists, with at least 128 bytes"]
    facts.write_text('{"hostname": "node1",\n  3: 4}')
    assert run("check", file, "--facts", facts, ends=2).err.startswith(f"{facts}:2: it is not JSON: ")


def test_what_was_taken_on_trust_is_said(file: Path, run: Conf) -> None:
    printed = run("check", file, "--as", "node1").out
    assert "node1 has the addresses that the file gives it" in printed
    assert "/etc/corosync/authkey exists" in printed


def test_explain(run: Conf) -> None:
    assert json.loads(run("explain", "token", "--json").out)["options"][0]["change"] == "reload"
    text = run("explain", "--all").out
    assert "nodelist.node.ringX_addr" in text
    assert "two-node-missing" in text


def test_new_diff_convert_and_format(tmp_path: Path, run: Conf) -> None:
    made = run("new", *PAIR, "--cluster", "db").out
    assert predict_verdict(parse(made.encode())).test == 0
    old, new = tmp_path / "old", tmp_path / "new"
    old.write_text(made)
    new.write_text(made.replace("config_version: 1", "config_version: 2\n    token: 5000"))
    assert "All changes together need a reload." in run("diff", old, new).out
    assert run("format", old).out == made
    old.write_text(run("new", *PAIR, "--corosync", "1.4.2").out)
    done = run("convert", old, "--name", "10.0.0.1=alpha")
    assert "name: alpha" in done.out
    assert "bindnetaddr" in done.err


@pytest.mark.parametrize("release", ["1.4.2", "2.4.6", "3.1.7"])
@pytest.mark.parametrize("name", ["node1", "10.0.0.1=", "10.0.0.9=zz"])
def test_a_name_that_no_node_gets_is_wrong_usage(name: str, release: str, file: Path, run: Conf) -> None:
    file.write_text(run("new", *PAIR, "--corosync", release).out)
    said = run("convert", file, "--name", name, ends=2)
    assert name.removesuffix("=zz") in said.err
    assert not said.out


def test_a_layout_is_of_no_release(file: Path, run: Conf) -> None:
    run("format", file, "--corosync", "3.1.7", ends=2)


def test_a_conversion_that_corosync_3_refuses_ends_with_1(file: Path, run: Conf) -> None:
    file.write_bytes(generate_conf(RingSpec("db", ALONE, Version(2, 4, 6))) + b"a word\n")
    assert "refused  a word - a word is neither an option nor a section." in run("convert", file, ends=1).err


def test_hostile_bytes_reach_no_terminal(file: Path, run: Conf) -> None:
    file.write_bytes(b"totem {\ntoken: \x1b]0;owned\x07\x1b[31m\n\x1b[2J\n}\n")
    assert "\x1b" not in run("check", file, ends=1).out


def test_a_file_that_is_none_is_not_judged_line_by_line(file: Path, run: Conf) -> None:
    """200,000 lines took 94 s, 443 MB and 86 MB of output."""
    file.write_bytes(b"a: b\n" * 60_000)
    told = run("check", file, ends=2)
    assert "256 KiB" in told.err
    assert len(told.out) < 1000


def test_a_file_that_corosync_refuses_is_not_compared_laid_out_or_kept_without_a_word(file: Path, run: Conf) -> None:
    broken = file.with_name("broken")
    broken.write_bytes(WELL.replace(b"totem {", b"totem { main ring"))
    told = run("diff", file, broken, ends=1)
    assert "Nothing changes" not in told.out
    assert f"corosync refuses {broken}:1:1: Nothing may follow an opening brace." in told.err
    refused = json.loads(run("diff", broken, file, "--json", ends=1).out)["refused"]
    assert [each["code"] for each in refused[str(broken)]] == ["after-open-brace"]
    assert "corosync refuses" in run("format", broken, ends=1).err
    broken.write_bytes(
        WELL.replace(b"10.77.0.1", b"10.77.0.1 # database").replace(b"version: 2", b"version: 2\ntransport: knet")
    )
    assert "refused  ring0_addr: 10.77.0.1 # database" in run("convert", broken, ends=1).err


def test_a_file_for_an_older_corosync_is_no_refused_one(file: Path, run: Conf) -> None:
    file.write_bytes(generate_conf(RingSpec("db", ALONE, Version(1, 4, 10), networks=("10.0.0.0",))))
    run("diff", file, file)
    run("format", file)
    run("diff", file, file, "--corosync", "3.1.7", ends=1)


def test_utf_16_becomes_utf_8(file: Path, run: Conf) -> None:
    file.write_bytes(WELL.decode().encode("utf-16"))
    assert "cluster_name: db" in run("format", file).out


def test_fixes_are_written_into_the_file(file: Path, run: Conf) -> None:
    file.write_bytes(conf("token: 5s").replace(b"10.77.0.2", b"10.77.0.2;"))
    assert f"{file}:7: token takes a number, not 5s.  fixed: write 5000" in run("check", "--fix", file).out
    assert file.read_bytes() == conf("token: 5000")
    assert json.loads(run("check", "--fix", file, "--json").out)["fixed"] == []
    run("check", "--fix", "-", ends=2)


def test_a_choice_is_left_to_the_operator(file: Path, run: Conf) -> None:
    file.write_bytes(conf(nodes=TWO))
    run("check", "--fix", file)
    assert file.read_bytes() == conf(nodes=TWO)


def test_one_option_is_set_read_and_taken_out(tmp_path: Path, run: Conf) -> None:
    db = tmp_path / "db"
    directory = Directory.create(db, "db")
    text = WELL.replace(b"version: 2\n", b"version:   2  \r\n# the comment\n")
    directory.write_conf(text)
    run("set", db, "totem.version", "2")
    assert directory.read_conf() == text
    run("set", db, "nodelist.node.1.ring0_addr", "10.77.0.9")
    assert directory.read_conf() == text.replace(b"10.77.0.2", b"10.77.0.9")
    assert "need a reload" in run("set", db, "totem.token", "5000").out
    assert json.loads(run("set", db, "totem.token", "5000", "--json").out)["changes"] == []
    assert run("get", db, "totem.token").out == "5000\n"
    values = json.loads(run("get", db, "nodelist.node.2", "--json").out)["values"]
    assert values["nodelist.node.2.ring0_addr"] == "10.77.0.3"
    run("unset", db, "totem.token")
    assert directory.read_conf() == text.replace(b"10.77.0.2", b"10.77.0.9")
    assert "corosync uses 3000" in run("get", db, "totem.token", ends=1).err


@pytest.mark.parametrize(
    ("key", "value", "code", "says"),
    [
        ("totem.token", "5 s", 4, "token takes a number"),
        ("totem.interface.0.knet_ping_interval", "9000", 4, "pinged only every 9000 ms"),
        ("nodelist.node.0.ring0_addr", "10.77.0.300", 4, "neither an address nor a name"),
        ("nodelist.node.7.name", "a", 2, "has no node 7"),
        ("totem.tokn", "5", 2, "Did you mean token"),
    ],
)
def test_an_option_that_corosync_refuses_is_not_written(
    key: str, value: str, code: int, says: str, file: Path, run: Conf
) -> None:
    assert says in run("set", file, key, value, ends=code).err
    assert file.read_bytes() == WELL


def test_a_key_is_not_shown_to_who_asks_for_everything(file: Path, run: Conf) -> None:
    file.write_bytes(conf("key: " + "x" * 200))
    assert "xxx" not in run("get", file).out


def test_a_file_for_multicast_is_told_its_nodes(file: Path, run: Conf) -> None:
    file.write_text(
        "totem {\nversion: 2\nsecauth: off\ninterface {\nbindnetaddr: 10.0.0.0\nmcastaddr: 239.1.1.1\n}\n}\n"
    )
    assert "NAME=ADDRESS" in run("convert", file, ends=2).err
    made = parse(run("convert", file, *PAIR).out.encode())
    assert [(node.name, node.addresses) for node in conf_nodes(made)] == [
        ("a", {0: "10.0.0.1"}),
        ("b", {0: "10.0.0.2"}),
    ]
    assert predict_verdict(made).start == "runs"


@pytest.mark.parametrize(("key", "value"), [("window_size", 20000), ("netmtu", 10), ("send_join", 1 << 29)])
def test_set_refuses_a_value_that_crashes_corosync(key: str, value: int, file: Path, run: Conf) -> None:
    run("set", file, f"totem.{key}", value, ends=4)
    assert file.read_bytes() == WELL


def test_json_lists_secondary_codes_after_their_cause(file: Path, run: Conf) -> None:
    file.write_bytes(conf("transport: udpu\nrrp_mode: passive"))
    cause, *others = json.loads(run("check", file, "--json", ends=1).out)["diagnostics"]
    assert (cause["code"], cause["secondary"]) == ("older-release", False)
    assert {"crypto-transport", "other-release-option"} <= {item["code"] for item in others if item["secondary"]}
    assert "[crypto-transport]" not in run("check", file, ends=1).out


def test_defaults_of_3_2_are_also_listed_as_main(run: Conf) -> None:
    (option,) = json.loads(run("explain", "crypto_cipher", "--json").out)["options"]
    assert option["defaults"] == {"3.0.0": "none", "3.2.0": "aes256", "main": "aes256"}
