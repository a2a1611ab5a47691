import re
import textwrap
import tomllib
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.conf import edit
from corotui.conf.check import apply_fixes, check
from corotui.conf.codes import CODES
from corotui.conf.convert import convert
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import conf_nodes, member_addresses, parse
from corotui.conf.generate import NodeSpec
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import parse_version
from tests.support.conf_examples import EXAMPLES, LINKS, MACHINE, TWO, TWO_NODE, VALID, VOTES, conf, node, swap
from tests.support.conf_strategies import ANY_BYTES

SAMPLES = tomllib.loads(Path("tests/fixtures/conf/samples.toml").read_text("utf-8"))


def checked(data: bytes, release: str = "3.1.7") -> tuple[Diagnostic, ...]:
    return check(parse(data), release=parse_version(release))


def only(code: str, data: bytes) -> Diagnostic:
    """Return the single diagnostic with this code."""
    (found,) = (diagnostic for diagnostic in checked(data) if diagnostic.code == code)
    return found


def fix_text(diagnostic: Diagnostic) -> str:
    """Return the text that the diagnostic's fix inserts, or "" if there is no fix."""
    return diagnostic.fix.edits[0].text if diagnostic.fix else ""


def test_every_diagnostic_code_has_an_example() -> None:
    assert sorted(EXAMPLES) == sorted(CODES)


@pytest.mark.parametrize("code", EXAMPLES)
def test_each_diagnostic_is_reported_only_for_its_bad_example_and_resolved_by_its_fix(code: str) -> None:
    example = EXAMPLES[code]

    def found(data: bytes) -> list[Diagnostic]:
        return [*check(parse(data), release=parse_version(example.corosync), environment=example.environment)]

    assert code not in [diagnostic.code for diagnostic in found(example.good)]
    given = [diagnostic for diagnostic in found(example.bad) if diagnostic.code == code]
    assert given
    for diagnostic in given:
        assert diagnostic.message.isprintable()
        assert "!" not in diagnostic.message + diagnostic.why
        if diagnostic.fix is not None:
            after = found(diagnostic.fix.apply(example.bad))
            assert diagnostic.message not in [remaining.message for remaining in after if remaining.code == code]


def test_valid_file_has_no_diagnostics() -> None:
    assert checked(VALID) == ()


@pytest.mark.parametrize("release", ["1.4.10", "2.4.6", "3.1.7"])
def test_no_fix_deletes_a_node(release: str) -> None:
    members = b"".join(b"member {\nmemberaddr: 10.77.0.%d\n}\n" % n for n in (1, 2, 4))
    listed = b"totem {\nversion: 2\ntransport: udpu\ninterface {\nbindnetaddr: 10.78.0.0\n" + members + b"}\n}\n"
    nodelist = VALID[VALID.index(b"nodelist") :]
    for data in (listed, listed + nodelist, VALID.replace(b"}\nnode {\n", b"", 1)):
        for diagnostic in checked(data, release):
            if diagnostic.fix is not None:
                assert diagnostic.fix.apply(data).count(b"addr: 10.77.0.") == data.count(b"addr: 10.77.0."), diagnostic


@given(ANY_BYTES, st.sampled_from(["1.4.10", "2.4.6", "3.0.0", "3.1.7", "3.1.10", "main"]))
def test_diagnostic_positions_and_fixes_are_within_the_file(data: bytes, release: str) -> None:
    document = parse(data)
    for diagnostic in check(document, release=parse_version(release)):
        assert diagnostic.code in CODES
        assert 1 <= diagnostic.line <= max(len(document.lines), 1)
        assert 1 <= diagnostic.column <= len(document.line_text(diagnostic.line)) + 1
        assert diagnostic.column - 1 + diagnostic.length <= len(document.line_text(diagnostic.line))
        if diagnostic.fix is not None:
            at = 0
            for change in diagnostic.fix.edits:
                assert at <= change.start <= change.end <= len(data)
                at = change.end
            parse(diagnostic.fix.apply(data))


def test_all_parser_errors_are_reported_in_one_run() -> None:
    data = b"totem {\ntoken: x\njoin: y\nbogus\n}\n}\nquorum {\ntwo_node: yes\n"
    found = [(diagnostic.line, diagnostic.code) for diagnostic in checked(data) if diagnostic.stage == "parser"]
    expected = [(2, "number"), (3, "number"), (4, "bare-word"), (6, "brace-extra"), (8, "brace-missing"), (8, "number")]
    assert sorted(found) == expected


def test_columns_count_characters_instead_of_bytes() -> None:
    found = [
        diagnostic for diagnostic in checked("totem {\n  ip_version: äöx\n}\n".encode()) if diagnostic.code == "choice"
    ]
    assert (found[0].line, found[0].column, found[0].length) == (2, 15, 3)


def test_each_problem_is_reported_once() -> None:
    data = conf("token:\nconsensus: 99999999999\ndebug:", nodes=(node(1).replace("10.77.0.1", "10.77.0.1/24"), node(2)))
    data = data.replace(
        b"provider: corosync_votequorum", b"provider: corosync_votequorum\ntwo_node: 1\nexpected_votes yes"
    )
    found = {diagnostic.line: diagnostic for diagnostic in checked(data) if diagnostic.severity == "error"}
    lines = data.decode().splitlines()
    reported = {lines[number - 1]: (diagnostic.code, fix_text(diagnostic)) for number, diagnostic in found.items()}
    assert reported == {
        "token:": ("number", ""),
        "consensus: 99999999999": ("number", ""),
        "ring0_addr: 10.77.0.1/24": ("node-address", "10.77.0.1"),
        "expected_votes yes": ("bare-word", ":"),
    }
    assert not {"empty-value", "out-of-range", "bindnet-address", "address-is-name"} & {
        diagnostic.code for diagnostic in found.values()
    }
    for diagnostic in found.values():
        if diagnostic.fix is not None:
            assert diagnostic.line not in {
                remaining.line for remaining in checked(diagnostic.fix.apply(data)) if remaining.code == diagnostic.code
            }


@pytest.mark.parametrize(
    ("line", "fixed"),
    [
        ("token: 3000 ms", "3000"),
        ("token: 3s", "3000"),
        ("knet_pmtud_interval: 30s", "30"),
        ("knet_pmtud_interval: 3000 ms", ""),
        ("token_warning: 80%", "80"),
        ("join: 3 m", ""),
    ],
)
def test_fix_converts_number_with_unit_to_the_unit_of_the_option(line: str, fixed: str) -> None:
    assert fix_text(only("number", conf(line))) == fixed


@pytest.mark.parametrize("brace", range(1, 6))
def test_fix_restores_missing_brace_at_its_original_position(brace: int) -> None:
    """A brace at the end of the file would leave the following sections nested, where they have no effect."""
    parts = VALID.decode().split("}\n")
    data = ("}\n".join(parts[:brace]) + "}\n".join(["", *parts[brace:]]).removeprefix("}\n")).encode()
    missing = only("brace-missing", data)
    assert missing.fix is not None
    assert missing.fix.apply(data) == VALID


def test_option_in_wrong_section_is_reported_with_the_correct_section() -> None:
    found = only("unknown-option", VALID + b"logging {\n    token: 5000\n}\n")
    assert all(name in found.message for name in ("token", "logging", "totem"))


def numbered(text: str) -> str:
    """Number the lines like `cat -n`."""
    return "".join(f"{number:6}\t{line}\n" for number, line in enumerate(text.splitlines(), 1))


DAMAGES: dict[str, Callable[[str], bytes]] = {
    "UTF-16": lambda text: text.encode("utf-16"),
    "Notepad": lambda text: b"\xef\xbb\xbf" + text.replace("\n", "\r\n").encode(),
    "CR line endings": lambda text: text.replace("\n", "\r").encode(),
    "quoted email": lambda text: "".join(f"> {line}\n" for line in text.splitlines()).encode(),
    "twice-quoted email": lambda text: "".join(f">> {line}\n" for line in text.splitlines()).encode(),
    "line numbers": lambda text: numbered(text).encode(),
    "one line": lambda text: " ".join(text.split()).encode(),
    "wrapped lines": lambda text: "\n".join(textwrap.wrap(text, 72)).encode(),
    "no-break spaces": lambda text: text.replace("  ", "\u00a0\u00a0").encode(),
    "braces on separate lines": lambda text: text.replace(" {", "\n{").encode(),
    "equals signs": lambda text: text.replace(": ", " = ").encode(),
}


@pytest.mark.parametrize("damage", DAMAGES)
def test_corruption_of_the_whole_file_gives_one_diagnostic_whose_fix_restores_it(damage: str) -> None:
    original = edit.format_document(parse(VALID)).document.data
    damaged = DAMAGES[damage](original.decode())
    (cause,) = checked(damaged)
    assert cause.stage == "parser"
    assert cause.fix is not None
    repaired = parse(cause.fix.apply(damaged))
    assert check(repaired) == ()
    assert edit.format_document(repaired).document.data == original


@pytest.mark.parametrize(
    "line",
    [
        "[root@node1 ~]# cat /etc/corosync/corosync.conf",
        "$ sudo cat /etc/corosync/corosync.conf",
        "cat <<EOF > /etc/corosync/corosync.conf",
    ],
)
def test_shell_command_pasted_into_the_file_gives_one_diagnostic(line: str) -> None:
    (found,) = checked(f"{line}\n".encode() + VALID)
    assert (found.code, found.severity) == ("shell-line", "error")
    assert found.fix is not None
    assert found.fix.apply(f"{line}\n".encode() + VALID) == VALID


@pytest.mark.parametrize("value", ["$NODE2_IP", "${node2}", "{{ node2.ip }}", "<IP of node 2>", "@NODE_TWO@"])
def test_unexpanded_template_variable_gives_exactly_one_error(value: str) -> None:
    (found,) = checked(VALID.replace(b"10.77.0.2", value.encode()))
    assert (found.code, found.severity) == ("template-variable", "error")


def test_unparsable_line_does_not_cause_missing_option_errors() -> None:
    (found,) = checked(VALID.replace(b"version: 2", b"version 2"))
    assert (found.code, fix_text(found)) == ("bare-word", ":")
    (found,) = check(parse(VALID.replace(b"10.77.0.2", b"10.77.0.2 # db")), environment=MACHINE)
    assert (found.code, found.severity) == ("trailing-comment", "error")
    assert found.fix is not None
    assert b"# db\nring0_addr: 10.77.0.2\n" in found.fix.apply(VALID.replace(b"10.77.0.2", b"10.77.0.2 # db"))


@pytest.mark.parametrize(
    "address", ["10.77.0.300", "10.77.0.2:5405", "10.77.0.2/24", "n\u00f6de2", "node 2", "10.77.0.08"]
)
def test_invalid_address_is_rejected_without_host_facts(address: str) -> None:
    (found,) = checked(VALID.replace(b"10.77.0.2", address.encode()))
    assert (found.code, found.stage) == ("node-address", "start")


def test_line_too_long_message_mentions_nul_bytes() -> None:
    diagnostic = only("line-too-long", b"# a\0b\n" + VALID)
    assert "NUL" in diagnostic.message


def test_node_without_second_ring_is_rejected_only_by_corosync_3() -> None:
    nodes = (LINKS[0], node(2))
    (found,) = checked(conf(nodes=nodes, quorum=TWO_NODE))
    assert (found.code, found.stage) == ("link-count", "start")
    old = parse(conf("transport: udpu\nrrp_mode: passive", nodes=nodes, quorum=TWO_NODE, crypto="secauth: off"))
    (found,) = (
        diagnostic for diagnostic in check(old, release=parse_version("2.4.6")) if diagnostic.code == "link-count"
    )
    assert found.stage == "wrong"
    assert predict_verdict(old, release=parse_version("2.4.6")).start == "runs"


@pytest.mark.parametrize(
    ("lines", "severity"),
    [("ringnumber: 0", "info"), ("ringnumber: 1", "error"), ("linknumber: 1\nringnumber: 1", "info")],
)
def test_ringnumber_is_an_error_only_if_it_makes_an_interface_apply_to_the_wrong_link(
    lines: str, severity: str
) -> None:
    data = conf(f"interface {{\n{lines}\nknet_link_priority: 5\n}}", nodes=LINKS, quorum=TWO_NODE)
    assert [(item.code, item.severity) for item in checked(data)] == [("ringnumber", severity)]


def test_sections_with_ringnumber_are_not_reported_as_duplicates() -> None:
    rings = "".join(f"interface {{\nringnumber: {ring}\nmcastport: {5410 + 10 * ring}\n}}\n" for ring in (0, 1))
    data = conf(rings, nodes=LINKS, quorum=TWO_NODE)
    found = checked(data)
    assert [item.code for item in found] == ["ringnumber", "ringnumber"]
    for item in reversed(found):
        assert item.fix is not None
        data = item.fix.apply(data)
    assert not checked(data)


@pytest.mark.parametrize(("release", "word"), [("3.1.7", "reload"), ("3.0.4", "stop"), ("2.4.6", "stop")])
def test_weak_hash_advice_suggests_reload_only_if_release_supports_it(release: str, word: str) -> None:
    data = conf(crypto="crypto_cipher: aes256\ncrypto_hash: sha1")
    weak = next(item for item in checked(data, release) if item.code == "weak-hash")
    assert word in weak.why


def test_two_node_is_not_suggested_if_one_node_has_a_majority() -> None:
    data = conf(nodes=(node(1, "quorum_votes: 2"), node(2)))
    assert "two-node-missing" not in [item.code for item in checked(data)]


@pytest.mark.parametrize(
    ("expected", "switch", "severity"), [(3, "wait_for_all: 0", "warning"), (1, "", "warning"), (3, "", "error")]
)
def test_two_node_with_wrong_expected_votes_is_an_error_only_if_quorum_is_unreachable(
    expected: int, switch: str, severity: str
) -> None:
    data = conf(nodes=TWO, quorum=f"{TWO_NODE}\nexpected_votes: {expected}\n{switch}")
    found = only("two-node-nodes", data)
    assert found.severity == severity
    assert ("wait_for_all" in found.why) is (severity == "error")


def numbers_in(text: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", text)]


@pytest.mark.parametrize(
    ("count", "expected", "more", "severity", "numbers"),
    [
        (2, 3, "", "info", [2]),  # quorum is unchanged
        (3, 2, "", "info", [2]),
        (3, 2, "wait_for_all: 1", "info", [2]),
        (3, 5, "", "warning", [3, 2, 3]),  # total votes, normal quorum, actual quorum
        (3, 6, "device {\nmodel: net\nvotes: 1\nnet {\nhost: q\n}\n}", "warning", [4, 3, 4]),
        (3, 7, "", "error", [4, 3]),  # quorum exceeds the total votes
        (4, 2, "", "error", [2, 4]),  # two partitions can be quorate
        (2, 3, "wait_for_all: 1", "error", [3, 2]),  # wait_for_all never completes
    ],
)
def test_wrong_expected_votes_reports_severity_and_resulting_quorum(
    count: int, expected: int, more: str, severity: str, numbers: list[int]
) -> None:
    nodes = tuple(node(number) for number in range(1, count + 1))
    data = conf(nodes=nodes, quorum=f"{VOTES}expected_votes: {expected}\n{more}")
    found = only("expected-votes", data)
    assert (found.severity, numbers_in(found.why)) == (severity, numbers)


def test_repeated_logging_daemon_name_is_not_reported_as_set_twice() -> None:
    """The daemon stores the name at the closing brace, and a fix must not remove that line."""
    section = b"logging_daemon {\nname: qdevice\n%s\n}\n"
    data = VALID + b"logging {\n" + section % b"to_syslog: yes" + section % b"to_stderr: no" + b"}\n"
    assert "set-twice" not in [item.code for item in checked(data)]


def test_repeated_option_is_reported_at_the_line_without_effect() -> None:
    """The first line wins in a logger_subsys section. Elsewhere the last line wins."""
    data = VALID + b"logging {\nlogger_subsys {\nsubsys: QUORUM\nto_syslog: yes\nto_syslog: no\n}\n}\n"
    twice = only("set-twice", data)
    lines = data.decode().splitlines()
    assert lines[twice.line - 1] == "to_syslog: no"
    assert numbers_in(twice.why) == [twice.line - 1]


@pytest.mark.parametrize("name", SAMPLES)
def test_root_cause_in_sample_file_is_reported_first_and_fixes_resolve_other_errors(name: str) -> None:
    document = parse(SAMPLES[name]["conf"].encode())
    first = SAMPLES[name]["first"]
    found = sorted(check(document), key=lambda diagnostic: diagnostic.severity.rank)
    assert [diagnostic.code for diagnostic in found if diagnostic.severity == "error"][:1] == ([first] if first else [])
    if first == "older-release":
        listed = conf_nodes(document) or any(member_addresses(document))
        nodes = [] if listed else [NodeSpec(f"db{n}", n, (f"10.0.0.{n}", f"10.1.0.{n}")) for n in (1, 2)]
        names = {node.addresses[0]: f"db{node.position}" for node in conf_nodes(document)}
        repaired = convert(document, nodes=nodes, names=names).document
    else:
        repaired, _ = apply_fixes(document)
    # Any remaining error needs information that only the operator has.
    assert {diagnostic.code for diagnostic in check(repaired) if diagnostic.severity == "error"} <= {first}


def test_file_with_several_kinds_of_corruption_gives_one_diagnostic() -> None:
    text = VALID.decode().replace("cluster_name: db", "cluster_name: db # it").replace("  ", "\u00a0\u00a0")
    data = "".join(f"> {line};\r\n" for line in text.splitlines()).encode("utf-16")
    (found,) = checked(data)
    assert found.code == "utf-16"
    assert found.fix is not None
    assert found.fix.apply(data).startswith(b"totem {\r\n")
    assert apply_fixes(parse(data))[0].data.count(b": ") == VALID.count(b": ")
    assert not check(apply_fixes(parse(data))[0])


def test_errors_in_a_file_quoted_from_email_keep_their_line_numbers() -> None:
    data = b"".join(b"> " + line for line in VALID.replace(b"10.77.0.2", b"10.77.0.300").splitlines(True))
    assert [(diagnostic.code, diagnostic.line) for diagnostic in checked(data)] == [
        ("line-marks", 1),
        ("node-address", 17),
    ]


def test_error_that_affects_only_one_node_is_predicted_and_the_node_is_named() -> None:
    data = swap(VALID, "ring0_addr: 10.77.0.3", "quorum_votes: 1")
    assert checked(data)[0].code == "link-count"
    found = predict_verdict(parse(data))
    assert found.test == 8
    assert "node3" in found.assumed[-1]


@pytest.mark.parametrize("space", ["&nbsp;", "&#160;", "&emsp;", "&amp;nbsp;"])
def test_html_spaces_are_one_diagnostic_whose_fix_decodes_them(space: str) -> None:
    data = VALID.replace(b"\n", f"\n{space}".encode())
    (found,) = checked(data)
    assert found.code == "html"
    assert found.fix.apply(data) == VALID.replace(b"\n", b"\n ")


def test_id_in_a_node_is_corrected_to_nodeid() -> None:
    data = conf("transport: udpu").replace(b"nodeid: 2", b"id: 2")
    assert fix_text(only("unknown-option", data)) == "nodeid"
