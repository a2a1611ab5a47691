"""The option tables and version parsing."""

import re
from typing import get_args, get_type_hints

import pytest

from corotui.conf import options
from corotui.conf.check import check
from corotui.conf.document import parse
from corotui.conf.version import parse_version
from corotui.errors import UsageError
from tests.support.assertions import assert_never_raises
from tests.support.conf_examples import VALID


def test_each_option_is_unique_and_has_a_one_line_description() -> None:
    keys = [option.key for option in options.all_options()]
    assert len(keys) == len(set(keys)) > 100
    for option in options.all_options():
        assert option.doc.endswith(".")
        assert "\n" not in option.doc
        assert option.kind in get_args(get_type_hints(options.Option)["kind"])
        assert option.change in options.APPLY_METHODS
        assert option.values or option.kind != "choice"


def test_defaults_depend_on_the_release() -> None:
    (token,) = options.find_by_name("token")
    assert [token.default_in(parse_version(release)) for release in ("2.4.6", "3.0.4", "3.1.0")] == [
        "1000",
        "1000",
        "3000",
    ]
    assert options.find("nodelist.node.ring3_addr") is options.find("nodelist.node.ringX_addr")


def test_explanation_includes_unit_transport_apply_method_and_releases() -> None:
    text = "\n".join(options.explain(options.find_by_name("knet_mtu")[0], parse_version("3.1.6")))
    for value in ("bytes", "knet\n", "reload", "3.1.7", "3.1.6"):
        assert value in text


@pytest.mark.parametrize("name", ["3.1.7", "2.4", "v1.4.10", "main", "2.99.3", "3.1.7-1+deb12u2"])
def test_version_formats_are_accepted(name: str) -> None:
    assert_never_raises(check, parse(VALID), release=parse_version(name))


@pytest.mark.parametrize("name", ["", "4.0.0", "x", "0"])
def test_invalid_version_is_rejected(name: str) -> None:
    with pytest.raises(UsageError):
        check(parse(VALID), release=parse_version(name))


@pytest.mark.parametrize(
    ("name", "release"),
    [
        ("3", "3.2.0"),
        ("2.x", "2.4.6"),
        ("3.1.x", "3.1.10"),
        ("1.4", "1.4.10"),
        ("2.4.6-9.el7", "2.4.6"),
        ("3.0", "3.0.4"),
    ],
)
def test_partial_version_means_last_release_of_series(name: str, release: str) -> None:
    assert parse_version(name) == parse_version(release)


@pytest.mark.parametrize(
    ("key", "read", "not_read"),
    [
        ("totem.config_version", ("2.1.0", "3.1.7"), ("2.0.3",)),
        ("totem.send_join", ("1.4.0", "3.1.7"), ()),
        ("totem.block_unlisted_ips", ("2.4.5", "2.4.6", "3.0.2"), ("2.4.4", "3.0.0", "3.0.1")),
        ("totem.cancel_token_hold_on_retransmit", ("2.4.6", "3.1.6"), ("2.4.5", "3.0.4", "3.1.5")),
        ("quorum.two_node", ("1.4.0", "2.0.0"), ()),
        ("quorum.auto_tie_breaker_node", ("2.3.4",), ("2.3.3",)),
        ("quorum.device.heuristics.mode", ("2.4.3",), ("2.4.2",)),
        ("quorum.device.net.keep_active_partition_tie_breaker", ("3.0.4", "3.1.10"), ("2.4.5", "2.4.6")),
        ("resources.watchdog_device", ("2.3.6",), ("2.3.5",)),
        ("nozzle.name", ("3.0.2",), ("3.0.1",)),
    ],
)
def test_option_is_known_only_in_releases_that_read_it(
    key: str, read: tuple[str, ...], not_read: tuple[str, ...]
) -> None:
    """The expected values come from the sources of the tagged releases."""
    option = options.find(key)
    assert option is not None
    assert [name for name in (*read, *not_read) if option.is_known(parse_version(name))] == list(read)


def test_releases_that_temporarily_dropped_an_option_are_reported() -> None:
    lines = options.explain(options.find_by_name("block_unlisted_ips")[0], parse_version("3.0.0"))
    assert re.findall(r"\d+\.\d+\.\d+", "\n".join(lines))[:3] == ["2.4.5", "3.0.0", "3.0.2"]
    data = VALID.replace(b"version: 2", b"version: 2\nblock_unlisted_ips: no")
    found = check(parse(data), release=parse_version("3.0.1"))
    (why,) = (diagnostic.why for diagnostic in found if diagnostic.code == "other-release-option")
    assert "3.0.2" in why


@pytest.mark.parametrize(
    ("name", "keys"),
    [
        ("token", ["totem.token"]),
        ("Token", ["totem.token"]),
        ("ring1_addr", ["nodelist.node.ringX_addr"]),
        ("nozzle", ["nozzle.name", "nozzle.ipaddr", "nozzle.ipprefix", "nozzle.macaddr"]),
        ("tokn", []),
    ],
)
def test_find_by_name_matches_names_and_sections_ignoring_case(name: str, keys: list[str]) -> None:
    assert [option.key for option in options.find_by_name(name)] == keys


def test_similar_names_suggests_option_for_typo() -> None:
    assert options.similar_names("tokn")[0] == "token"
    assert options.similar_names("zzz") == ()
