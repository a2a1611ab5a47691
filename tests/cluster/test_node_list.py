"""The node list parser, including the tables in guide/node-lists.md."""

from functools import partial
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.destination import format_destination
from corotui.cluster.model import Node, Ssh
from corotui.cluster.node_list import NodeList, parse_node_list, without_link_addresses
from corotui.errors import UsageError
from tests.support.assertions import assert_never_raises

PAGE = (Path(__file__).parents[2] / "corotui/guide/node-lists.md").read_text(encoding="utf-8")


def table(heading: str) -> list[list[str]]:
    section = PAGE.partition(f"## {heading}\n")[2].partition("\n## ")[0]
    rows = [line.strip("|").split("|") for line in section.splitlines() if line.startswith("|")][2:]
    assert rows
    return [[cell.strip().strip("`").replace("⏎", "\n") for cell in row] for row in rows]


def shown(listed: NodeList) -> str:
    return " ".join(f"{entry.node.name}={format_destination(entry.node)}" for entry in listed.entries)


@pytest.mark.parametrize(("form", "text", "expected"), table("Accepted forms"))
def test_documented_form_gives_documented_nodes(form: str, text: str, expected: str) -> None:
    windows = "\ufeff" + text.replace("\n", "\r\n\r\n") + "\r\n"
    for variant in (text, windows, text.replace(" ", "\t"), text.replace(" ", "\xa0"), f"# nodes\n{text}"):
        assert shown(parse_node_list([variant])) == expected
    if "\n" not in text:
        assert shown(parse_node_list(text.split(), prefer_separate=True)) == expected


@pytest.mark.parametrize(("text", "reason", "instead"), table("Refused forms"))
def test_documented_refusal_has_advice_and_working_alternative(text: str, reason: str, instead: str) -> None:
    for arguments in ([text], text.split()):
        with pytest.raises(UsageError) as refused:
            parse_node_list(arguments, prefer_separate=True)
        assert refused.value.next_step
    assert parse_node_list([instead]).entries


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("10.0.0.1 b", "10.0.0.1=10.0.0.1 b=b"),
        ("a 10.0.0.2 c", "a=a 10.0.0.2=10.0.0.2 c=c"),
        ("10.0.0.1 b c", "10.0.0.1=10.0.0.1 b=b c=c"),
        ("a b=h2", "a=a b=h2"),
        ("addr=h1 host=h2", "addr=h1 host=h2"),
        ("db1-3 10-0-0-1.example.org", "db1-3=db1-3 10-0-0-1.example.org=10-0-0-1.example.org"),
        ("[10.0.0.1]:22 [h]:23 [fd00::1]", "10.0.0.1=10.0.0.1:22 h=h:23 fd00--1=fd00::1"),
        ("a=fe80::1%eth0 b=CORP\\me@h", "a=fe80::1%eth0 b=CORP\\me@h"),
        ("a=h:22 b=h:23", "a=h:22 b=h:23"),
    ],
)
def test_released_arguments_of_new_keep_their_meaning(words: str, expected: str) -> None:
    assert shown(parse_node_list(words.split(), prefer_separate=True)) == expected


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("10.0.0.1 a", "a=10.0.0.1"),
        ("10.0.0.1 a, 10.0.0.2 b", "a=10.0.0.1 b=10.0.0.2"),
        ("10.0.0.1,b", "10.0.0.1=10.0.0.1 b=b"),
        ("a;b;", "a=a b=b"),
        ("- a\n- b", "a=a b=b"),
        ('"a", "b"', "a=a b=b"),
        ("a addr=10.0.0.1 \\\n b addr=10.0.0.2", "a=10.0.0.1 b=10.0.0.2"),
        ("r[1-2]n[1, 3]", "r1n1=r1n1 r1n3=r1n3 r2n1=r2n1 r2n3=r2n3"),
        ("n[01:05:2]", "n01=n01 n03=n03 n05=n05"),
        ("n[9-10]:23", "n9=n9:23 n10=n10:23"),
        ("n{a,b}=u@10.0.0.255-10.0.1.0:23", "na=u@10.0.0.255:23 nb=u@10.0.1.0:23"),
        ("n[1-2]=fd00::[1-2]", "n1=fd00::1 n2=fd00::2"),
        ("a=ssh://me%40corp@[fd00::1]:23/", "a=me@corp@[fd00::1]:23"),
        ("::1 localhost ip6-loopback\nfe00::0 ip6-localnet\nff02::1 ip6-allnodes\nfd00::1 a#x", "a=fd00::1"),
        ("127.0.0.1 me\n127.0.1.1 a\n10.0.0.1 a\nfd00::1 a\n#10.0.0.2 b", "a=10.0.0.1"),
        ("127.0.1.1 me\n127.0.0.11 a", "a=127.0.0.11"),
        ("; hosts\n[db]\nn[1:2]:23 role='a b' # x\n[top:children]\ndb", "n1=n1:23 n2=n2:23"),
        ("[db]\na ansible_user=own\nb\n[db:vars]\nansible_user = db\n[all:vars]\nansible_user=all", "a=own@a b=db@b"),
    ],
)
def test_pasted_text_is_read(text: str, expected: str) -> None:
    assert shown(parse_node_list([text])) == expected


@pytest.mark.parametrize(
    "text",
    [
        *("", "# nothing", "[db]", "127.0.0.1 localhost", "a a", "a ; b", "a and b", "ssh root@a", "http://a"),
        *("n[1-999999999]", "n[1-99][1-99][1-99]", "10.0.0.1-11.0.0.1", "a[1-300] b[1-300]", "n[1-03]", "n[a-Z]"),
        *("n[1-3", "n1..3", "n[1–3]", "10.0.0.13-11", "10.0.0.1-300", "10.0.1-2.1", "10.0.0.[01-02]", "[a]b"),
        *("10.0.0.1 a b", "10.0.0.[1-2] n[1-2]", "name,ip\na,10.0.0.1", "10.0.0.300 a", "a addr=10.0.0.1,10.1.0.1"),
        *("ansible_user=x", "a ansible_host='{{ ip }}'", "a ansible_port=x", "a ansible_connection=winrm"),
        *("[db]\na\n[web:vars]\nansible_user=x", "ring0_addr: 10.0.0.1", "pcs cluster setup db a b"),
        *("1 a\n2 b", "1. a", "a 2222", "10.0.0.1,2,3", "a=10.0.0.1,10.1.0.1", "a role=primary"),
        pytest.param("a" * 70_000, id="long"),
    ],
)
def test_unclear_or_invalid_text_is_refused(text: str) -> None:
    with pytest.raises(UsageError):
        parse_node_list([text])


@pytest.mark.parametrize(
    "text", ["127.0.0.1 localhost\n10.0.0.1 a", "10.0.0.1 a alias\n10.0.0.2 b", "10.0.0.1 a\nfd00::1 a", "[db]\na b=h"]
)
def test_skipped_input_is_reported(text: str) -> None:
    assert parse_node_list([text]).notes


def test_inventory_variables_become_ssh_settings() -> None:
    line = "a.example ansible_become=True ansible_ssh_private_key_file=k ansible_ssh_common_args='-o ProxyJump=u@j'"
    listed = parse_node_list([line])
    assert listed.only().node == Node("a", "a.example", Ssh(sudo=True, jump="u@j", key="k"))
    assert not listed.notes


@pytest.mark.parametrize(
    "arguments",
    [
        ["a ansible_password='top s3cret'"],
        ["a", "ansible_become_pass=top s3cret"],
        ["a", "ansible_password='top", "s3cret'"],
        ["[db]\na ansible_password=top s3cret"],
        ["a ansible_password=top s3cret"],
        ["root:s3cret@a"],
        ["ssh://root:top,s3cret[@a"],
    ],
)
def test_password_is_neither_kept_nor_quoted(arguments: list[str]) -> None:
    try:
        result = repr(parse_node_list(arguments))
    except UsageError as error:
        result = str(error)
    assert "s3cret" not in result


def test_link_addresses_are_kept_or_refused() -> None:
    entries = parse_node_list(["a addr=10.0.0.1 addr=10.1.0.1"]).entries
    assert entries[0].addresses == ("10.0.0.1", "10.1.0.1")
    with pytest.raises(UsageError):
        without_link_addresses(entries)


PIECES = [*"[]{}:,;-=@#'\" \n./%a1", "..", "10.0.0.1", "::1", "[db]", "[db:vars]", "addr=", "ansible_host=", "ssh://"]


@given(st.lists(st.lists(st.sampled_from(PIECES), max_size=8).map("".join), max_size=4), st.booleans())
def test_parser_raises_only_usage_error(arguments: list[str], prefer_separate: bool) -> None:
    assert_never_raises(partial(parse_node_list, prefer_separate=prefer_separate), arguments, allowed=UsageError)


@pytest.mark.parametrize(
    "text", ["db1 primary\ndb2 standby", "db1,berlin\ndb2,paris", "db1\tMaster\ndb2", "db1 primary db2 standby"]
)
def test_node_list_with_a_second_column_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="describes the node before it"):
        parse_node_list([text])


@pytest.mark.parametrize("text", ["db1 db2\ndb3 db4", "primary standby", "primary\nstandby", "db1 db2 standby"])
def test_node_list_without_a_second_column_is_accepted(text: str) -> None:
    assert [entry.node.name for entry in parse_node_list([text]).entries] == text.split()
