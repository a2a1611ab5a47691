from __future__ import annotations

import textwrap
import tomllib
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.conf import edit
from corotui.conf.check import CODES, apply_fixes, check
from corotui.conf.convert import convert
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import conf_nodes, member_addresses, parse
from corotui.conf.generate import NodeSpec
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import parse_version
from tests.support.conf_examples import EXAMPLES, LINKS, MACHINE, TWO, TWO_NODE, VOTES, WELL, conf, node, swap
from tests.support.conf_strategies import ANY_BYTES

SAMPLES = tomllib.loads(Path("tests/fixtures/conf/samples.toml").read_text("utf-8"))


def checked(data: bytes, release: str = "3.1.7") -> tuple[Diagnostic, ...]:
    return check(parse(data), release=parse_version(release))


def only(code: str, data: bytes) -> Diagnostic:
    """The one diagnostic of a file that has this code."""
    (found,) = (one for one in checked(data) if one.code == code)
    return found


def test_every_code_has_an_example() -> None:
    assert sorted(EXAMPLES) == sorted(CODES)


@pytest.mark.parametrize("code", EXAMPLES)
def test_a_code_is_given_for_its_mistake_alone_and_its_fix_mends_it(code: str) -> None:
    example = EXAMPLES[code]

    def found(data: bytes) -> list[Diagnostic]:
        return [*check(parse(data), release=parse_version(example.corosync), environment=example.environment)]

    assert code not in [one.code for one in found(example.good)]
    given = [one for one in found(example.bad) if one.code == code]
    assert given
    for one in given:
        assert one.message.isprintable()
        assert "!" not in one.message + one.why
        if one.fix is not None:
            after = found(one.fix.apply(example.bad))
            assert one.message not in [left.message for left in after if left.code == code]


def test_a_well_made_file_has_no_diagnostic() -> None:
    assert checked(WELL) == ()


@pytest.mark.parametrize("release", ["1.4.10", "2.4.6", "3.1.7"])
def test_no_fix_deletes_a_node(release: str) -> None:
    members = b"".join(b"member {\nmemberaddr: 10.77.0.%d\n}\n" % n for n in (1, 2, 4))
    listed = b"totem {\nversion: 2\ntransport: udpu\ninterface {\nbindnetaddr: 10.78.0.0\n" + members + b"}\n}\n"
    nodelist = WELL[WELL.index(b"nodelist") :]
    for data in (listed, listed + nodelist, WELL.replace(b"}\nnode {\n", b"", 1)):
        for one in checked(data, release):
            if one.fix is not None:
                assert one.fix.apply(data).count(b"addr: 10.77.0.") == data.count(b"addr: 10.77.0."), one


@given(ANY_BYTES, st.sampled_from(["1.4.10", "2.4.6", "3.0.0", "3.1.7", "3.1.10", "main"]))
def test_places_and_fixes_stand_inside_the_file(data: bytes, release: str) -> None:
    document = parse(data)
    for one in check(document, release=parse_version(release)):
        assert one.code in CODES
        assert 1 <= one.line <= max(len(document.lines), 1)
        assert 1 <= one.column <= len(document.line_text(one.line)) + 1
        assert one.column - 1 + one.length <= len(document.line_text(one.line))
        if one.fix is not None:
            at = 0
            for change in one.fix.edits:
                assert at <= change.start <= change.end <= len(data)
                at = change.end
            parse(one.fix.apply(data))


def test_all_errors_are_found_at_once() -> None:
    data = b"totem {\ntoken: x\njoin: y\nbogus\n}\n}\nquorum {\ntwo_node: yes\n"
    found = [(one.line, one.code) for one in checked(data) if one.stage == "parser"]
    expected = [(2, "number"), (3, "number"), (4, "bare-word"), (6, "brace-extra"), (8, "brace-missing"), (8, "number")]
    assert sorted(found) == expected


def test_columns_count_what_an_editor_shows() -> None:
    found = [one for one in checked("totem {\n  ip_version: äöx\n}\n".encode()) if one.code == "choice"]
    assert (found[0].line, found[0].column, found[0].length) == (2, 15, 3)


def test_one_mistake_is_said_once() -> None:
    data = conf("token:\nconsensus: 99999999999\ndebug:", nodes=(node(1).replace("10.77.0.1", "10.77.0.1/24"), node(2)))
    data = data.replace(
        b"provider: corosync_votequorum", b"provider: corosync_votequorum\ntwo_node: 1\nexpected_votes yes"
    )
    found = {one.line: one for one in checked(data) if one.severity == "error"}
    lines = data.decode().splitlines()
    reported = {lines[number - 1]: (one.code, one.fix.title if one.fix else "") for number, one in found.items()}
    assert reported == {
        "token:": ("number", ""),
        "consensus: 99999999999": ("number", ""),
        "ring0_addr: 10.77.0.1/24": ("node-address", "write 10.77.0.1"),
        "expected_votes yes": ("bare-word", "write a colon"),
    }
    assert not {"empty-value", "out-of-range", "bindnet-address", "address-is-name"} & {
        one.code for one in found.values()
    }
    for one in found.values():
        if one.fix is not None:
            assert one.line not in {left.line for left in checked(one.fix.apply(data)) if left.code == one.code}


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
def test_a_number_with_a_unit_becomes_one_in_the_unit_of_its_option(line: str, fixed: str) -> None:
    data = conf(line)
    wrong = only("number", data)
    assert (wrong.fix.edits[0].text if wrong.fix else "") == fixed


@pytest.mark.parametrize("brace", range(1, 6))
def test_a_brace_that_is_missing_is_set_where_it_was(brace: int) -> None:
    """At the end of the file it would put the sections that follow into another one, where they have no effect."""
    parts = WELL.decode().split("}\n")
    data = ("}\n".join(parts[:brace]) + "}\n".join(["", *parts[brace:]]).removeprefix("}\n")).encode()
    missing = only("brace-missing", data)
    assert missing.fix is not None
    assert missing.fix.apply(data) == WELL


def test_an_option_in_another_section_is_sent_to_its_own() -> None:
    found = checked(WELL + b"logging {\n    token: 5000\n}\n")
    assert [one.message for one in found if one.code == "unknown-option"] == [
        "There is no option token in logging; it belongs into totem."
    ]


def numbered(text: str) -> str:
    """As `cat -n` prints it."""
    return "".join(f"{number:6}\t{line}\n" for number, line in enumerate(text.splitlines(), 1))


DAMAGES: dict[str, Callable[[str], bytes]] = {
    "Windows": lambda text: text.encode("utf-16"),
    "Notepad": lambda text: b"\xef\xbb\xbf" + text.replace("\n", "\r\n").encode(),
    "an old Mac": lambda text: text.replace("\n", "\r").encode(),
    "a mail": lambda text: "".join(f"> {line}\n" for line in text.splitlines()).encode(),
    "an answer to an answer": lambda text: "".join(f">> {line}\n" for line in text.splitlines()).encode(),
    "a listing": lambda text: numbered(text).encode(),
    "a web page": lambda text: " ".join(text.split()).encode(),
    "a web page in columns": lambda text: "\n".join(textwrap.wrap(text, 72)).encode(),
    "a word processor": lambda text: text.replace("  ", "\u00a0\u00a0").encode(),
    "a C programmer": lambda text: text.replace(" {", "\n{").encode(),
    "an ini file": lambda text: text.replace(": ", " = ").encode(),
}


@pytest.mark.parametrize("by", DAMAGES)
def test_a_file_that_changed_on_its_way_has_one_cause_and_its_fix_gives_the_file(by: str) -> None:
    well = edit.format_document(parse(WELL)).document.data
    (cause,) = checked(DAMAGES[by](well.decode()))
    assert cause.stage == "parser"
    assert cause.fix is not None
    mended = parse(cause.fix.apply(DAMAGES[by](well.decode())))
    assert check(mended) == ()
    assert edit.format_document(mended).document.data == well


@pytest.mark.parametrize(
    "line",
    [
        "[root@node1 ~]# cat /etc/corosync/corosync.conf",
        "$ sudo cat /etc/corosync/corosync.conf",
        "cat <<EOF > /etc/corosync/corosync.conf",
    ],
)
def test_what_was_copied_too_is_one_finding(line: str) -> None:
    (found,) = checked(f"{line}\n".encode() + WELL)
    assert (found.code, found.severity) == ("shell-line", "error")
    assert found.fix is not None
    assert found.fix.apply(f"{line}\n".encode() + WELL) == WELL


@pytest.mark.parametrize("value", ["$NODE2_IP", "${node2}", "{{ node2.ip }}", "<IP of node 2>", "@NODE_TWO@"])
def test_a_variable_that_nobody_filled_in_is_an_error_and_the_only_one(value: str) -> None:
    (found,) = checked(WELL.replace(b"10.77.0.2", value.encode()))
    assert (found.code, found.severity) == ("template-variable", "error")


def test_a_line_that_cannot_be_read_makes_nothing_missing() -> None:
    (found,) = checked(WELL.replace(b"version: 2", b"version 2"))
    assert (found.code, found.fix.title if found.fix else "") == ("bare-word", "write a colon")
    (found,) = check(parse(WELL.replace(b"10.77.0.2", b"10.77.0.2 # db")), environment=MACHINE)
    assert (found.code, found.severity) == ("trailing-comment", "error")
    assert found.fix is not None
    assert b"# db\nring0_addr: 10.77.0.2\n" in found.fix.apply(WELL.replace(b"10.77.0.2", b"10.77.0.2 # db"))


@pytest.mark.parametrize(
    "address", ["10.77.0.300", "10.77.0.2:5405", "10.77.0.2/24", "n\u00f6de2", "node 2", "10.77.0.08"]
)
def test_what_can_be_neither_address_nor_name_is_refused_without_facts(address: str) -> None:
    (found,) = checked(WELL.replace(b"10.77.0.2", address.encode()))
    assert (found.code, found.stage) == ("node-address", "start")


def test_a_short_line_with_a_nul_byte_is_not_called_long() -> None:
    one = only("line-too-long", b"# a\0b\n" + WELL)
    assert "NUL byte" in one.message


def test_a_node_without_the_second_ring_is_refused_by_3_x_only() -> None:
    nodes = (LINKS[0], node(2))
    (found,) = checked(conf(nodes=nodes, quorum=TWO_NODE))
    assert (found.code, found.stage) == ("link-count", "start")
    old = parse(conf("transport: udpu\nrrp_mode: passive", nodes=nodes, quorum=TWO_NODE, crypto="secauth: off"))
    (found,) = (one for one in check(old, release=parse_version("2.4.6")) if one.code == "link-count")
    assert found.stage == "wrong"
    assert predict_verdict(old, release=parse_version("2.4.6")).start == "runs"


@pytest.mark.parametrize(
    ("lines", "severity"),
    [("ringnumber: 0", "info"), ("ringnumber: 1", "error"), ("linknumber: 1\nringnumber: 1", "info")],
)
def test_a_ringnumber_is_an_error_where_its_section_applies_to_another_link(lines: str, severity: str) -> None:
    data = conf(f"interface {{\n{lines}\nknet_link_priority: 5\n}}", nodes=LINKS, quorum=TWO_NODE)
    assert [(item.code, item.severity) for item in checked(data)] == [("ringnumber", severity)]


def test_sections_with_ringnumber_are_not_called_the_same_link() -> None:
    rings = "".join(f"interface {{\nringnumber: {ring}\nmcastport: {5410 + 10 * ring}\n}}\n" for ring in (0, 1))
    data = conf(rings, nodes=LINKS, quorum=TWO_NODE)
    found = checked(data)
    assert [item.code for item in found] == ["ringnumber", "ringnumber"]
    for item in reversed(found):
        assert item.fix is not None
        data = item.fix.apply(data)
    assert not checked(data)


@pytest.mark.parametrize(("release", "word"), [("3.1.7", "reload"), ("3.0.4", "stop"), ("2.4.6", "stop")])
def test_a_weak_hash_is_reloaded_only_where_corosync_can(release: str, word: str) -> None:
    data = conf(crypto="crypto_cipher: aes256\ncrypto_hash: sha1")
    weak = next(item for item in checked(data, release) if item.code == "weak-hash")
    assert word in weak.why


def test_two_nodes_of_which_one_goes_on_alone_need_no_two_node() -> None:
    data = conf(nodes=(node(1, "quorum_votes: 2"), node(2)))
    assert "two-node-missing" not in [item.code for item in checked(data)]


@pytest.mark.parametrize(
    ("expected", "switch", "why"),
    [
        (3, "wait_for_all: 0", "Either node goes on alone, whatever the votes say."),
        (1, "", "Either node goes on alone, whatever the votes say."),
        (3, "", "wait_for_all waits for 3 votes, and there are 2: quorum is never reached."),
    ],
)
def test_two_node_with_other_expected_votes(expected: int, switch: str, why: str) -> None:
    data = conf(nodes=TWO, quorum=f"{TWO_NODE}\nexpected_votes: {expected}\n{switch}")
    found = only("two-node-nodes", data)
    assert found.why == f"{why} Take expected_votes out, and give each node one vote."


@pytest.mark.parametrize(
    ("count", "expected", "more", "why"),
    [
        (2, 3, "", "Quorum is 2 with and without the line, until a node is added or removed."),
        (3, 2, "", "Quorum is 2 with and without the line, until a node is added or removed."),
        (3, 5, "", "Together the nodes have 3, so quorum would be 2, not 3."),
        (3, 7, "", "Quorum is 4, and the nodes together have 3: it is never reached."),
        (4, 2, "", "Until they have met, quorum is 2 of 4: two halves may both have it."),
        (
            2,
            3,
            "wait_for_all: 1",
            "wait_for_all waits for 3 votes, and there are 2: quorum is never reached.",
        ),
        (3, 2, "wait_for_all: 1", "Quorum is 2 with and without the line, until a node is added or removed."),
        (
            3,
            6,
            "device {\nmodel: net\nvotes: 1\nnet {\nhost: q\n}\n}",
            "Together the nodes and the quorum device have 4, so quorum would be 3, not 4.",
        ),
    ],
)
def test_what_other_expected_votes_mean(count: int, expected: int, more: str, why: str) -> None:
    nodes = tuple(node(number) for number in range(1, count + 1))
    data = conf(nodes=nodes, quorum=f"{VOTES}expected_votes: {expected}\n{more}")
    found = only("expected-votes", data)
    assert found.why == f"{why} Without the line corosync counts the nodes."


def test_sections_of_the_same_daemon_are_not_called_an_option_that_is_set_twice() -> None:
    """The daemon stores their name at the closing brace. A fix took that line out."""
    one = b"logging_daemon {\nname: qdevice\n%s\n}\n"
    data = WELL + b"logging {\n" + one % b"to_syslog: yes" + one % b"to_stderr: no" + b"}\n"
    assert "set-twice" not in [item.code for item in checked(data)]


def test_of_an_option_that_is_set_twice_the_line_without_effect_is_named() -> None:
    """In a section of a subsystem the first line holds, elsewhere the last one."""
    data = WELL + b"logging {\nlogger_subsys {\nsubsys: QUORUM\nto_syslog: yes\nto_syslog: no\n}\n}\n"
    twice = only("set-twice", data)
    lines = data.decode().splitlines()
    assert lines[twice.line - 1] == "to_syslog: no"
    assert twice.why == f"Line {twice.line - 1} sets it, too, and that value holds."


@pytest.mark.parametrize("name", SAMPLES)
def test_the_cause_comes_first_and_what_can_be_mended_is(name: str) -> None:
    document, first = parse(SAMPLES[name]["conf"].encode()), SAMPLES[name]["first"]
    found = sorted(check(document), key=lambda one: one.severity.rank)
    assert [one.code for one in found if one.severity == "error"][:1] == ([first] if first else [])
    if first == "older-release":
        listed = conf_nodes(document) or any(member_addresses(document))
        nodes = [] if listed else [NodeSpec(f"db{n}", n, (f"10.0.0.{n}", f"10.1.0.{n}")) for n in (1, 2)]
        names = {node.addresses[0]: f"db{node.position}" for node in conf_nodes(document)}
        mended = convert(document, nodes=nodes, names=names).document
    else:
        mended, _ = apply_fixes(document)
    # What is left only the operator knows.
    assert {one.code for one in check(mended) if one.severity == "error"} <= {first}


def test_several_things_that_happened_on_the_way_are_one_finding() -> None:
    text = WELL.decode().replace("cluster_name: db", "cluster_name: db # it").replace("  ", "\u00a0\u00a0")
    data = "".join(f"> {line};\r\n" for line in text.splitlines()).encode("utf-16")
    (found,) = checked(data)
    assert found.message.startswith("The file is saved as UTF-16. Something")
    assert apply_fixes(parse(data))[0].data.count(b": ") == WELL.count(b": ")
    assert not check(apply_fixes(parse(data))[0])


def test_what_else_is_wrong_stands_behind_the_cause_at_its_line() -> None:
    data = b"".join(b"> " + line for line in WELL.replace(b"10.77.0.2", b"10.77.0.300").splitlines(True))
    assert [(one.code, one.line) for one in checked(data)] == [("line-marks", 1), ("node-address", 17)]


def test_the_file_is_seen_from_each_node() -> None:
    data = swap(WELL, "ring0_addr: 10.77.0.3", "quorum_votes: 1")
    assert checked(data)[0].code == "link-count"
    found = predict_verdict(parse(data))
    assert (found.test, found.assumed[-1]) == (8, "this host is node3")
