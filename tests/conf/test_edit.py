"""Edits change only their target and preserve all other bytes."""

import random
import re
from collections.abc import Callable

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from corotui.changes.quorum_device.plan import with_device, without_device
from corotui.changes.quorum_device.request import Algorithm
from corotui.conf import edit
from corotui.conf.check import check
from corotui.conf.convert import convert
from corotui.conf.document import Document, conf_nodes, config_version, option_value, parse
from corotui.conf.edit import EditResult
from corotui.conf.generate import TWO_NODE_COMMENT, ClusterSpec, NodeSpec, generate_conf
from corotui.errors import UsageError
from corotui.strings import common_prefix
from tests.support.conf_examples import VALID
from tests.support.conf_strategies import ANY_BYTES

IRREGULAR = b"""# db, two rooms\r
totem {\r
\tversion: 2   \r
\ttoken:3000\r
\t# keep me\r
\ttransport: knet\r
}\r
\r
nodelist {\r
\tnode {\r
\t\tname: a\r
\t\tnodeid: 1\r
\t\tring0_addr: 10.0.0.1\r
\t}\r
\t# the other room\r
\tnode {\r
\t\tname: b\r
\t\tnodeid: 2\r
\t\tring0_addr: 10.0.0.2\r
\t}\r
}\r
quorum {\r
\tprovider: corosync_votequorum\r
\ttwo_node: 1\r
}"""


def test_set_option_changes_value_in_place() -> None:
    result = edit.set_option(parse(IRREGULAR), "totem.token", "5000")
    assert result.document.data == IRREGULAR.replace(b"token:3000", b"token:5000")
    empty = IRREGULAR.replace(b"token:3000", b"token:")
    assert edit.set_option(parse(empty), "totem.token", "5000").document.data == IRREGULAR.replace(b":3000", b": 5000")


def test_new_option_uses_surrounding_indentation_and_line_ending() -> None:
    result = edit.set_option(parse(IRREGULAR), "totem.join", "60")
    assert result.document.data == IRREGULAR.replace(b"knet\r\n", b"knet\r\n\tjoin: 60\r\n")


def test_set_option_creates_missing_section() -> None:
    result = edit.set_option(parse(IRREGULAR), "quorum.device.model", "net")
    assert b"\ttwo_node: 1\r\n\tdevice {\r\n\t\tmodel: net\r\n\t}\r\n}" in result.document.data
    result = edit.set_option(parse(IRREGULAR), "logging.debug", "off")
    assert result.document.data == IRREGULAR + b"\r\n\r\nlogging {\r\n\tdebug: off\r\n}\r\n"


@pytest.mark.parametrize("value", ["a{b", "a\nb", " a", "x" * 600])
def test_option_value_that_would_break_the_line_syntax_is_rejected(value: str) -> None:
    with pytest.raises(UsageError):
        edit.set_option(parse(IRREGULAR), "totem.link_mode", value)


Change = Callable[[Document], EditResult]
EDITS: tuple[Change, ...] = (
    lambda d: edit.set_option(d, "totem.token", "5000"),
    lambda d: edit.set_option(d, "quorum.device.net.host", "qnet"),
    lambda d: edit.set_option(d, "totem.interface.mcastport", "5409"),
)


@given(ANY_BYTES, st.sampled_from(EDITS))
def test_edit_preserves_unrelated_bytes(data: bytes, change: Change) -> None:
    document = parse(data)
    try:
        result = change(document)
    except UsageError:
        return
    after = result.document.data
    before = len(common_prefix([data, after]))
    behind = len(common_prefix([data[before:][::-1], after[before:][::-1]]))
    assert b"\n" not in data[before : len(data) - behind], "only part of one line may change"


@given(st.sampled_from([VALID, IRREGULAR]), st.sampled_from(EDITS))
def test_edit_of_valid_file_causes_no_parser_errors(data: bytes, change: Change) -> None:
    try:
        result = change(parse(data))
    except UsageError:
        return
    assert [diagnostic for diagnostic in check(result.document) if diagnostic.stage == "parser"] == []


@given(ANY_BYTES, st.sampled_from(["totem.token", "quorum.provider", "totem.interface.mcastport"]))
def test_option_has_the_new_value_after_it_is_set(data: bytes, key: str) -> None:
    try:
        result = edit.set_option(parse(data), key, "17")
    except UsageError:
        return
    found = result.document.options_by_key.get(key)
    if b"\0" not in data:
        assert found is not None
        assert found.value == "17"


@pytest.mark.parametrize("text", [b"totem {}\n", b"totem { version: 2 }"])
def test_edit_of_one_line_section_is_rejected(text: bytes) -> None:
    with pytest.raises(UsageError, match="one line"):
        edit.set_option(parse(text), "totem.token", "3000")
    with pytest.raises(UsageError, match="one line"):
        edit.set_option(parse(text), "totem.interface.mcastport", "5405")


def _meaning(document: Document) -> dict[str, object]:
    return {key: entry.value for key, entry in document.cmap().entries.items()}


@given(ANY_BYTES)
@example(b"\n\xef\xbb\xbf")
@example(b"\xa0\xa0\n\xa0")
def test_format_preserves_meaning_and_is_idempotent(data: bytes) -> None:
    once = edit.format_document(parse(data)).document
    assert _meaning(once) == _meaning(edit.repair_document(parse(data)).document)
    assert edit.format_document(once).document.data == once.data


def test_format_normalizes_indentation_blank_lines_and_line_endings() -> None:
    result = edit.format_document(parse(IRREGULAR)).document.data.decode()
    assert result.startswith("# db, two rooms\ntotem {\n    version: 2\n    token: 3000\n    # keep me\n")
    assert "}\n\nquorum {\n" in result
    assert "\r" not in result
    assert result.endswith("    two_node: 1\n}\n")
    assert edit.format_document(parse(VALID)).document.data.count(b"\n\n") == 2


def test_remove_deletes_only_the_given_option_or_section() -> None:
    text = (
        b"# a\nquorum {\n  two_node: 1 \n  # b\n  device {\n    model: net\n    net {\n      host: x\n    }\n  }\n}\n"
    )
    without_option = edit.remove_option(parse(text), "quorum.two_node").document.data
    assert without_option == text.replace(b"  two_node: 1 \n", b"")
    without_section = edit.remove_sections(parse(text), "quorum.device").document.data
    assert without_section == b"# a\nquorum {\n  two_node: 1 \n  # b\n}\n"
    assert edit.remove_option(parse(text), "quorum.wait_for_all").document.data == text
    assert edit.remove_sections(parse(text), "nodelist").document.data == text
    with pytest.raises(UsageError, match="closed"):
        edit.remove_sections(parse(b"quorum {\n  device {\n"), "quorum.device")


def ring(count: int) -> bytes:
    nodes = tuple(NodeSpec(f"node{number}", number, (f"10.0.0.{number}",)) for number in range(1, count + 1))
    return generate_conf(ClusterSpec("db", nodes))


def without(data: bytes, name: str) -> edit.EditResult:
    document = parse(data)
    return edit.remove_listed_node(document, next(node for node in conf_nodes(document) if node.name == name))


def test_removing_one_of_three_nodes_enables_two_node() -> None:
    result = without(ring(3), "node3")
    assert [node.name for node in conf_nodes(result.document)] == ["node1", "node2"]
    assert option_value(result.document, "quorum.two_node") == "1"
    assert config_version(result.document) == 2
    assert any("two_node" in note for note in result.notes)


RELEASED_TWO_NODE_COMMENT = "# Either node goes on alone if the other fails; the first start needs both."


@pytest.mark.parametrize("comment", [TWO_NODE_COMMENT, RELEASED_TWO_NODE_COMMENT])
def test_adding_third_node_removes_two_node_and_its_generated_comment(comment: str) -> None:
    data = ring(2).replace(TWO_NODE_COMMENT.encode(), comment.encode())
    assert comment.encode() in data
    result = edit.add_listed_node(parse(data), "node3", 3, ["10.0.0.3"])
    assert result.document.data.replace(b"config_version: 2", b"config_version: 1") == ring(3)
    (note,) = result.notes
    assert "two_node" in note
    assert "removed" in note


def test_adding_third_node_removes_every_two_node_line() -> None:
    data = ring(2).replace(b"    two_node: 1\n", b"    two_node: 1\n    two_node: 1\n")
    result = edit.add_listed_node(parse(data), "node3", 3, ["10.0.0.3"])
    assert option_value(result.document, "quorum.two_node") is None


def test_two_node_is_not_enabled_with_tie_breaker_or_quorum_device() -> None:
    for line in (b"    auto_tie_breaker: 1\n", b"    device {\n        model: net\n    }\n"):
        data = ring(3).replace(b"_votequorum\n", b"_votequorum\n" + line)
        assert option_value(without(data, "node3").document, "quorum.two_node") is None


def test_explicit_expected_votes_is_updated_when_the_number_of_nodes_changes() -> None:
    data = ring(4).replace(b"_votequorum\n", b"_votequorum\n    expected_votes: 4\n")
    result = without(data, "node4")
    assert option_value(result.document, "quorum.expected_votes") == "3"
    (note,) = result.notes
    assert "expected_votes" in note
    assert re.findall(r"\d+", note) == ["4", "3"]
    again = edit.add_listed_node(result.document, "node9", 9, ["10.0.0.9"])
    assert option_value(again.document, "quorum.expected_votes") == "4"


def test_rename_keeps_node_id() -> None:
    document = parse(ring(3))
    result = edit.rename_listed_node(document, conf_nodes(document)[2], "alpha")
    assert [(node.name, node.nodeid) for node in conf_nodes(result.document)] == [
        ("node1", 1),
        ("node2", 2),
        ("alpha", 3),
    ]


def test_replacement_node_inherits_the_other_options_of_the_node_it_replaces() -> None:
    document = parse(ring(2).replace(b"nodeid: 2\n", b"nodeid: 2\n        quorum_votes: 1 # as all\n"))
    result = edit.add_listed_node(document, "node3", 3, ["10.0.0.3"], conf_nodes(document)[1])
    assert [(node.name, node.nodeid) for node in conf_nodes(result.document)] == [("node1", 1), ("node3", 3)]
    assert b"quorum_votes: 1 # as all" in result.document.data
    assert result.notes == ()


@pytest.mark.parametrize(
    ("name", "nodeid", "addresses"),
    [
        ("node1", 9, ["10.0.0.9"]),
        ("node9", 1, ["10.0.0.9"]),
        ("node9", 9, ["10.0.0.1"]),
        ("node9", 9, []),
        ("node9", 9, ["10.0.0.9", "10.1.0.9"]),
        ("no{de", 9, ["10.0.0.9"]),
    ],
)
def test_adding_duplicate_or_invalid_node_is_rejected(name: str, nodeid: int, addresses: list[str]) -> None:
    with pytest.raises(UsageError):
        edit.add_listed_node(parse(ring(3)), name, nodeid, addresses)


def test_removing_last_node_and_renaming_to_existing_name_are_rejected() -> None:
    with pytest.raises(UsageError):
        without(ring(1), "node1")
    document = parse(ring(2))
    with pytest.raises(UsageError):
        edit.rename_listed_node(document, conf_nodes(document)[0], "node2")


@given(st.integers(2, 6), st.data(), st.sampled_from(["\n", "\r\n"]), st.sampled_from(["    ", "\t"]))
def test_removing_and_adding_a_node_restores_the_nodelist(
    count: int, data: st.DataObject, ending: str, indent: str
) -> None:
    text = ring(count).decode().replace("    ", indent).replace("\n", ending)
    before = parse(text.encode())
    removed = data.draw(st.sampled_from(conf_nodes(before)))
    after = edit.add_listed_node(
        edit.remove_listed_node(before, removed).document,
        removed.name,
        removed.nodeid or 0,
        list(removed.addresses.values()),
    ).document
    assert {(node.name, node.nodeid, *node.addresses.values()) for node in conf_nodes(after)} == {
        (node.name, node.nodeid, *node.addresses.values()) for node in conf_nodes(before)
    }
    assert option_value(after, "quorum.two_node") == option_value(before, "quorum.two_node")
    assert config_version(after) == 3


TUNED = {
    "system": ["move_to_root_cgroup: auto"],
    "totem": ["version: 2", "cluster_name: shop", "token: 10000", "consensus: 15000", "join:60", "max_messages: 20"],
    "quorum": ["provider: corosync_votequorum", "wait_for_all: 1", "last_man_standing_window: 20000"],
    "logging": ["to_syslog: yes", "debug: off", "timestamp:  on"],
}
Line = tuple[str, str]
"""The tags of the edits that may change a line, and its text. An untagged line changes only with its section."""


def tuned_file(rng: random.Random, *, device: bool, old: bool) -> tuple[list[Line], str]:
    """Return a three-node file with random order, formatting and comments, and its line ending.

    With `old`, the file is for corosync 2.4.
    """
    unit = rng.choice(["  ", "\t", "    "])
    ending = rng.choice(["\n", "\n", "\r\n"])
    lines: list[Line] = []

    def put(depth: int, text: str, change: str = "") -> None:
        if rng.random() < 0.4:
            lines.append((change.partition(" ")[0], f"{unit * depth}# remark {len(lines)}"))
        lines.append((change, unit * depth + text + rng.choice(["", "", " ", "\t"])))

    def put_section(depth: int, head: str, body: list[tuple[str, str]], change: str = "") -> None:
        put(depth, f"{head} {{", change)
        for key, text in rng.sample(body, len(body)):
            put(depth + 1, text, f"{change} {key}".strip())
        put(depth, "}", change)

    def put_top(head: str) -> None:
        put(0, f"{head} {{")
        for text in rng.sample(TUNED.get(head, []), len(TUNED.get(head, []))):
            put(1, text)
        if head == "totem":
            key = "ringnumber" if old else "linknumber"
            put(1, "transport: udpu" if old else "transport: knet", "transport")
            put_section(1, "interface", [(key, f"{key}: 0"), ("", "mcastport: 5450")])
            put_section(1, "interface", [(key, f"{key}: 1"), ("", "mcastport: 5460")], "interface1")
        if head == "quorum" and device:
            put_section(1, "device", [("", "model: net"), ("", "timeout: 20000"), ("votes", "votes: 2")], "device")
            lines.pop()
            net = [("net", "host: 10.9.9.9"), ("net", "algorithm: lms"), ("", "tie_breaker: highest")]
            put_section(2, "net", net, "device")
            put(1, "}", "device")
        for number in rng.sample([11, 12, 13], 3) if head == "nodelist" else ():
            body = [("name", f"name: n{number}"), ("", f"nodeid: {number}"), ("", "quorum_votes: 1")]
            body += [(f"link{link}", f"ring{link}_addr: 10.{link}.0.{number}") for link in (0, 1)]
            put_section(1, "node", body, f"node{number}")
        put(0, "}")

    heads = [*TUNED, "nodelist"][old:]
    for head in rng.sample(heads, len(heads)):
        put_top(head)
    return lines, ending


def position(data: bytes, name: str) -> int:
    return next(node.position for node in conf_nodes(parse(data)) if node.name == name)


def links(data: bytes, *wanted: int, network: int = 0) -> bytes:
    """Return the file with only these links. `network` is added to the second octet of each address."""
    nodes = [{link: f"10.{link + network}.0.{node.nodeid}" for link in wanted} for node in conf_nodes(parse(data))]
    return edit.set_links(parse(data), nodes).document.data


EDITORS: dict[str, tuple[set[str], Callable[[bytes], bytes]]] = {
    "the same links": (set(), lambda data: links(data, 0, 1)),
    "one more link": (set(), lambda data: links(data, 0, 1, 2)),
    "other networks": ({"link0", "link1"}, lambda data: links(data, 0, 1, network=5)),
    "one link less": ({"link1", "interface1"}, lambda data: links(data, 0)),
    "a node joins": (
        set(),
        lambda data: edit.add_listed_node(parse(data), "n9", 9, ["10.0.0.9", "10.1.0.9"]).document.data,
    ),
    "a node leaves": (
        {"node12"},
        lambda data: edit.remove_listed_node(parse(data), conf_nodes(parse(data))[position(data, "n12")]).document.data,
    ),
    "a node is renamed": (
        {"name"},
        lambda data: edit.rename_listed_node(parse(data), conf_nodes(parse(data))[0], "other").document.data,
    ),
    "a quorum device": ({"net", "votes"}, lambda data: with_device(data, "10.9.9.8", Algorithm.FFSPLIT).data),
    "no quorum device": ({"device"}, lambda data: without_device(data).data),
    "a higher version": (set(), lambda data: edit.set_option(parse(data), "totem.config_version", "7").document.data),
    "conversion": ({"transport", "ringnumber"}, lambda data: convert(parse(data)).document.data),
}


@pytest.mark.parametrize("name", EDITORS)
def test_edits_preserve_unrelated_lines_byte_for_byte(name: str) -> None:
    may_change, change = EDITORS[name]
    for seed in range(60):
        lines, ending = tuned_file(random.Random(seed), device=seed % 2 == 0, old=name == "conversion")
        before = "".join(f"{text}{ending}" for _, text in lines).encode()
        after = change(before)
        rest = iter(after.splitlines(keepends=True))
        for changed_by, text in lines:
            if may_change.isdisjoint(changed_by.split()):
                line = f"{text}{ending}".encode()
                assert line in rest, f"seed {seed}: {text!r} was removed or moved in\n{after.decode()}"
