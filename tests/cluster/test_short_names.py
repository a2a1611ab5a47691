"""Node names with and without their domain."""

import pytest

from corotui.cluster.model import Cluster, Node
from corotui.cluster.short_names import in_name_order, table_labels


@pytest.mark.parametrize(
    ("names", "word", "found"),
    [
        ("db1.example db2.example", "db1", "db1.example"),
        ("db1.example db2.example", "db", "db"),
        ("db.east db.west", "db", "db"),
        ("db.east db", "db", "db"),
        ("10.0.0.1 db", "10", "10"),
    ],
)
def test_short_name_selects_a_node_only_if_it_is_unique(names: str, word: str, found: str) -> None:
    cluster = Cluster("shop", tuple(Node(name, name) for name in names.split()))
    assert cluster.name_of(word) == found


def test_tables_keep_the_domains_that_tell_nodes_apart() -> None:
    assert tuple(table_labels(["db1.example", "db2.example", "app"]).values()) == ("db1", "db2", "app")
    assert tuple(table_labels(["db.east", "db.west"]).values()) == ("db.east", "db.west")


def test_names_are_ordered_by_their_numbers() -> None:
    assert in_name_order(["db10", "web1", "db2", "db"]) == ["db", "db2", "db10", "web1"]
