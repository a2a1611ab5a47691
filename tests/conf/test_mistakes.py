"""A single editing mistake is marked only on its own line, and its fix restores the meaning of the file."""

from typing import NamedTuple

import pytest

from corotui.conf.check import apply_fixes, check
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import parse
from corotui.conf.generate import ClusterSpec, NodeSpec
from corotui.conf.lint.context import Environment
from corotui.conf.offers import check_with_offers
from corotui.conf.version import Version

NODES = tuple(NodeSpec(f"node{n}", n, (f"10.77.0.{n}", f"10.78.0.{n}")) for n in (1, 2, 3))
ENVIRONMENT = Environment(
    addresses={node.name: ("127.0.0.1", f"192.168.5.{node.nodeid}", *node.addresses) for node in NODES}
)
NODE = "    node {{\n        name: node{0}\n        nodeid: {0}\n        ring0_addr: 10.77.0.{0}\n"
NODE += "        ring1_addr: 10.78.0.{0}\n    }}\n"
GOOD = f"""\
totem {{
    version: 2
    cluster_name: db
    config_version: 1
    transport: knet
    token: 5000
    crypto_cipher: aes256
    crypto_hash: sha256
    interface {{
        linknumber: 1
        knet_link_priority: 5
    }}
}}

nodelist {{
{NODE.format(1)}{NODE.format(2)}{NODE.format(3)}}}

quorum {{
    provider: corosync_votequorum
    wait_for_all: 1
}}

logging {{
    to_syslog: yes
    logger_subsys {{
        subsys: QUORUM
        debug: off
    }}
}}
"""


class Mistake(NamedTuple):
    """`edits` has the new text of lines of GOOD, by number. None deletes a line. `line` should be marked."""

    edits: dict[int, str | None]
    line: int
    has_fix: bool = True


def typed(number: int, text: str, *, has_fix: bool = True) -> Mistake:
    """Return the mistake that replaces one line and keeps its indentation."""
    old = GOOD.splitlines()[number - 1]
    return Mistake({number: old.removesuffix(old.lstrip()) + text}, number, has_fix)


MISTAKES = {
    **{f"closing brace {n} deleted": Mistake({n: None}, n) for n in (12, 13, 21, 27, 33, 34, 39, 46)},
    "last brace deleted": Mistake({47: None}, 46),
    "brace deleted, indentation left": typed(27, ""),
    "brace doubled": Mistake({27: "    }\n    }"}, 28),
    "brace inside a node": Mistake({24: "        nodeid: 2\n        }"}, 25),
    "brace inside totem": Mistake({5: "    transport: knet\n}"}, 6),
    **{f"section line {n} deleted": Mistake({n: None}, n) for n in (1, 9, 15, 22, 36, 43)},
    "section line doubled": Mistake({22: "    node {\n    node {"}, 23),
    "opening brace forgotten": typed(22, "node"),
    "colon for opening brace": typed(36, "quorum:"),
    "parenthesis for opening brace": typed(22, "node ("),
    "parenthesis for closing brace": typed(27, ")"),
    "opening for closing brace": typed(27, "{"),
    "brace after a value": Mistake({26: "        ring1_addr: 10.78.0.2 }", 27: None}, 26),
    "option after a brace": Mistake({22: "    node { name: node2", 23: None}, 22),
    "two nodes in one section": Mistake({27: None, 28: None}, 27),
    "semicolon after a brace": typed(27, "};"),
    "nodeid of the previous node": typed(30, "nodeid: 2"),
    "nodeid of the next node": typed(24, "nodeid: 3"),
    "nodeid 0": typed(24, "nodeid: 0"),
    "nodeid deleted": Mistake({24: None}, 22),
    "name deleted": Mistake({23: None}, 22),
    "name of the previous node": typed(29, "name: node2"),
    "name of the next node": typed(17, "name: node2"),
    "address that the node lacks": typed(26, "ring1_addr: 10.78.3.20"),
    "address of the previous node": typed(31, "ring0_addr: 10.77.0.2"),
    "address of the next node": typed(19, "ring0_addr: 10.77.0.2"),
    "address of the other link": typed(20, "ring1_addr: 10.77.0.1"),
    "address out of range": typed(25, "ring0_addr: 10.77.0.222222"),
    "address cut short": typed(19, "ring0_addr: 10.77.0"),
    "address with a prefix": typed(25, "ring0_addr: 10.77.0.2/24"),
    "address with a comma": typed(25, "ring0_addr: 10.77,0.2"),
    "address empty": typed(25, "ring0_addr:"),
    "loopback address": typed(25, "ring0_addr: 127.0.0.1"),
    "IPv6 address among IPv4": typed(31, "ring0_addr: fd00::3"),
    "second address deleted": Mistake({26: None}, 22),
    "first address deleted": Mistake({19: None}, 16),
    "ring0 twice": typed(26, "ring0_addr: 10.78.0.2"),
    "ring1 twice": typed(25, "ring1_addr: 10.77.0.2"),
    "ring2 for ring1": typed(26, "ring2_addr: 10.78.0.2"),
    "ring11 for ring1": typed(20, "ring11_addr: 10.78.0.1"),
    "ring without number": typed(26, "ring_addr: 10.78.0.2"),
    "third link on one node": Mistake({20: "        ring1_addr: 10.78.0.1\nring2_addr: 192.168.5.1"}, 21, False),
    "token in quorum": Mistake({6: None, 38: "    wait_for_all: 1\n    token: 5000"}, 38),
    "wait_for_all in totem": Mistake({6: "    token: 5000\n    wait_for_all: 1", 38: None}, 7),
    "provider outside its section": Mistake({35: "provider: corosync_votequorum", 37: None}, 35),
    "to_syslog in totem": Mistake({6: "    token: 5000\n    to_syslog: yes", 42: None}, 7),
    "priority outside its interface": Mistake({11: None, 12: "    }\n    knet_link_priority: 5"}, 12),
    "nodeid below its node": Mistake({24: None, 27: "    }\n    nodeid: 2"}, 27),
    "node below the nodelist": Mistake({27: "    }\n}", 34: None}, 29),
    "quorum inside the nodelist": Mistake({34: None, 39: "}\n}"}, 35),
    "misspelled option": typed(6, "tokne: 5000"),
    "transposed letters": typed(23, "nmae: node2"),
    "misspelled provider option": typed(37, "provder: corosync_votequorum"),
    "misspelled nodelist": typed(15, "nodelsit {"),
    "misspelled node": typed(22, "nod {"),
    "misspelled quorum": typed(36, "qourum {"),
    "misspelled totem": typed(1, "totme {"),
    "hyphen in a name": typed(3, "cluster-name: db"),
    "space in a name": typed(3, "cluster name: db"),
    "capital letter": typed(6, "Token: 5000"),
    "colon forgotten": typed(25, "ring0_addr 10.77.0.2"),
    "semicolon for colon": typed(6, "token; 5000"),
    "equals sign": typed(6, "token = 5000"),
    "colon doubled": typed(6, "token:: 5000"),
    "two options joined": Mistake({23: "        name: node2 nodeid: 2", 24: None}, 23),
    "comment with slashes": Mistake({14: "// the nodes"}, 14),
    "comment after a value": typed(6, "token: 5000 # ms"),
    "command of vi": Mistake({14: ":wq"}, 14),
    "stray word": Mistake({14: "nodes follow"}, 14, False),
    "no-break space": typed(26, "\xa0ring1_addr: 10.78.0.2"),
    "quoted value": typed(5, 'transport: "knet"'),
    "seconds": typed(6, "token: 5s"),
    "thousands separator": typed(6, "token: 5,000"),
    "letters for zeros": typed(6, "token: 5OOO"),
    "token in seconds without unit": typed(6, "token: 5", has_fix=False),
    "yes for 1": typed(38, "wait_for_all: yes"),
    "true for yes": typed(42, "to_syslog: true"),
    "misspelled transport": typed(5, "transport: kent"),
    "misspelled provider": typed(37, "provider: corosync_votequorom"),
    "short provider": typed(37, "provider: votequorum"),
    "hyphen in a cipher": typed(7, "crypto_cipher: aes-256"),
    "hash none": typed(8, "crypto_hash: none"),
    "version 3": typed(2, "version: 3"),
    "version deleted": Mistake({2: None}, 1),
    "provider deleted": Mistake({37: None}, 36),
    "line doubled": Mistake({6: "    token: 5000\n    token: 5000"}, 6),
}


def edited(edits: dict[int, str | None]) -> bytes:
    lines = [edits.get(number, line) for number, line in enumerate(GOOD.splitlines(), 1)]
    return "".join(f"{line}\n" for line in lines if line is not None).encode()


def marks(data: bytes) -> list[Diagnostic]:
    return check_with_offers(parse(data), ClusterSpec("db", NODES, Version(3, 1, 7)), ENVIRONMENT, parse(GOOD.encode()))


def meaning(data: bytes) -> dict[str, str | int]:
    return {key: entry.value for key, entry in parse(data).cmap().entries.items()}


def test_file_without_a_mistake_has_no_marks() -> None:
    assert marks(GOOD.encode()) == []


@pytest.mark.parametrize("name", MISTAKES)
def test_mistake_is_marked_on_its_line_and_the_fix_restores_the_file(name: str) -> None:
    mistake = MISTAKES[name]
    data = edited(mistake.edits)
    found = marks(data)
    assert {item.line for item in found} == {mistake.line}, [(item.line, item.code) for item in found]
    fixes = [item.fix for item in found if item.fix]
    assert bool(fixes) is mistake.has_fix
    for fix in fixes:
        assert meaning(fix.apply(data)) == meaning(GOOD.encode())
        assert marks(fix.apply(data)) == []


@pytest.mark.parametrize("number", [12, 13, 21, 27, 33, 34, 39, 46, 47])
def test_fix_restores_a_deleted_brace_with_its_indentation_and_line_ending(number: int) -> None:
    data = edited({number: None}).replace(b"\n", b"\r\n")
    assert apply_fixes(parse(data))[0].text == GOOD.replace("\n", "\r\n")


def test_unknown_options_and_stray_text_do_not_mislead_the_search_for_a_brace() -> None:
    tags = {45: "        debug: off\n        tags: enter"}
    data = edited({**tags, 46: None})
    assert marks(data)[0].fix.apply(data) == edited(tags)
    stray = {1: "one\ntwo\nthree\ntotem {"}
    data = edited({**stray, 9: None})
    assert marks(data)[0].fix.apply(data) == edited(stray)


def test_two_missing_braces_are_both_marked() -> None:
    assert [(item.code, item.line) for item in marks(edited({21: None, 39: None}))] == [
        ("brace-missing", 21),
        ("brace-missing", 38),
    ]


@pytest.mark.parametrize("first", ["        \xa0ring1_addr: 10.78.0.1", "        ring1_addr: 10.78.0.1\n    }"])
def test_second_mistake_keeps_its_line_and_its_fix(first: str) -> None:
    data = edited({20: first, 30: "        nodeid: 2"})
    _, duplicate = marks(data)
    assert (duplicate.code, duplicate.line) == ("nodeid-twice", 30 + first.count("\n"))
    assert duplicate.fix.apply(data) == edited({20: first})


def test_wrong_address_lists_the_addresses_and_has_no_fix_if_two_of_them_fit() -> None:
    environment = Environment(addresses={"node2": ("127.0.0.1", "10.77.0.2", "10.78.0.2", "10.78.0.100")})
    (found,) = check(parse(edited({26: "ring1_addr: 10.78.3.20"})), environment=environment)
    assert (found.code, found.fix) == ("address-elsewhere", None)
    assert "10.78.0.100" in found.why
    assert "127.0.0.1" not in found.why


def test_option_is_not_moved_onto_another_value() -> None:
    (found,) = marks(edited({38: "    token: 9000"}))
    assert (found.code, found.fix) == ("unknown-option", None)


@pytest.mark.parametrize("name", ["nodeid of the previous node", "address that the node lacks", "token in quorum"])
def test_fix_that_needs_a_decision_is_not_applied_automatically(name: str) -> None:
    assert apply_fixes(parse(edited(MISTAKES[name].edits)), environment=ENVIRONMENT)[1] == []


@pytest.mark.parametrize("line", ["token 5000", "token = 5000"])
def test_option_without_colon_is_reported_for_a_release_that_skips_the_line(line: str) -> None:
    data = edited({5: "transport: udpu\nrrp_mode: passive", 6: line})
    (found,) = (item for item in check(parse(data), release=Version(2, 4, 6)) if item.code == "bare-word")
    assert (found.severity, found.line) == ("warning", 7)
    assert b"token: 5000" in found.fix.apply(data)
