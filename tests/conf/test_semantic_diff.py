"""Semantic differences between two files, and how each change is applied."""

import pytest

from corotui.conf.document import parse
from corotui.conf.semantic_diff import ChangeKind, diff_documents, diff_running
from corotui.conf.summary import summarize
from corotui.conf.version import parse_version
from corotui.engine.predict.inputs import unapplied_settings
from tests.support.conf_examples import NODES, TWO_NODE, VALID, conf, node

LINKS = tuple(node(n, ring1=True) for n in (1, 2, 3))


def test_comments_formatting_order_and_explicit_defaults_are_not_changes() -> None:
    other = b"# new\n" + conf("token: 3000\nlink_mode: passive").replace(b"\n", b"\n  ")
    found = diff_documents(parse(VALID), parse(other))
    assert (found.changes, found.apply_method) == ((), "none")


@pytest.mark.parametrize(
    ("totem", "quorum", "version"),
    [
        ("interface {\nmcastport: 5405\n}", "", "3.1.7"),
        ("interface {\nlinknumber: 1\nmcastport: 5406\n}", "", "3.1.7"),
        ("interface {\nringnumber: 1\nmcastport: 5405\n}", "", "2.4.6"),
        ("ip_version: ipv6-4", "", "3.1.7"),
        ("ip_version: ipv4", "", "2.4.6"),
        ("interface {\nbindnetaddr: 10.77.0.0\n}", "", "2.4.6"),
        ("", "wait_for_all: 1", "3.1.7"),
    ],
)
def test_setting_an_option_to_its_computed_default_is_not_reported_as_a_change(
    totem: str, quorum: str, version: str
) -> None:
    old, new = (
        parse(conf(text, nodes=LINKS[:2], quorum=f"{TWO_NODE}\n{more}")) for text, more in (("", ""), (totem, quorum))
    )
    for one, other in ((old, new), (new, old)):
        assert diff_documents(one, other, release=parse_version(version)).changes == ()


@pytest.mark.parametrize(("transport", "version"), [("knet", "3.1.7"), ("udpu", "3.1.7"), ("udpu", "2.4.6")])
def test_bindnetaddr_that_corosync_rewrites_at_runtime_is_not_reported_as_a_change(
    transport: str, version: str
) -> None:
    release = parse_version(version)
    data = conf(f"transport: {transport}\ninterface {{\nbindnetaddr: 10.77.0.0\n}}", crypto="secauth: off")
    running = dict(summarize(data, release).cmap) | {"totem.interface.0.bindnetaddr": "10.77.0.1"}
    found = diff_running(running, parse(data), release=release)
    assert found is not None
    assert found.changes == ()
    assert unapplied_settings(data, running, release) == ()


@pytest.mark.parametrize(
    ("old", "new", "what", "needs"),
    [
        (VALID, conf("token: 5000"), "totem.token", "reload"),
        (VALID, conf(nodes=(*NODES, node(4))), "node node4 added", "reload"),
        (conf(nodes=(*NODES, node(4))), VALID, "node node4 removed", "reload"),
        (VALID, conf(nodes=LINKS), "link 1 added", "reload"),
        (conf(nodes=LINKS), VALID, "link 1 removed", "reload"),
        (
            VALID,
            conf(nodes=(node(1), node(2), node(3).replace("77.0.3", "77.0.9"))),
            "address of node3 on link 0",
            "stop",
        ),
        (VALID, conf(nodes=(node(1), node(2), node(3).replace("nodeid: 3", "nodeid: 9"))), "nodeid of node3", "stop"),
        (VALID, conf(nodes=(node(1), node(2), node(3, name="c"))), "name of node 3", "reload"),
        (VALID, conf(nodes=(node(1, "quorum_votes: 2"), *NODES[1:])), "votes of node1", "reload"),
        (conf("transport: udpu", crypto=""), conf(crypto=""), "totem.transport", "stop"),
        (VALID, conf(crypto=""), "totem.crypto_cipher", "reload"),
        (VALID, conf("link_mode: active"), "totem.link_mode", "stop"),
        (VALID, conf(quorum="provider: corosync_votequorum\nwait_for_all: 1"), "quorum.wait_for_all", "rolling"),
        (VALID, conf("interface {\nmcastport: 5409\n}"), "mcastport of link 0", "stop"),
        (VALID, conf("interface {\nknet_link_priority: 9\n}"), "knet_link_priority of link 0", "reload"),
        (VALID, conf(rest="logging {\ndebug: on\n}"), "logging.debug", "reload"),
        (VALID, conf(rest="uidgid {\nuid: 7\n}"), "uidgid.config.uid.7", "reload"),
        (VALID, conf("rrp_mode: passive"), "totem.rrp_mode", "none"),
        (VALID, conf(rest="system {\nsched_rr: no\n}"), "system.sched_rr", "rolling"),
    ],
)
def test_change_has_expected_identifier_and_apply_method(old: bytes, new: bytes, what: str, needs: str) -> None:
    found = diff_documents(parse(old), parse(new))
    assert (what, needs) in [(change.what, change.apply_method) for change in found.changes]


@pytest.mark.parametrize(
    ("old", "new", "kind", "phrase", "sentence", "past_sentence"),
    [
        (VALID, conf(nodes=(*NODES, node(4))), ChangeKind.NODE_ADDED, "node4 added", "Add node4.", "Added node4."),
        (
            conf(nodes=(*NODES, node(4))),
            VALID,
            ChangeKind.NODE_REMOVED,
            "node4 removed",
            "Remove node4.",
            "Removed node4.",
        ),
        (VALID, conf(nodes=LINKS), ChangeKind.LINK_ADDED, "link 1 added", "Add link 1.", "Added link 1."),
        (conf(nodes=LINKS), VALID, ChangeKind.LINK_REMOVED, "link 1 removed", "Remove link 1.", "Removed link 1."),
        (VALID, conf("join: 60"), ChangeKind.VALUE, "join set to 60", "Set totem.join to 60.", "Set totem.join to 60."),
        (
            conf("join: 60"),
            conf("join: 70"),
            ChangeKind.VALUE,
            "join 60 -> 70",
            "Change totem.join from 60 to 70.",
            "Changed totem.join from 60 to 70.",
        ),
    ],
)
def test_change_has_expected_kind_and_descriptions(
    old: bytes, new: bytes, kind: ChangeKind, phrase: str, sentence: str, past_sentence: str
) -> None:
    (change,) = diff_documents(parse(old), parse(new)).changes
    assert (change.kind, change.phrase, change.sentence, change.past_sentence) == (
        kind,
        phrase,
        sentence,
        past_sentence,
    )


def test_option_whose_name_ends_with_added_is_a_value_change() -> None:
    (change,) = diff_documents(
        parse(VALID), parse(conf(rest="node x added: 1")), release=parse_version("1.4.10")
    ).changes
    assert change.what == "node x added"
    assert not change.is_presence
    assert not change.changes_membership


@pytest.mark.parametrize(
    ("old", "new", "version", "needs"),
    [
        ("secauth: off", "secauth: off\ncrypto_cipher: aes256\ncrypto_hash: sha1", "2.4.6", "stop"),
        ("secauth: on", "secauth: on\ncrypto_cipher: none\ncrypto_hash: none", "3.1.7", "reload"),
        ("secauth: on", "crypto_cipher: aes256\ncrypto_hash: sha256", "3.1.7", "none"),
        ("secauth: off", "crypto_cipher: none\ncrypto_hash: none", "3.1.7", "none"),
        ("secauth: on", "secauth: off", "1.4.10", "stop"),
    ],
)
def test_apply_method_of_encryption_change_depends_on_secauth(old: str, new: str, version: str, needs: str) -> None:
    before, after = (parse(conf(crypto=crypto)) for crypto in (old, new))
    assert diff_documents(before, after, release=parse_version(version)).apply_method == needs


@pytest.mark.parametrize("is_reversed", [False, True])
def test_duplicate_nodeid_is_the_only_change(is_reversed: bool) -> None:
    files = [VALID, conf(nodes=(node(1), node(2).replace("nodeid: 2", "nodeid: 1"), node(3)))]
    old, new = reversed(files) if is_reversed else files
    assert [change.what for change in diff_documents(parse(old), parse(new)).changes] == ["nodeid of node2"]


def test_added_or_removed_nodeid_is_reported_as_set_or_unset() -> None:
    bare = conf(nodes=(node(1), node(2), node(3).replace("nodeid: 3", "")))
    (added,) = diff_documents(parse(bare), parse(VALID)).changes
    (left_out,) = diff_documents(parse(VALID), parse(bare)).changes
    assert (added.phrase, left_out.phrase) == ("nodeid of node3 set to 3", "nodeid of node3 not set any more")


@pytest.mark.parametrize(
    ("old", "new", "what", "needs"),
    [
        ("", "nodeid: 1", "nodeid of 10.77.0.1", "stop"),
        ("nodeid: 1", "nodeid: 7", "nodeid of 10.77.0.1", "stop"),
        ("", "name: db1", "name of node 10.77.0.1", "reload"),
        ("nodeid: 1", "name: db1\nnodeid: 1", "name of node 1", "reload"),
    ],
)
def test_diff_matches_a_node_without_a_name_by_its_address(old: str, new: str, what: str, needs: str) -> None:
    before, after = (
        parse(conf(nodes=(f"node {{\nring0_addr: 10.77.0.1\n{text}\n}}", NODES[1]))) for text in (old, new)
    )
    (change,) = diff_documents(before, after).changes
    assert (change.what, change.apply_method) == (what, needs)


@pytest.mark.parametrize(
    ("written", "what"),
    [("", []), ("name: db1", ["name of node 10.77.1.1"]), ("nodeid: 1", ["nodeid of 10.77.1.1"])],
)
def test_nodeid_derived_by_daemon_is_not_a_change(written: str, what: list[str]) -> None:
    running = {  # the map of corosync 3.1.7 with udpu and a file without nodeids
        "totem.transport": "udpu",
        "totem.version": "2",
        "nodelist.local_node_pos": "0",
        "nodelist.node.0.nodeid": "172818689",
        "nodelist.node.0.ring0_addr": "10.77.1.1",
        "nodelist.node.1.nodeid": "172818690",
        "nodelist.node.1.ring0_addr": "10.77.1.2",
    }
    nodes = (f"node {{\nring0_addr: 10.77.1.1\n{written}\n}}", "node {\nring0_addr: 10.77.1.2\n}")
    found = diff_running(running, parse(conf("transport: udpu", crypto="", nodes=nodes, quorum="")))
    assert found is not None
    assert [change.what for change in found.changes if "node" in change.what] == what


def test_diff_requires_the_most_disruptive_apply_method() -> None:
    found = diff_documents(parse(VALID), parse(conf("token: 5000\nlink_mode: active")))
    assert [change.what for change in found.changes] == ["totem.link_mode", "totem.token"]
    assert found.apply_method == "stop"


def test_crypto_change_requires_full_stop_before_3_1() -> None:
    assert diff_documents(parse(VALID), parse(conf(crypto="")), release=parse_version("3.0.4")).apply_method == "stop"


def test_inline_authkey_is_hidden_in_the_diff() -> None:
    found = diff_documents(parse(conf(f"key: {'s' * 130}")), parse(conf(f"key: {'t' * 130}")))
    assert "sss" not in str(found.to_json())
