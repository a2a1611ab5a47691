"""Settings that crash corosync, or that its parser rejects although they have no effect."""

import pytest

from corotui.conf.check import check
from corotui.conf.document import parse
from corotui.conf.verdict import predict_verdict
from corotui.conf.version import parse_version
from tests.support.conf_examples import conf


@pytest.mark.parametrize(
    ("totem", "code", "start"),
    [
        ("window_size: 20000", "window-size", 134),
        ("window_size: 16368", "window-size", 134),
        ("window_size: 16367", None, "runs"),
        ("window_size: 8193\nmax_messages: 9000", "window-size", 134),
        ("window_size: 8192\nmax_messages: 9000", None, "runs"),
        ("netmtu: 0", None, "runs"),
        ("netmtu: 7", "netmtu", 15),
        ("netmtu: 10", "netmtu", 134),
        ("netmtu: 90", "netmtu", 136),
        ("netmtu: 9000", None, "runs"),
        ("netmtu: 2097243", "netmtu", 134),
        ("send_join: 1073741824", "send-join", 136),
    ],
)
def test_flow_control_value_beyond_limit_passes_config_test_but_fails_start(
    totem: str, code: str | None, start: int | str
) -> None:
    document = parse(conf(totem))
    assert [item.code for item in check(document) if item.severity == "error"] == ([code] if code else [])
    verdict = predict_verdict(document)
    assert (verdict.test, verdict.start) == (0, start)


@pytest.mark.parametrize(("release", "exit_code"), [("2.4.6", 139), ("3.1.9", 139), ("3.1.10", 0)])
def test_section_inside_logger_subsys_crashes_the_parser_before_3_1_10(release: str, exit_code: int) -> None:
    data = conf(rest="logging {\nlogger_subsys {\nsubsys: TOTEM\ndebug: off\ninner {\n}\n}\n}")
    assert predict_verdict(parse(data), release=parse_version(release)).test == exit_code


@pytest.mark.parametrize("release", ["2.4.6", "3.1.7", "3.1.10"])
@pytest.mark.parametrize(("number", "exit_code"), [(4294967294, 0), (4294967295, 8)])
def test_uid_of_minus_one_is_refused_even_without_host_facts(release: str, number: int, exit_code: int) -> None:
    data = conf(rest=f"uidgid {{\nuid: {number}\n}}")
    assert predict_verdict(parse(data), release=parse_version(release)).test == exit_code


@pytest.mark.parametrize("option", ["threads", "nodeid", "rrp_problem_count_timeout"])
def test_numeric_option_without_effect_is_still_validated(option: str) -> None:
    assert [item.code for item in check(parse(conf(f"{option}: -1")))] == ["number"]


def test_knet_on_corosync_2_is_an_error() -> None:
    found = check(parse(conf("transport: knet")), release=parse_version("2.4.6"))
    assert [item.code for item in found if item.severity == "error"] == ["transport"]
