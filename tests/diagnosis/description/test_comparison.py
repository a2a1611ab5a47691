"""Which nodes of a service are compared, and which differences are shown."""

import pytest

from corotui.diagnosis.description.comparison import ComparedNodes, compare_nodes

SAME = {"content /etc/shop/shop.conf": "a", "package libqb": "1", "content /srv/data/x": "a"}
OTHER = {
    "content /etc/shop/shop.conf": "b",
    "package libqb": "2",
    "mode /run/shop/pid": "-rw",
    "content /srv/data/x": "b",
}
CONF = "/etc/shop/shop.conf"


@pytest.mark.parametrize(
    ("placement", "expected"),
    [
        (ComparedNodes(("a",), ("c",)), {"c": (("a",), ["libqb", CONF]), "b": (("a",), [])}),
        (ComparedNodes(("a",)), {"b": (("a",), []), "c": (("a",), [CONF])}),
        (ComparedNodes((), ("a", "c")), {"a": (("b",), []), "c": (("b",), ["libqb", CONF])}),
        (ComparedNodes(("a", "b", "c")), {"a": (("b", "c"), []), "b": (("a", "c"), []), "c": (("a", "b"), [CONF])}),
    ],
    ids=["failed", "no failure", "works nowhere", "works everywhere"],
)
def test_node_is_compared_with_those_on_which_the_service_works(placement, expected):
    found = compare_nodes({"a": SAME, "b": SAME, "c": OTHER}, placement, ["shop", "/srv/data"], ["/srv/data"])
    shown = {
        item.node: (item.peers, sorted((entry.name for entry in item.differences), reverse=True)) for item in found
    }
    assert shown == expected


def test_two_nodes_are_compared_once():
    assert len(compare_nodes({"a": SAME, "b": OTHER}, ComparedNodes(("a", "b")), ["shop"], [])) == 1
