"""The part of a corosync.conf that is read of a node."""

from __future__ import annotations

from corotui.cluster.limits import bounded_conf
from corotui.conf.constants import MAX_LINKS, MAX_NODES
from corotui.conf.size import MAX_CONF_SIZE


def test_the_largest_real_file_is_whole() -> None:
    links = "".join(f"\tring{link}_addr: 2001:db8:aaaa:bbbb:cccc:dddd:eeee:ffff\n" for link in range(MAX_LINKS))
    nodes = "".join(f"node {{\n\tnodeid: {node}\n\tname: node{node}\n{links}}}\n" for node in range(MAX_NODES))
    conf = f"totem {{\n}}\nnodelist {{\n{nodes}}}\n".encode()
    assert bounded_conf(conf) == (conf, ())


def test_a_larger_one_is_cut_and_that_is_said() -> None:
    kept, (said,) = bounded_conf(b"x" * 1_000_000)
    assert len(kept) == MAX_CONF_SIZE
    assert "the rest was left out" in said
