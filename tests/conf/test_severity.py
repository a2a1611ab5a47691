"""Only what endangers a cluster, or cannot do its job, is a warning or an error."""

import pytest

from corotui.conf.check import check, secondary_diagnostics
from corotui.conf.document import parse
from corotui.conf.likely_release import check_for_likely_release
from corotui.conf.version import parse_version
from tests.support.conf_examples import DEVICE, EXAMPLES, FOUR, LINKS, LMS, OLD, TWO, TWO_NODE, VOTES, conf, node, swap

LAST_MAN = VOTES + "last_man_standing: 1\nwait_for_all: 1\n"
HEURISTICS = DEVICE % "votes: 1\nheuristics {\n%s\n}\n"
PRIORITY = "interface {\nlinknumber: 1\nknet_link_priority: 5\n}"
MEMBER = "transport: udpu\ninterface {\nmember {\nmemberaddr: 10.77.0.%d\n}\n}"


def severities(data: bytes, code: str, release: str = "3.1.7") -> list[str]:
    return [item.severity for item in check(parse(data), release=parse_version(release)) if item.code == code]


@pytest.mark.parametrize(
    "code",
    [
        *("unencrypted", "transport-ends", "ignored-with-nodelist", "other-release-option", "other-release-section"),
        *("key-inline", "sctp", "many-nodes", "wait-for-all-off", "cipher-missing", "logfile-missing"),
    ],
)
def test_setting_of_a_working_cluster_is_a_note(code: str) -> None:
    assert severities(EXAMPLES[code].bad, code, EXAMPLES[code].corosync) == ["info"]


@pytest.mark.parametrize(
    ("code", "release", "harmless", "harmful"),
    [
        ("set-twice", "3.1.7", conf("token: 4000\ntoken: 4000"), conf("token: 9000\ntoken: 4000")),
        ("unknown-option", "3.1.7", conf(rest="logging {\ntags: enter\n}"), conf("timeout: 9000")),
        ("unknown-option", "3.1.7", conf("two_node: 0"), conf("two_node: 1")),
        ("unknown-section", "3.1.7", conf(rest="site {\nrack: 4\n}"), conf(rest="timers {\ntoken: 9000\n}")),
        ("other-release-option", "1.4.10", OLD % b"cluster_name: db", OLD % b"crypto_cipher: aes256"),
        ("ignored-with-nodelist", "2.4.6", conf(MEMBER % 1), conf(MEMBER % 9)),
        ("value-ignored", "3.1.7", conf(crypto="secauth: no"), conf(crypto="secauth: yes")),
        ("secauth", "3.1.7", conf("secauth: on"), conf(crypto="secauth: on\ncrypto_cipher: none\ncrypto_hash: none")),
        (
            "logfile-missing",
            "3.1.7",
            conf(rest="logging {\nto_logfile: yes\n}"),
            conf(rest="logging {\nto_logfile: yes\nto_syslog: no\n}"),
        ),
        ("last-man-ineffective", "3.1.7", conf(nodes=FOUR, quorum=LAST_MAN), conf(quorum=LAST_MAN)),
        (
            "last-man-ineffective",
            "3.1.7",
            conf(nodes=TWO, quorum=LAST_MAN + "two_node: 1"),
            conf(nodes=(*FOUR, node(5, "quorum_votes: 2")), quorum=LAST_MAN + "auto_tie_breaker: 1"),
        ),
        (
            "downscale",
            "3.1.7",
            conf(nodes=(), quorum=VOTES + "allow_downscale: 1\nexpected_votes: 3"),
            conf(quorum=VOTES + "allow_downscale: 1"),
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_severity_depends_on_the_consequence(code: str, release: str, harmless: bytes, harmful: bytes) -> None:
    assert severities(harmless, code, release) == ["info"]
    assert severities(harmful, code, release) == ["warning"]


@pytest.mark.parametrize(
    ("consensus", "count", "severity"), [(3600, 3, "info"), (3000, 2, "info"), (2999, 2, "error"), (3600, 4, "error")]
)
def test_consensus_is_an_error_only_clearly_below_the_token_timeout(consensus: int, count: int, severity: str) -> None:
    data = conf(f"token: 3000\nconsensus: {consensus}", nodes=FOUR[:count])
    assert severities(data, "consensus-short") == [severity]


@pytest.mark.parametrize(
    ("key", "release", "data"),
    [
        ("knet_link_priority", "3.1.7", conf(f"link_mode: active\n{PRIORITY}", LINKS, TWO_NODE)),
        ("keyfile", "3.1.7", conf("keyfile: /k", crypto="")),
        ("secauth", "3.0.1", conf(crypto="secauth: on")),
        ("heartbeat_failures_allowed", "3.1.7", conf("heartbeat_failures_allowed: 5")),
        ("token_retransmit", "3.1.7", conf("token_retransmit: 4000\nhold: 100")),
        ("hold", "3.1.7", conf("hold: 4000")),
        ("ttl", "2.4.6", conf("interface {\nttl: 0\n}")),
        ("knet_compression_level", "3.1.7", conf("knet_compression_level: 5")),
        ("votes", "3.1.7", conf(quorum=VOTES + "votes: 2")),
        ("wait_for_all", "3.1.7", conf(quorum="provider: corosync_ykd\nwait_for_all: 1")),
        ("auto_tie_breaker", "2.3.4", conf(nodes=FOUR, quorum=VOTES + "auto_tie_breaker: 1")),
        ("two_node", "2.4.6", conf(nodes=(), quorum=TWO_NODE + "\nexpected_votes: 3")),
        ("device", "3.1.7", conf(quorum=VOTES + "device {\nnet {\nhost: qnet\n}\n}")),
        ("votes", "3.1.7", conf(quorum=VOTES + LMS % "votes: 0\n")),
        ("votes", "3.1.7", conf(quorum=VOTES + LMS % "votes: 1\n")),
        ("host", "3.1.7", conf(quorum=VOTES + (LMS % "").replace("qnet", "10.77.0.1"))),
        ("mode", "3.1.7", conf(nodes=TWO, quorum=VOTES + HEURISTICS % "mode: on")),
        ("exec_ping", "3.1.7", conf(nodes=TWO, quorum=VOTES + HEURISTICS % "exec_ping: /bin/true")),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_setting_that_cannot_do_its_job_is_a_warning_on_its_line(key: str, release: str, data: bytes) -> None:
    document = parse(data)
    (found,) = (item for item in check(document, release=parse_version(release)) if item.code == "no-effect")
    assert (found.severity, document.lines[found.line - 1].key) == ("warning", key)


@pytest.mark.parametrize(
    ("release", "data"),
    [
        ("3.1.7", conf(PRIORITY, LINKS, TWO_NODE)),
        ("3.0.2", conf(crypto="secauth: on")),
        ("3.1.7", conf("heartbeat_failures_allowed: 3")),
        ("2.3.5", conf(nodes=FOUR, quorum=VOTES + "auto_tie_breaker: 1")),
        ("3.1.7", conf(nodes=FOUR, quorum=LAST_MAN + "auto_tie_breaker: 1\nlast_man_standing_window: 20000")),
        ("3.1.7", conf(quorum=VOTES + LMS % "")),
        ("3.1.7", conf(nodes=TWO, quorum=VOTES + HEURISTICS % "mode: on\nexec_ping: /bin/true")),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_setting_that_does_its_job_is_not_reported(release: str, data: bytes) -> None:
    assert {item.code for item in check(parse(data), release=parse_version(release))} <= {"multicast"}


@pytest.mark.parametrize("loop", ["{% for n in nodes %}", "<% @nodes.each do |n| -%>", "{# the nodes #}"])
def test_template_is_not_taken_for_a_file_of_an_older_release(loop: str) -> None:
    document = parse(conf("transport: udpu\ninterface {\nringnumber: 0\nbindnetaddr: 10.77.0.0\n}", nodes=(loop,)))
    _, found = check_for_likely_release(document)
    assert found == check(document)
    assert [item.code for item in found] == ["template-variable"]
    assert secondary_diagnostics(document, found) == ()


@pytest.mark.parametrize(
    ("data", "major"),
    [
        (OLD % b"" + b"service {\nname: pacemaker\nver: 1\nuse_logd: no\n}\n", None),
        (swap(OLD % b"", "udpu", "udp").replace(b"mcastport", b"mcastaddr: 239.1.1.1\nmcastport"), 1),
        (conf("transport: udpu\nrrp_mode: passive", LINKS, TWO_NODE), 2),
        (conf("transport: udpu\ninterface {\nringnumber: 0\n}", crypto=""), 3),
        (conf("transport: udpu").replace(b"\nname: ", b"\n# "), 2),
    ],
    ids=range(5),
)
def test_working_file_is_checked_for_the_release_that_accepts_it(data: bytes, major: int | None) -> None:
    release, found = check_for_likely_release(parse(data))
    if major is None:  # udpu without members works in no release
        assert [item.code for item in found if item.severity != "info"] == ["no-links"]
        return
    assert release.major == major
    assert {item.severity for item in found} == {"info"}
    assert ("older-release" in [item.code for item in found]) is (major < 3)


def test_mistake_in_a_file_without_signs_of_an_older_release_stays_an_error() -> None:
    release, found = check_for_likely_release(parse(conf("transport: udpu")))
    assert release.major == 3
    assert [item.code for item in found if item.severity == "error"] == ["crypto-transport"]
