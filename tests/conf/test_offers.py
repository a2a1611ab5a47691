"""The editor's fixes for a change of the transport and for a file of another release."""

from dataclasses import replace
from itertools import permutations

import pytest

from corotui.conf.check import NO_ENVIRONMENT, check
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import Document, conf_nodes, member_addresses, option_value, parse
from corotui.conf.edit import set_key, set_option
from corotui.conf.effects import conf_links, is_encrypted
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.offers import check_with_offers
from corotui.conf.severity import Severity
from corotui.conf.version import Version

V1, V2, V3, V32 = Version(1, 4, 2), Version(2, 4, 6), Version(3, 1, 9), Version(3, 2)


def cluster(release: Version, links: int, address: str = "10.0.{}.{}") -> ClusterSpec:
    nodes = (NodeSpec(f"node{n}", n, tuple(address.format(link, n) for link in range(links))) for n in (1, 2, 3))
    return ClusterSpec("db", tuple(nodes), release, networks=tuple(address.format(link, 0) for link in range(links)))


def offers(document: Document, spec: ClusterSpec, before: bytes = b"") -> list[Diagnostic]:
    found = check_with_offers(document, spec, NO_ENVIRONMENT, parse(before))
    assert not [item for item in found if "corotui " in item.why]
    return sorted(found, key=lambda item: item.severity.rank)


def fixed(document: Document, spec: ClusterSpec, before: bytes = b"") -> Document:
    """Apply the first fix, if there is one, and verify that no error or unused option is left."""
    fix = next((item.fix for item in offers(document, spec, before) if item.fix), None)
    result = parse(fix.apply(document.data)) if fix else document
    left = {item.code for item in check(result, release=spec.release)}
    assert left <= {"transport-ends", "unencrypted", "multicast", "config-version-missing"}
    return result


def switched(document: Document, spec: ClusterSpec, transport: str) -> Document:
    result = fixed(set_option(document, "totem.transport", transport).document, spec, document.data)
    assert option_value(result, "totem.transport") == transport
    return result


@pytest.mark.parametrize("address", ["10.0.{}.{}", "fd00:{}::{}"])
@pytest.mark.parametrize("links", [1, 2])
@pytest.mark.parametrize("transports", list(permutations(("knet", "udpu", "udp"), 2)))
def test_one_fix_keeps_the_typed_transport_in_3(transports: tuple[str, str], links: int, address: str) -> None:
    spec = cluster(V3, links, address)
    document = set_key(parse(generate_conf(spec)), "totem.interface.0.knet_link_priority", "5").document
    for transport in transports:
        document = switched(document, spec, transport)
        assert is_encrypted(document.cmap(V3), V3) is (transport == "knet")


@pytest.mark.parametrize("links", [1, 2])
@pytest.mark.parametrize("release", [V1, V2])
def test_older_release_returns_from_multicast_without_loss(release: Version, links: int) -> None:
    spec = cluster(release, links)
    document = parse(generate_conf(spec))
    assert switched(switched(document, spec, "udp"), spec, "udpu").text == document.text


@pytest.mark.parametrize("links", [1, 2, 3])
def test_fix_lists_encryption_and_each_link_as_lost(links: int) -> None:
    spec = cluster(V3, links)
    (offer,) = offers(parse(generate_conf(spec).replace(b"knet", b"udpu")), spec)
    assert len(offer.fix.losses) == links


def test_typed_transport_is_kept_in_a_file_with_options_of_2() -> None:
    spec = cluster(V3, 1)
    switched(parse(generate_conf(cluster(V2, 1)).replace(b"udpu", b"knet")), spec, "udpu")


@pytest.mark.parametrize(("release", "typed"), [(V1, "knet"), (V2, "knet"), (V32, "udpu")])
def test_transport_that_the_release_lacks_is_changed_back(release: Version, typed: str) -> None:
    spec = cluster(release, 2)
    document = parse(generate_conf(spec))
    assert fixed(set_option(document, "totem.transport", typed).document, spec, document.data).text == document.text


def test_udpu_without_members_is_an_error() -> None:
    spec = cluster(V1, 1)
    data = switched(parse(generate_conf(spec)), spec, "udp").data.replace(b"udp", b"udpu")
    assert [item.code for item in check(parse(data), release=V1) if item.severity is Severity.ERROR] == ["no-links"]


@pytest.mark.parametrize("address", ["10.0.{}.{}", "192.168.{}.{}"])
@pytest.mark.parametrize("links", [1, 2])
@pytest.mark.parametrize(("source", "target"), [*permutations((V1, V2, V3), 2), (V1, V32), (V2, V32)], ids=str)
def test_conversion_keeps_settings_and_uses_own_nodes(
    source: Version, target: Version, links: int, address: str
) -> None:
    pasted = parse(b"# mine\n" + generate_conf(cluster(source, links, address)))
    result = fixed(set_option(pasted, "totem.token", "7000").document, cluster(target, links))
    assert result.data.startswith(b"# mine\n")
    assert option_value(result, "totem.token") == "7000"
    assert is_encrypted(result.cmap(target), target)
    assert [link.member_count for link in conf_links(result.cmap(target), target)] == [3] * links
    first_link = tuple(node.addresses[0] for node in conf_nodes(result)) or member_addresses(result)[0]
    assert first_link == ("10.0.0.1", "10.0.0.2", "10.0.0.3")


def test_multicast_file_is_converted_only_if_the_nodes_are_known() -> None:
    pasted = switched(parse(generate_conf(cluster(V1, 1))), cluster(V1, 1), "udp")
    assert len(conf_nodes(fixed(pasted, cluster(V3, 2)))) == 3
    (error,) = offers(pasted, replace(cluster(V3, 1), nodes=(), networks=()))
    assert (error.code, error.fix) == ("older-release", None)


@pytest.mark.parametrize(("source", "target"), list(permutations((V1, V2, V3), 2)), ids=str)
@pytest.mark.slow
def test_every_fix_changes_a_file_with_a_missing_line(source: Version, target: Version) -> None:
    lines = generate_conf(cluster(source, 2)).splitlines(keepends=True)
    for index in range(len(lines)):
        data = b"".join(lines[:index] + lines[index + 1 :])
        assert all(item.fix.apply(data) != data for item in offers(parse(data), cluster(target, 2)) if item.fix)
