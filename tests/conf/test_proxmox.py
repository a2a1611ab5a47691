"""Checks and edits of a corosync.conf that Proxmox VE manages."""

import pytest

from corotui.conf import edit
from corotui.conf.check import apply_fixes, check
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.document import conf_nodes, option_value, parse
from corotui.conf.effects import effective_timers
from corotui.conf.lint.context import Environment
from corotui.conf.proxmox import WatchdogRisk, looks_like_proxmox, watchdog_risk
from corotui.conf.proxmox_grammar import proxmox_errors
from corotui.conf.severity import Severity
from tests.support.conf_examples import SECOND_INTERFACE, conf, proxmox_conf, subsystem_logging
from tests.support.nodes.pmxcfs_parser import RejectedError, verify_join
from tests.support.package_conf import PACKAGE_CONF

TWO_LINKS = [{0: f"10.77.0.{number}", 1: f"10.78.0.{number}"} for number in (1, 2, 3)]


def severities(data: bytes, code: str, environment: Environment) -> list[Severity]:
    return [item.severity for item in check(parse(data), environment=environment) if item.code == code]


def risk_of(totem: str, count: int) -> WatchdogRisk | None:
    return watchdog_risk(effective_timers(parse(proxmox_conf(totem, count)).cmap(), DEFAULT_RELEASE, count), count)


def test_only_files_with_the_options_of_pvecm_look_like_proxmox() -> None:
    assert looks_like_proxmox(parse(proxmox_conf()))
    assert looks_like_proxmox(parse(proxmox_conf().replace(b"link_mode: passive", b"link_mode: active")))
    assert not looks_like_proxmox(parse(conf("link_mode: passive\nip_version: ipv4-6", crypto="secauth: on")))
    assert not looks_like_proxmox(parse(PACKAGE_CONF.encode()))


@pytest.mark.parametrize(
    "data",
    [
        proxmox_conf("token:5000"),
        proxmox_conf("token : 5000"),
        proxmox_conf().replace(b"totem {", b"totem{"),
        proxmox_conf().replace(b"cluster_name: db", b"cluster_name: my db"),
        proxmox_conf(rest=subsystem_logging("KNET", "QUORUM")),
        proxmox_conf(rest="quorum {\nwait_for_all: 1\n}"),
        proxmox_conf(ring1=True),
        proxmox_conf(SECOND_INTERFACE),
        proxmox_conf().replace(b"linknumber: 0", b"mcastport: 5405"),
        proxmox_conf().replace(b"nodeid: 2", b"nodeid: 2\nlink1_addr: 10.78.0.2"),
    ],
    ids=range(10),
)
def test_file_that_pvecm_rejects_is_an_error(data: bytes) -> None:
    with pytest.raises(RejectedError):
        verify_join(data.decode())
    assert proxmox_errors(parse(data))


@pytest.mark.parametrize("data", [proxmox_conf("token :5000"), proxmox_conf(ring1=True)], ids=["spacing", "interface"])
def test_fix_makes_the_file_acceptable_to_pvecm(data: bytes) -> None:
    fixed, _ = apply_fixes(parse(data))
    verify_join(fixed.text)
    assert not proxmox_errors(fixed)


def test_severity_depends_on_what_is_known_about_the_nodes() -> None:
    data = proxmox_conf("token:30000")
    assert severities(data, "proxmox-syntax", Environment()) == [Severity.WARNING]
    assert severities(data, "proxmox-syntax", Environment(proxmox=True)) == [Severity.ERROR]
    assert severities(data, "proxmox-syntax", Environment(proxmox=False)) == []
    assert severities(data, "proxmox-watchdog", Environment(proxmox=True)) == [Severity.WARNING]
    assert severities(data, "proxmox-watchdog", Environment(proxmox=True, proxmox_ha=True)) == [Severity.ERROR]


@pytest.mark.parametrize(
    ("totem", "count", "severity", "option"),
    [
        ("", 31, Severity.WARNING, "totem.token_coefficient"),
        ("", 33, Severity.ERROR, "totem.token_coefficient"),
        ("token: 30000", 3, Severity.ERROR, "totem.token "),
        ("consensus: 48000", 3, Severity.ERROR, "totem.consensus"),
    ],
)
def test_watchdog_advice_names_the_option_that_causes_the_delay(
    totem: str, count: int, severity: Severity, option: str
) -> None:
    risk = risk_of(totem, count)
    assert risk.severity is severity
    assert option in risk.advice


@pytest.mark.parametrize(("totem", "count"), [("", 16), ("token_coefficient: 125", 60), ("token: 15000", 3)])
def test_timers_with_enough_margin_have_no_watchdog_risk(totem: str, count: int) -> None:
    assert risk_of(totem, count) is None


def test_two_proxmox_nodes_never_get_two_node() -> None:
    three = parse(proxmox_conf())
    two = edit.remove_listed_node(three, conf_nodes(three)[2]).document
    assert option_value(two, "quorum.two_node") is None
    assert [item.fix for item in check(two) if item.code == "two-node-missing"] == [None]


def test_new_link_gets_an_interface_section_only_if_the_file_has_any() -> None:
    verify_join(edit.set_links(parse(proxmox_conf()), TWO_LINKS).document.text)
    other = edit.set_links(parse(conf("interface {\nlinknumber: 0\n}")), TWO_LINKS).document
    assert len(other.sections("totem.interface")) == 2
    assert not edit.set_links(parse(conf()), TWO_LINKS).document.sections("totem.interface")


def test_link_set_key_by_key_is_acceptable_to_pvecm() -> None:
    document = parse(proxmox_conf())
    for position, addresses in enumerate(TWO_LINKS):
        document = edit.set_key(document, f"nodelist.node.{position}.ring1_addr", addresses[1]).document
    verify_join(document.text)
    assert len(document.sections("totem.interface")) == 2
