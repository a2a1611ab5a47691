"""Adding and removing a node in a file of corosync 1.x."""

import pytest

from corotui.conf.document import member_addresses, parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.member_sections import add_member, remove_member
from corotui.conf.version import Version
from corotui.errors import UsageError


def conf_of(*numbers):
    nodes = tuple(NodeSpec(f"n{number}", number, (f"10.0.0.{number}", f"10.1.0.{number}")) for number in numbers)
    return parse(generate_conf(ClusterSpec("db", nodes, release=Version(1, 4, 2))))


def test_edited_file_equals_the_generated_one():
    assert add_member(conf_of(1, 2), ["10.0.0.3", "10.1.0.3"]).document.data == conf_of(1, 2, 3).data
    smaller = remove_member(conf_of(1, 2, 3), {"10.0.0.2", "10.1.0.2", "192.0.2.2"}).document
    assert smaller.data == conf_of(1, 3).data
    assert member_addresses(smaller)[1] == ("10.1.0.1", "10.1.0.3")


@pytest.mark.parametrize("addresses", [["10.0.0.3"], ["10.0.0.3", "10.1.0.2"], ["10.0.0.3", "a b"]])
def test_addition_needs_a_new_address_on_each_ring(addresses):
    with pytest.raises(UsageError):
        add_member(conf_of(1, 2), addresses)


def test_removal_never_leaves_the_rings_with_different_members():
    with pytest.raises(UsageError):
        remove_member(conf_of(1, 2), {"10.0.0.2"})
