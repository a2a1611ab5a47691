"""The size limit for a corosync.conf that is read from a node."""

from corotui.cluster.limits import bounded_conf
from corotui.conf.constants import MAX_LINKS, MAX_NODES
from corotui.conf.size import MAX_CONF_SIZE


def test_largest_valid_conf_is_not_truncated() -> None:
    links = "".join(f"\tring{link}_addr: 2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff\n" for link in range(MAX_LINKS))
    nodes = "".join(f"node {{\n\tnodeid: {node}\n\tname: node{node}\n{links}}}\n" for node in range(MAX_NODES))
    conf = f"totem {{\n}}\nnodelist {{\n{nodes}}}\n".encode()
    assert bounded_conf(conf) == (conf, ())


def test_oversized_conf_is_truncated_with_a_warning() -> None:
    kept, (warning,) = bounded_conf(b"x" * 1_000_000)
    assert len(kept) == MAX_CONF_SIZE
    assert "corosync.conf" in warning
