"""Typed edits change what they are about and leave every other byte alone."""

from __future__ import annotations

import random
from collections.abc import Callable
from os.path import commonprefix

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from corotui.conf import edit
from corotui.conf.check import check
from corotui.conf.convert import convert
from corotui.conf.document import Document, conf_nodes, config_version, option_value, parse
from corotui.conf.edit import EditResult
from corotui.conf.generate import NodeSpec, RingSpec, generate_conf
from corotui.errors import UsageError
from corotui.rollout.qdevice.plan import Algorithm, with_device, without_device
from tests.support.conf_examples import WELL
from tests.support.conf_strategies import ANY_BYTES

ODD = b"""# db, two rooms\r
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


def test_a_value_is_changed_where_it_stands() -> None:
    done = edit.set_option(parse(ODD), "totem.token", "5000")
    assert done.document.data == ODD.replace(b"token:3000", b"token:5000")
    empty = ODD.replace(b"token:3000", b"token:")
    assert edit.set_option(parse(empty), "totem.token", "5000").document.data == ODD.replace(b":3000", b": 5000")


def test_a_new_option_looks_like_its_neighbours() -> None:
    done = edit.set_option(parse(ODD), "totem.join", "60")
    assert done.document.data == ODD.replace(b"knet\r\n", b"knet\r\n\tjoin: 60\r\n")


def test_a_missing_section_is_made() -> None:
    done = edit.set_option(parse(ODD), "quorum.device.model", "net")
    assert b"\ttwo_node: 1\r\n\tdevice {\r\n\t\tmodel: net\r\n\t}\r\n}" in done.document.data
    done = edit.set_option(parse(ODD), "logging.debug", "off")
    assert done.document.data == ODD + b"\r\n\r\nlogging {\r\n\tdebug: off\r\n}\r\n"


@pytest.mark.parametrize("value", ["a{b", "a\nb", " a", "x" * 600])
def test_a_value_that_breaks_its_line_is_refused(value: str) -> None:
    with pytest.raises(UsageError):
        edit.set_option(parse(ODD), "totem.link_mode", value)


Change = Callable[[Document], EditResult]
EDITS: tuple[Change, ...] = (
    lambda d: edit.set_option(d, "totem.token", "5000"),
    lambda d: edit.set_option(d, "quorum.device.net.host", "qnet"),
    lambda d: edit.set_option(d, "totem.interface.mcastport", "5409"),
)


@given(ANY_BYTES, st.sampled_from(EDITS))
def test_untouched_bytes_stay(data: bytes, change: Change) -> None:
    document = parse(data)
    try:
        done = change(document)
    except UsageError:
        return
    after = done.document.data
    before = len(commonprefix([data, after]))  # noqa: RUF071 - of bytes, not of paths
    behind = len(commonprefix([data[before:][::-1], after[before:][::-1]]))  # noqa: RUF071
    assert b"\n" not in data[before : len(data) - behind], "all but a part of one line stays"


@given(st.sampled_from([WELL, ODD]), st.sampled_from(EDITS))
def test_an_edit_of_a_whole_file_leaves_it_whole(data: bytes, change: Change) -> None:
    try:
        done = change(parse(data))
    except UsageError:
        return
    assert [one for one in check(done.document) if one.stage == "parser"] == []


@given(ANY_BYTES, st.sampled_from(["totem.token", "quorum.provider", "totem.interface.mcastport"]))
def test_what_was_set_is_read_again(data: bytes, key: str) -> None:
    try:
        done = edit.set_option(parse(data), key, "17")
    except UsageError:
        return
    found = done.document.options_by_key.get(key)
    if b"\0" not in data:
        assert found is not None
        assert found.value == "17"


@pytest.mark.parametrize("text", [b"totem {}\n", b"totem { version: 2 }"])
def test_nothing_is_put_into_a_section_on_one_line(text: bytes) -> None:
    with pytest.raises(UsageError, match="one line"):
        edit.set_option(parse(text), "totem.token", "3000")
    with pytest.raises(UsageError, match="one line"):
        edit.set_option(parse(text), "totem.interface.mcastport", "5405")


def _meaning(document: Document) -> dict[str, object]:
    return {key: entry.value for key, entry in document.cmap().entries.items()}


@given(ANY_BYTES)
@example(b"\n\xef\xbb\xbf")
@example(b"\xa0\xa0\n\xa0")
def test_laying_out_changes_no_meaning_and_is_done_once(data: bytes) -> None:
    once = edit.format_document(parse(data)).document
    assert _meaning(once) == _meaning(edit.mend_document(parse(data)).document)
    assert edit.format_document(once).document.data == once.data


def test_layout() -> None:
    done = edit.format_document(parse(ODD)).document.data.decode()
    assert done.startswith("# db, two rooms\ntotem {\n    version: 2\n    token: 3000\n    # keep me\n")
    assert "}\n\nquorum {\n" in done
    assert "\r" not in done
    assert done.endswith("    two_node: 1\n}\n")
    assert edit.format_document(parse(WELL)).document.data.count(b"\n\n") == 2


def test_options_and_sections_are_removed_and_nothing_else() -> None:
    text = (
        b"# a\nquorum {\n  two_node: 1 \n  # b\n  device {\n    model: net\n    net {\n      host: x\n    }\n  }\n}\n"
    )
    without_option = edit.remove_option(parse(text), "quorum.two_node").document.data
    assert without_option == text.replace(b"  two_node: 1 \n", b"")
    without_section = edit.remove_sections(parse(text), "quorum.device").document.data
    assert without_section == b"# a\nquorum {\n  two_node: 1 \n  # b\n}\n"
    assert edit.remove_option(parse(text), "quorum.wait_for_all").document.data == text
    assert edit.remove_sections(parse(text), "nodelist").document.data == text
    with pytest.raises(UsageError, match="not closed"):
        edit.remove_sections(parse(b"quorum {\n  device {\n"), "quorum.device")


def ring(count: int) -> bytes:
    nodes = tuple(NodeSpec(f"node{number}", number, (f"10.0.0.{number}",)) for number in range(1, count + 1))
    return generate_conf(RingSpec("db", nodes))


def without(data: bytes, name: str) -> edit.EditResult:
    document = parse(data)
    return edit.remove_listed_node(document, next(node for node in conf_nodes(document) if node.name == name))


def test_the_third_of_three_leaves_a_pair_with_two_node() -> None:
    result = without(ring(3), "node3")
    assert [node.name for node in conf_nodes(result.document)] == ["node1", "node2"]
    assert option_value(result.document, "quorum.two_node") == "1"
    assert config_version(result.document) == 2
    assert any("two_node is set" in note for note in result.notes)


def test_the_third_of_a_pair_takes_two_node_away_with_its_comment() -> None:
    result = edit.add_listed_node(parse(ring(2)), "node3", 3, ["10.0.0.3"])
    assert result.document.data.replace(b"config_version: 2", b"config_version: 1") == ring(3)
    assert result.notes == ("two_node is removed: it is for two nodes, not 3.",)


def test_each_line_that_sets_two_node_goes() -> None:
    data = ring(2).replace(b"    two_node: 1\n", b"    two_node: 1\n    two_node: 1\n")
    result = edit.add_listed_node(parse(data), "node3", 3, ["10.0.0.3"])
    assert option_value(result.document, "quorum.two_node") is None


def test_a_tie_breaker_or_a_quorum_device_keeps_two_node_away() -> None:
    for line in (b"    auto_tie_breaker: 1\n", b"    device {\n        model: net\n    }\n"):
        data = ring(3).replace(b"_votequorum\n", b"_votequorum\n" + line)
        assert option_value(without(data, "node3").document, "quorum.two_node") is None


def test_written_votes_follow_the_nodes() -> None:
    data = ring(4).replace(b"_votequorum\n", b"_votequorum\n    expected_votes: 4\n")
    result = without(data, "node4")
    assert option_value(result.document, "quorum.expected_votes") == "3"
    assert "expected_votes becomes 3, it was 4." in result.notes
    again = edit.add_listed_node(result.document, "node9", 9, ["10.0.0.9"])
    assert option_value(again.document, "quorum.expected_votes") == "4"


def test_a_name_changes_and_the_number_stays() -> None:
    document = parse(ring(3))
    result = edit.rename_listed_node(document, conf_nodes(document)[2], "alpha")
    assert [(node.name, node.nodeid) for node in conf_nodes(result.document)] == [
        ("node1", 1),
        ("node2", 2),
        ("alpha", 3),
    ]


def test_a_node_that_replaces_another_gets_the_rest_of_its_section() -> None:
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
def test_what_cannot_be_added_is_refused(name: str, nodeid: int, addresses: list[str]) -> None:
    with pytest.raises(UsageError):
        edit.add_listed_node(parse(ring(3)), name, nodeid, addresses)


def test_the_last_node_stays_and_names_are_taken_once() -> None:
    with pytest.raises(UsageError):
        without(ring(1), "node1")
    document = parse(ring(2))
    with pytest.raises(UsageError):
        edit.rename_listed_node(document, conf_nodes(document)[0], "node2")


@given(st.integers(2, 6), st.data(), st.sampled_from(["\n", "\r\n"]), st.sampled_from(["    ", "\t"]))
def test_adding_what_was_removed_gives_the_same_nodes(
    count: int, data: st.DataObject, ending: str, indent: str
) -> None:
    text = ring(count).decode().replace("    ", indent).replace("\n", ending)
    before = parse(text.encode())
    gone = data.draw(st.sampled_from(conf_nodes(before)))
    after = edit.add_listed_node(
        edit.remove_listed_node(before, gone).document, gone.name, gone.nodeid or 0, list(gone.addresses.values())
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
"""(what may change it, the line); "" for what nothing may change but a removal of its section."""


def tuned_file(dice: random.Random, *, device: bool, old: bool) -> tuple[list[Line], str]:
    """A file of three nodes as people write it, in an order and layout and with comments of its own; its line ending.

    `old`: for corosync 2.4.
    """
    unit, ending = dice.choice(["  ", "\t", "    "]), dice.choice(["\n", "\n", "\r\n"])
    lines: list[Line] = []

    def put(depth: int, text: str, change: str = "") -> None:
        if dice.random() < 0.4:
            lines.append((change.partition(" ")[0], f"{unit * depth}# remark {len(lines)}"))
        lines.append((change, unit * depth + text + dice.choice(["", "", " ", "\t"])))

    def put_section(depth: int, head: str, body: list[tuple[str, str]], change: str = "") -> None:
        put(depth, f"{head} {{", change)
        for key, text in dice.sample(body, len(body)):
            put(depth + 1, text, f"{change} {key}".strip())
        put(depth, "}", change)

    def put_top(head: str) -> None:
        put(0, f"{head} {{")
        for text in dice.sample(TUNED.get(head, []), len(TUNED.get(head, []))):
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
        for number in dice.sample([11, 12, 13], 3) if head == "nodelist" else ():
            body = [("name", f"name: n{number}"), ("", f"nodeid: {number}"), ("", "quorum_votes: 1")]
            body += [(f"link{link}", f"ring{link}_addr: 10.{link}.0.{number}") for link in (0, 1)]
            put_section(1, "node", body, f"node{number}")
        put(0, "}")

    heads = [*TUNED, "nodelist"][old:]
    for head in dice.sample(heads, len(heads)):
        put_top(head)
    return lines, ending


def position(data: bytes, name: str) -> int:
    return next(node.position for node in conf_nodes(parse(data)) if node.name == name)


def links(data: bytes, *wanted: int, network: int = 0) -> bytes:
    """With these links only; `network`: what is added to the second number of addresses."""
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
def test_what_was_not_asked_stays_byte_for_byte(name: str) -> None:
    may_change, change = EDITORS[name]
    for seed in range(60):
        lines, ending = tuned_file(random.Random(seed), device=seed % 2 == 0, old=name == "conversion")
        before = "".join(f"{text}{ending}" for _, text in lines).encode()
        after = change(before)
        rest = iter(after.splitlines(keepends=True))
        for changed_by, text in lines:
            if may_change.isdisjoint(changed_by.split()):
                line = f"{text}{ending}".encode()
                assert line in rest, f"seed {seed}: {text!r} is gone, or elsewhere, in\n{after.decode()}"
