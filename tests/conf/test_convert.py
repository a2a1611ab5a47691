"""Files of 1.x and 2.x become files of 3.x, and say what was dropped."""

from __future__ import annotations

import pytest

from corotui.conf.check import check
from corotui.conf.convert import convert
from corotui.conf.document import Document, conf_nodes, option_value, parse
from corotui.conf.generate import NodeSpec, RingSpec, generate_conf
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import Version, parse_version
from corotui.errors import UsageError
from tests.support.next_release import configurations

NODES = tuple(NodeSpec(f"node{n}", n, (f"10.77.0.{n}", f"10.78.0.{n}")) for n in (1, 2, 3))

ONE_LINK = tuple(NodeSpec(node.name, node.nodeid, node.addresses[:1]) for node in NODES)


def names_in(document: Document) -> list[str]:
    return [node.name for node in conf_nodes(document)]


@pytest.mark.parametrize("corosync", ["1.4.2", "2.4.6"])
@pytest.mark.parametrize("links", [1, 2])
@pytest.mark.parametrize("crypto", [True, False])
def test_what_was_well_is_well_afterwards(corosync: str, links: int, crypto: bool) -> None:
    ring = ONE_LINK if links == 1 else NODES
    old = parse(generate_conf(RingSpec("db", ring, parse_version(corosync), crypto)))
    done = convert(old, names={node.addresses[0]: node.name for node in ring} if links > 1 else None)
    assert predict_verdict(done.document).test == 0
    assert [one for one in check(done.document) if one.severity == "error"] == []
    assert [node.addresses for node in conf_nodes(done.document)] == [dict(enumerate(node.addresses)) for node in ring]
    assert option_value(done.document, "totem.transport") == "knet"
    assert (option_value(done.document, "totem.crypto_cipher") == "aes256") is crypto


OLD = b"""# made in 2014
totem {
  version: 2
  crypto_cipher: 3des
  crypto_hash: md5
  secauth: on
  rrp_mode: active
  transport: udp
  # the blue net
  interface {
    ringnumber: 0
    bindnetaddr: 10.77.0.0
    mcastaddr: 239.1.1.1
    mcastport: 5410
    ttl: 1
  }
}
nodelist {
  node {
    ring0_addr: 10.77.0.1
  }
  node {
    ring0_addr: 10.77.0.2
    nodeid: 172851202
  }
}
qb {
  ipc_type: shm
}
service {
  name: pacemaker
  ver: 1
}
"""


def test_the_report_says_what_was_done_and_why() -> None:
    done = convert(parse(OLD))
    text = done.document.data.decode()
    assert "# made in 2014" in text
    assert "# the blue net" in text
    assert "link_mode: active" in text
    assert "linknumber: 0\n    mcastport: 5410\n  }" in text
    assert "system {\n  qb_ipc_type: shm" in text
    assert "service" not in text
    assert [node.nodeid for node in conf_nodes(done.document)] == [1, 2]
    assert option_value(done.document, "totem.crypto_cipher") == "aes256"
    assert option_value(done.document, "totem.crypto_hash") == "sha256"
    dropped = {entry.text for entry in done.report if entry.what == "dropped"}
    assert {"secauth: on", "bindnetaddr: 10.77.0.0", "mcastaddr: 239.1.1.1", "ttl: 1", "service"} <= dropped
    assert all(entry.why for entry in done.report)
    assert predict_verdict(done.document).test == 0


def test_a_file_that_names_no_nodes_is_refused() -> None:
    with pytest.raises(UsageError):
        convert(parse(b"totem {\nversion: 2\ninterface {\nbindnetaddr: 10.0.0.0\nmcastaddr: 239.1.1.1\n}\n}\n"))


def test_names_are_taken_by_address() -> None:
    old = parse(generate_conf(RingSpec("db", ONE_LINK, Version(1, 4, 2))))
    done = convert(old, names={"10.77.0.2": "beta"})
    assert names_in(done.document) == ["", "beta", ""]


def test_pacemaker_knows_the_nodes_by_the_names_that_it_had() -> None:
    """Without `name` that is a ring0_addr that is a name, else what `uname -n` prints, which no file says."""
    two_links = "nodelist {\n" + "".join(
        f" node {{\n  ring0_addr: {host}\n  ring1_addr: 10.2.0.{n}\n  nodeid: {n}\n }}\n"
        for n, host in enumerate(("shop-a", "10.1.0.2"), 1)
    )
    old = parse(f"totem {{\n version: 2\n transport: udpu\n rrp_mode: passive\n}}\n{two_links}}}\n".encode())
    done = convert(old)
    assert names_in(done.document) == ["shop-a", ""]
    (refused,) = (entry.why for entry in done.report if entry.what == "refused")
    assert "--name ADDRESS=NAME" in refused
    assert names_in(convert(old, names={"10.1.0.2": "shop-b"}).document) == ["shop-a", "shop-b"]
    members = b"".join(b"member {\nmemberaddr: 10.0.0.%d\n}\n" % n for n in (1, 2))
    named = convert(parse(b"totem {\nversion: 2\ninterface {\nbindnetaddr: 10.0.0.0\n" + members + b"}\n}\n"))
    assert names_in(named.document) == ["", ""]
    assert predict_verdict(named.document).test == 0


def test_pacemaker_gets_the_quorum_it_counted_by_itself() -> None:
    done = convert(parse(OLD))
    assert option_value(done.document, "quorum.provider") == "corosync_votequorum"
    assert option_value(done.document, "quorum.two_node") == "1"
    without = convert(parse(OLD.replace(b"name: pacemaker", b"name: openais")))
    assert option_value(without.document, "quorum.provider") is None


def test_the_ring_of_the_2011_recipe_gets_quorum_although_its_file_names_no_plug_in() -> None:
    done = convert(parse(configurations()["v14-udpu-secauth-off"]))
    assert option_value(done.document, "quorum.provider") == "corosync_votequorum"
    assert predict_verdict(done.document, release=parse_version("3.1.9")).test == 0


def test_a_file_for_3_stays_as_it_is() -> None:
    old = parse(generate_conf(RingSpec("db", NODES, crypto=False)))
    done = convert(old)
    assert done.document == old
    assert [entry.what for entry in done.report] == ["kept"]


PROXMOX = b"""logging {
  debug: off
  to_syslog: yes
}
nodelist {
  node {
    name: pve1
    nodeid: 1
    ring0_addr: 10.0.0.1
    ring1_addr: 10.1.0.1
  }
}
quorum {
  provider: corosync_votequorum
}
totem {
  cluster_name: prod
  config_version: 3
  interface {
    linknumber: 0
    knet_link_priority: 20
  }
  interface {
    linknumber: 1
  }
  ip_version: ipv4-6
  link_mode: passive
  secauth: on
  version: 2
}
"""


@pytest.mark.parametrize("gone", [(), (b"    linknumber: 0\n", b"    linknumber: 1\n"), (b"  link_mode: passive\n",)])
def test_a_file_for_3_without_a_transport_stays_as_it_is(gone: tuple[bytes, ...]) -> None:
    """The default is knet. Proxmox VE writes no transport."""
    text = PROXMOX
    for line in gone:
        text = text.replace(line, b"")
    done = convert(parse(text))
    assert done.document.data == text
    assert [entry.what for entry in done.report] == ["kept"]


def test_comments_stay_where_braces_and_sections_had_them() -> None:
    old = OLD.replace(b"mcastport: 5410", b"# the port of 2014\n    mcastport: 5405")
    old = old.replace(b"interface {", b"interface { # switch A").replace(b"qb {", b"qb { # shared memory")
    old = old.replace(b"name: pacemaker", b"# started by a plug-in\n  name: pacemaker") + b"quorum {\n} # the votes\n"
    done = convert(parse(old))
    text = done.document.data.decode()
    assert "  # the blue net\n  # switch A\n  # the port of 2014\n}\n" in text
    assert "# shared memory\nsystem {\n" in text
    assert "# started by a plug-in\n" in text
    assert "# the votes\n}\n" in text
    assert predict_verdict(done.document).test == 0
    assert "refused" not in [entry.what for entry in done.report]


def test_comments_of_members_stay_in_an_interface_that_stays() -> None:
    old = generate_conf(RingSpec("db", ONE_LINK, Version(1, 4, 10))).replace(b"mcastport: 5405", b"mcastport: 5410")
    done = convert(parse(old.replace(b"memberaddr: 10.77.0.2", b"# the old one\n memberaddr: 10.77.0.2")))
    assert b"        # the old one\n    }\n" in done.document.data
    assert predict_verdict(done.document).test == 0


def test_what_corosync_3_refuses_all_the_same_is_in_the_report() -> None:
    done = convert(parse(OLD + b"quorum {\n} the votes\n"))
    (refused,) = (entry for entry in done.report if entry.what == "refused")
    assert refused.text == "} the votes"
    assert "line of its own" in refused.why
