"""Conversion of 1.x and 2.x files to corosync 3, and the conversion report."""

import pytest

from corotui.conf.check import check
from corotui.conf.codes import REASONS
from corotui.conf.convert import convert
from corotui.conf.document import Document, conf_nodes, option_value, parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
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
def test_valid_file_is_valid_after_conversion(corosync: str, links: int, crypto: bool) -> None:
    ring = ONE_LINK if links == 1 else NODES
    old = parse(generate_conf(ClusterSpec("db", ring, parse_version(corosync), crypto)))
    result = convert(old, names={node.addresses[0]: node.name for node in ring} if links > 1 else None)
    assert predict_verdict(result.document).test == 0
    assert [diagnostic for diagnostic in check(result.document) if diagnostic.severity == "error"] == []
    assert [node.addresses for node in conf_nodes(result.document)] == [
        dict(enumerate(node.addresses)) for node in ring
    ]
    assert option_value(result.document, "totem.transport") == "knet"
    assert (option_value(result.document, "totem.crypto_cipher") == "aes256") is crypto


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


def test_conversion_rewrites_options_and_reports_reasons() -> None:
    result = convert(parse(OLD))
    text = result.document.data.decode()
    assert "# made in 2014" in text
    assert "# the blue net" in text
    assert "link_mode: active" in text
    assert "linknumber: 0\n    mcastport: 5410\n  }" in text
    assert "system {\n  qb_ipc_type: shm" in text
    assert "service" not in text
    assert [node.nodeid for node in conf_nodes(result.document)] == [1, 2]
    assert option_value(result.document, "totem.crypto_cipher") == "aes256"
    assert option_value(result.document, "totem.crypto_hash") == "sha256"
    dropped = {entry.text for entry in result.report if entry.what == "dropped"}
    assert {"secauth: on", "bindnetaddr: 10.77.0.0", "mcastaddr: 239.1.1.1", "ttl: 1", "service"} <= dropped
    assert all(entry.why for entry in result.report)
    assert predict_verdict(result.document).test == 0


def test_conversion_requires_nodes_if_file_lists_none() -> None:
    with pytest.raises(UsageError):
        convert(parse(b"totem {\nversion: 2\ninterface {\nbindnetaddr: 10.0.0.0\nmcastaddr: 239.1.1.1\n}\n}\n"))


def test_conversion_assigns_each_given_name_to_the_node_with_the_matching_address() -> None:
    old = parse(generate_conf(ClusterSpec("db", ONE_LINK, Version(1, 4, 2))))
    result = convert(old, names={"10.77.0.2": "beta"})
    assert names_in(result.document) == ["", "beta", ""]


def test_conversion_preserves_pacemaker_node_names() -> None:
    """Without `name`, Pacemaker uses ring0_addr if it is a host name, or else `uname -n`, which the file lacks."""
    two_links = "nodelist {\n" + "".join(
        f" node {{\n  ring0_addr: {host}\n  ring1_addr: 10.2.0.{n}\n  nodeid: {n}\n }}\n"
        for n, host in enumerate(("shop-a", "10.1.0.2"), 1)
    )
    old = parse(f"totem {{\n version: 2\n transport: udpu\n rrp_mode: passive\n}}\n{two_links}}}\n".encode())
    result = convert(old)
    assert names_in(result.document) == ["shop-a", ""]
    (refused,) = (entry.why for entry in result.report if entry.what == "refused")
    assert "--name ADDRESS=NAME" in refused
    assert names_in(convert(old, names={"10.1.0.2": "shop-b"}).document) == ["shop-a", "shop-b"]
    members = b"".join(b"member {\nmemberaddr: 10.0.0.%d\n}\n" % n for n in (1, 2))
    named = convert(parse(b"totem {\nversion: 2\ninterface {\nbindnetaddr: 10.0.0.0\n" + members + b"}\n}\n"))
    assert names_in(named.document) == ["", ""]
    assert predict_verdict(named.document).test == 0


def test_conversion_enables_votequorum_for_pacemaker_plugin() -> None:
    result = convert(parse(OLD))
    assert option_value(result.document, "quorum.provider") == "corosync_votequorum"
    assert option_value(result.document, "quorum.two_node") == "1"
    without = convert(parse(OLD.replace(b"name: pacemaker", b"name: openais")))
    assert option_value(without.document, "quorum.provider") is None


def test_conversion_of_1_4_file_enables_votequorum_without_service_section() -> None:
    result = convert(parse(configurations()["v14-udpu-secauth-off"]))
    assert option_value(result.document, "quorum.provider") == "corosync_votequorum"
    assert predict_verdict(result.document, release=parse_version("3.1.9")).test == 0


def test_conversion_leaves_a_corosync_3_file_unchanged() -> None:
    old = parse(generate_conf(ClusterSpec("db", NODES, crypto=False)))
    result = convert(old)
    assert result.document == old
    assert [entry.what for entry in result.report] == ["kept"]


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


@pytest.mark.parametrize(
    "omitted", [(), (b"    linknumber: 0\n", b"    linknumber: 1\n"), (b"  link_mode: passive\n",)]
)
def test_conversion_leaves_a_corosync_3_file_without_a_transport_option_unchanged(omitted: tuple[bytes, ...]) -> None:
    """The default is knet, and Proxmox VE does not set the transport."""
    text = PROXMOX
    for line in omitted:
        text = text.replace(line, b"")
    result = convert(parse(text))
    assert result.document.data == text
    assert [entry.what for entry in result.report] == ["kept"]


def test_conversion_preserves_comments_of_braces_and_removed_sections() -> None:
    old = OLD.replace(b"mcastport: 5410", b"# the port of 2014\n    mcastport: 5405")
    old = old.replace(b"interface {", b"interface { # switch A").replace(b"qb {", b"qb { # shared memory")
    old = old.replace(b"name: pacemaker", b"# started by a plug-in\n  name: pacemaker") + b"quorum {\n} # the votes\n"
    result = convert(parse(old))
    text = result.document.data.decode()
    assert "  # the blue net\n  # switch A\n  # the port of 2014\n}\n" in text
    assert "# shared memory\nsystem {\n" in text
    assert "# started by a plug-in\n" in text
    assert "# the votes\n}\n" in text
    assert predict_verdict(result.document).test == 0
    assert "refused" not in [entry.what for entry in result.report]


def test_conversion_preserves_comments_of_member_sections_if_their_interface_is_kept() -> None:
    old = generate_conf(ClusterSpec("db", ONE_LINK, Version(1, 4, 10))).replace(b"mcastport: 5405", b"mcastport: 5410")
    result = convert(parse(old.replace(b"memberaddr: 10.77.0.2", b"# the old one\n memberaddr: 10.77.0.2")))
    assert b"        # the old one\n    }\n" in result.document.data
    assert predict_verdict(result.document).test == 0


def test_report_lists_lines_that_corosync_3_still_rejects() -> None:
    result = convert(parse(OLD + b"quorum {\n} the votes\n"))
    (refused,) = (entry for entry in result.report if entry.what == "refused")
    assert refused.text == "} the votes"
    assert REASONS["around-close-brace"] in refused.why
