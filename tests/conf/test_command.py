"""The output and exit codes of `corotui conf`."""

import io
import json
import re
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest
from _pytest.capture import CaptureResult

from corotui.cli.main import main
from corotui.conf.document import conf_nodes, parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import Version
from corotui.directory.directory import Directory
from tests.support.conf_examples import TWO, VALID, conf

PAIR = ("a=10.0.0.1", "b=10.0.0.2")
SINGLE_NODE = (NodeSpec("a", 1, ("10.0.0.1",)),)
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
    """The path of a valid configuration, which a test may overwrite."""
    path = tmp_path / "corosync.conf"
    path.write_bytes(VALID)
    return path


Conf = Callable[..., CaptureResult[str]]


@pytest.fixture
def run(capsys: pytest.CaptureFixture[str]) -> Conf:
    """Return a function that runs `corotui conf`, asserts its exit code, and returns the output."""

    def run(*arguments: object, exit_code: int = 0) -> CaptureResult[str]:
        assert main(["conf", *map(str, arguments)]) == exit_code
        return capsys.readouterr()

    return run


def test_check_reports_diagnostics_and_predicted_result(file: Path, run: Conf) -> None:
    facts = file.with_name("facts.json")
    facts.write_text(json.dumps(FACTS))
    found = json.loads(
        run("check", file, "--as", "node1", "--corosync", "3.1.7", "--facts", facts, "--json", exit_code=1).out
    )
    assert found["verdict"]["test"] == 8
    assert found["verdict"]["start"] == 8
    assert found["verdict"]["test_message"] == "Could not open /etc/corosync/authkey: No such file or directory"
    assert [item["code"] for item in found["diagnostics"]] == ["key-unreadable"]
    assert found["consequences"]["token_ms"] == 3650


@pytest.mark.slow
def test_check_prints_one_json_line_per_file(tmp_path: Path, run: Conf) -> None:
    paths = [tmp_path / f"{number}.conf" for number in range(600)]
    for number, path in enumerate(paths):
        path.write_bytes(conf(f"token: {number * 10}"))
    lines = [json.loads(line) for line in run("check", *paths, "--json").out.splitlines()]
    assert [line["file"] for line in lines] == [str(path) for path in paths]
    assert all(line["verdict"]["test"] in (0, 8) for line in lines)


def test_check_of_valid_file_exits_0_and_prints_timers_and_quorum(file: Path, run: Conf) -> None:
    printed = run("check", file).out
    assert "would start" in printed
    assert re.findall(r"\d+(?:\.\d+)?", printed.splitlines()[-1]) == ["3650", "8030", "2737", "2.3", "2", "3", "1"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("check /nowhere", "/nowhere"),
        ("diff - /nowhere", "/nowhere"),
        ("explain tokken", "tokken"),
        ("check - --corosync 9", "9"),
        ("new node1", "node1"),
        ("new a=10.0.0.1/24 b=10.0.0.2/24", "10.0.0.1?"),
    ],
)
def test_usage_error_is_printed_on_one_line(
    arguments: str, message: str, run: Conf, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", SimpleNamespace(buffer=io.BytesIO(VALID)))
    (printed,) = run(*arguments.split(), exit_code=2).err.splitlines()
    assert message in printed


@pytest.mark.parametrize(
    ("facts", "key"),
    [("[]", "object"), ("{", "JSON"), ('{"addresses": 3}', "addresses"), ('{"files": {"/k": -1}}', "files")],
)
def test_error_for_invalid_host_facts_includes_the_json_key(facts: str, key: str, file: Path, run: Conf) -> None:
    path = file.with_name("facts.json")
    path.write_text(facts)
    assert key in run("check", file, "--facts", path, exit_code=2).err


def test_check_continues_after_unreadable_file(file: Path, run: Conf) -> None:
    paths = [str(path) for path in (file.with_name("missing"), file.parent, file)]
    lines = [json.loads(line) for line in run("check", *paths, "--json", exit_code=2).out.splitlines()]
    assert [line["file"] for line in lines] == paths
    assert [line.get("error") for line in lines] == ["FileError", "FileError", None]
    assert lines[2]["verdict"]["test"] == 0


def test_partial_host_facts_are_accepted_and_unknown_json_keys_are_reported(file: Path, run: Conf) -> None:
    facts = file.with_name("facts.json")
    facts.write_text('{"hostname": "node1",\n"adresses": [], "hosts": null}')
    output = run("check", file, "--facts", facts, "--json")
    (warning,) = output.err.splitlines()
    assert warning.startswith(f"{facts}: adresses: ")
    assert "addresses" in warning
    (assumed,) = json.loads(output.out)["verdict"]["assumed"]
    assert "/etc/corosync/authkey" in assumed
    facts.write_text('{"hostname": "node1",\n  3: 4}')
    error = run("check", file, "--facts", facts, exit_code=2).err
    assert error.startswith(f"{facts}:2: ")
    assert "JSON" in error


def test_check_prints_assumptions_about_the_host(file: Path, run: Conf) -> None:
    assumed = json.loads(run("check", file, "--as", "node1", "--json").out)["verdict"]["assumed"]
    assert "node1" in assumed[0]
    assert "/etc/corosync/authkey" in assumed[1]
    printed = run("check", file, "--as", "node1").out
    assert all(assumption in printed for assumption in assumed)


def test_explain_describes_options_and_codes(run: Conf) -> None:
    assert json.loads(run("explain", "token", "--json").out)["options"][0]["change"] == "reload"
    text = run("explain", "--all").out
    assert "nodelist.node.ringX_addr" in text
    assert "two-node-missing" in text


def test_generated_file_can_be_compared_formatted_and_converted(tmp_path: Path, run: Conf) -> None:
    generated = run("new", *PAIR, "--cluster", "db").out
    assert predict_verdict(parse(generated.encode())).test == 0
    old = tmp_path / "old"
    new = tmp_path / "new"
    old.write_text(generated)
    new.write_text(generated.replace("config_version: 1", "config_version: 2\n    token: 5000"))
    assert "reload" in run("diff", old, new).out.splitlines()[-1]
    assert run("format", old).out == generated
    old.write_text(run("new", *PAIR, "--corosync", "1.4.2").out)
    output = run("convert", old, "--name", "10.0.0.1=alpha")
    assert "name: alpha" in output.out
    assert "bindnetaddr" in output.err


@pytest.mark.parametrize("release", ["1.4.2", "2.4.6", "3.1.7"])
@pytest.mark.parametrize("name", ["node1", "10.0.0.1=", "10.0.0.9=zz"])
def test_convert_with_invalid_name_argument_is_a_usage_error(name: str, release: str, file: Path, run: Conf) -> None:
    file.write_text(run("new", *PAIR, "--corosync", release).out)
    output = run("convert", file, "--name", name, exit_code=2)
    assert name.removesuffix("=zz") in output.err
    assert not output.out


def test_convert_exits_1_if_corosync_3_rejects_the_result(file: Path, run: Conf) -> None:
    file.write_bytes(generate_conf(ClusterSpec("db", SINGLE_NODE, Version(2, 4, 6))) + b"a word\n")
    assert "refused  a word - " in run("convert", file, exit_code=1).err


def test_escape_sequences_in_file_are_not_printed(file: Path, run: Conf) -> None:
    file.write_bytes(b"totem {\ntoken: \x1b]0;owned\x07\x1b[31m\n\x1b[2J\n}\n")
    assert "\x1b" not in run("check", file, exit_code=1).out


def test_oversized_file_is_rejected_with_short_output(file: Path, run: Conf) -> None:
    file.write_bytes(b"a: b\n" * 60_000)
    output = run("check", file, exit_code=2)
    assert "256 KiB" in output.err
    assert len(output.out) < 1000


def test_diff_format_and_convert_report_lines_that_corosync_rejects(file: Path, run: Conf) -> None:
    broken = file.with_name("broken")
    broken.write_bytes(VALID.replace(b"totem {", b"totem { main ring"))
    output = run("diff", file, broken, exit_code=1)
    assert "no changes" not in output.out
    assert f"{broken}:1:1: " in output.err
    assert "[after-open-brace]" in output.err
    refused = json.loads(run("diff", broken, file, "--json", exit_code=1).out)["refused"]
    assert [item["code"] for item in refused[str(broken)]] == ["after-open-brace"]
    assert "[after-open-brace]" in run("format", broken, exit_code=1).err
    broken.write_bytes(
        VALID.replace(b"10.77.0.1", b"10.77.0.1 # database").replace(b"version: 2", b"version: 2\ntransport: knet")
    )
    assert "refused  ring0_addr: 10.77.0.1 # database" in run("convert", broken, exit_code=1).err


def test_conf_for_an_older_release_is_accepted_unless_a_newer_release_is_specified(file: Path, run: Conf) -> None:
    file.write_bytes(generate_conf(ClusterSpec("db", SINGLE_NODE, Version(1, 4, 10), networks=("10.0.0.0",))))
    run("diff", file, file)
    run("format", file)
    run("diff", file, file, "--corosync", "3.1.7", exit_code=1)


def test_format_converts_utf_16_to_utf_8(file: Path, run: Conf) -> None:
    file.write_bytes(VALID.decode().encode("utf-16"))
    assert "cluster_name: db" in run("format", file).out


def test_check_fix_writes_fixes_to_the_file(file: Path, run: Conf) -> None:
    file.write_bytes(conf("token: 5s").replace(b"10.77.0.2", b"10.77.0.2;"))
    printed = run("check", "--fix", file).out
    assert any(f"{file}:7: " in line and "5s" in line and "5000" in line for line in printed.splitlines())
    assert file.read_bytes() == conf("token: 5000")
    assert json.loads(run("check", "--fix", file, "--json").out)["fixed"] == []
    run("check", "--fix", "-", exit_code=2)


def test_check_fix_skips_fixes_that_need_a_decision(file: Path, run: Conf) -> None:
    file.write_bytes(conf(nodes=TWO))
    run("check", "--fix", file)
    assert file.read_bytes() == conf(nodes=TWO)


def test_set_get_and_unset_change_only_one_option(tmp_path: Path, run: Conf) -> None:
    db = tmp_path / "db"
    directory = Directory.create(db, "db")
    text = VALID.replace(b"version: 2\n", b"version:   2  \r\n# the comment\n")
    directory.write_conf(text)
    run("set", db, "totem.version", "2")
    assert directory.read_conf() == text
    run("set", db, "nodelist.node.1.ring0_addr", "10.77.0.9")
    assert directory.read_conf() == text.replace(b"10.77.0.2", b"10.77.0.9")
    assert "reload" in run("set", db, "totem.token", "5000").out
    assert json.loads(run("set", db, "totem.token", "5000", "--json").out)["changes"] == []
    assert run("get", db, "totem.token").out == "5000\n"
    values = json.loads(run("get", db, "nodelist.node.2", "--json").out)["values"]
    assert values["nodelist.node.2.ring0_addr"] == "10.77.0.3"
    run("unset", db, "totem.token")
    assert directory.read_conf() == text.replace(b"10.77.0.2", b"10.77.0.9")
    assert "3000" in run("get", db, "totem.token", exit_code=1).err


@pytest.mark.parametrize(
    ("key", "value", "code", "expected"),
    [
        ("totem.token", "5 s", 4, "5 s"),
        ("totem.interface.0.knet_ping_interval", "9000", 4, "9000 ms"),
        ("nodelist.node.0.ring0_addr", "10.77.0.300", 4, "10.77.0.300"),
        ("nodelist.node.7.name", "a", 2, "node 7"),
        ("totem.tokn", "5", 2, "token"),
    ],
)
def test_set_rejects_invalid_value_and_leaves_file_unchanged(
    key: str, value: str, code: int, expected: str, file: Path, run: Conf
) -> None:
    assert expected in run("set", file, key, value, exit_code=code).err
    assert file.read_bytes() == VALID


def test_conf_get_hides_the_inline_authkey_when_listing_all_options(file: Path, run: Conf) -> None:
    file.write_bytes(conf("key: " + "x" * 200))
    assert "xxx" not in run("get", file).out


def test_convert_of_multicast_file_takes_nodes_as_arguments(file: Path, run: Conf) -> None:
    file.write_text(
        "totem {\nversion: 2\nsecauth: off\ninterface {\nbindnetaddr: 10.0.0.0\nmcastaddr: 239.1.1.1\n}\n}\n"
    )
    assert "NAME=ADDRESS" in run("convert", file, exit_code=2).err
    generated = parse(run("convert", file, *PAIR).out.encode())
    assert [(node.name, node.addresses) for node in conf_nodes(generated)] == [
        ("a", {0: "10.0.0.1"}),
        ("b", {0: "10.0.0.2"}),
    ]
    assert predict_verdict(generated).start == "runs"


@pytest.mark.parametrize(("key", "value"), [("window_size", 20000), ("netmtu", 10), ("send_join", 1 << 29)])
def test_set_refuses_a_value_that_crashes_corosync(key: str, value: int, file: Path, run: Conf) -> None:
    run("set", file, f"totem.{key}", value, exit_code=4)
    assert file.read_bytes() == VALID


def test_json_lists_secondary_codes_after_their_cause(file: Path, run: Conf) -> None:
    file.write_bytes(conf("transport: udpu\nrrp_mode: passive"))
    cause, *others = json.loads(run("check", file, "--corosync", "3.1.7", "--json", exit_code=1).out)["diagnostics"]
    assert (cause["code"], cause["secondary"]) == ("older-release", False)
    assert {"crypto-transport", "other-release-option"} <= {item["code"] for item in others if item["secondary"]}
    assert "[crypto-transport]" not in run("check", file, "--corosync", "3.1.7", exit_code=1).out


def test_check_uses_the_release_that_the_file_was_written_for(file: Path, run: Conf) -> None:
    file.write_bytes(conf("transport: udpu\nrrp_mode: passive"))
    result = json.loads(run("check", file, "--json").out)
    assert (result["corosync"], result["verdict"]["start"]) == ("2.4.6", "runs")
    assert (result["diagnostics"][0]["code"], result["diagnostics"][0]["severity"]) == ("older-release", "info")


def test_set_prints_the_notes_that_it_introduces(file: Path, run: Conf) -> None:
    file.write_bytes(conf(crypto="secauth: on"))
    output = run("set", file, "totem.secauth", "off")
    assert "not encrypted" in output.out + output.err


def test_explain_lists_defaults_by_the_first_release_that_has_them(run: Conf) -> None:
    (option,) = json.loads(run("explain", "crypto_cipher", "--json").out)["options"]
    assert option["defaults"] == {"3.0.0": "none", "3.2.0": "aes256"}


@pytest.mark.parametrize("older", ["", "transport: udpu\nrrp_mode: passive\n"])
def test_set_raises_consensus_with_the_token(older: str, file: Path, run: Conf) -> None:
    file.write_bytes(conf(f"{older}token: 5000\nconsensus: 6000", nodes=TWO))
    run("set", file, "totem.token", "30000")
    assert run("get", file, "totem.consensus").out == "36000\n"
    run("set", file, "totem.consensus", "6000", exit_code=4)


def test_unset_rejects_misspelled_option_unless_the_file_has_it(file: Path, run: Conf) -> None:
    run("unset", file, "totem.tokn", exit_code=2)
    file.write_bytes(conf("tokn: 5000"))
    run("unset", file, "totem.tokn")
    assert file.read_bytes() == VALID
