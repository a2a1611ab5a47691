"""For each diagnostic code, a file that triggers it and a nearly identical file that does not."""

from dataclasses import dataclass, field

from corotui.conf.host import Host
from corotui.conf.lint.context import Environment


@dataclass(frozen=True, slots=True)
class Example:
    """`bad` triggers the code. `good` differs only in the relevant detail and does not trigger it."""

    bad: bytes
    good: bytes
    corosync: str = "3.1.7"
    environment: Environment = field(default_factory=Environment)


def node(number: int, *lines: str, name: str | None = None, ring1: bool = False) -> str:
    """Return a standard node section with `lines` appended."""
    body = [f"name: {name or f'node{number}'}", f"nodeid: {number}", f"ring0_addr: 10.77.0.{number}"]
    body += [f"ring1_addr: 10.78.0.{number}"] if ring1 else []
    return "node {\n" + "\n".join([*body, *lines]) + "\n}"


NODES = (node(1), node(2), node(3))
CRYPTO = "crypto_cipher: aes256\ncrypto_hash: sha256"


def conf(
    totem: str = "",
    nodes: tuple[str, ...] = NODES,
    quorum: str = "provider: corosync_votequorum",
    rest: str = "",
    *,
    crypto: str = CRYPTO,
) -> bytes:
    """Return a complete file that is valid apart from the given parts."""
    parts = ["totem {\nversion: 2\ncluster_name: db\nconfig_version: 1", crypto, totem, "}"]
    parts += ["nodelist {", *nodes, "}"] if nodes else []
    parts += ["quorum {", quorum, "}"] if quorum else []
    return "\n".join([part for part in [*parts, rest] if part]).encode() + b"\n"


def proxmox_conf(totem: str = "", count: int = 3, *, ring1: bool = False, quorum: str = "", rest: str = "") -> bytes:
    """Return a file with the options that pvecm writes, and with the given additions."""
    usual = "interface {\nlinknumber: 0\n}\nip_version: ipv4-6\nlink_mode: passive"
    nodes = tuple(node(number, "quorum_votes: 1", ring1=ring1) for number in range(1, count + 1))
    provider = f"provider: corosync_votequorum\n{quorum}".strip()
    return conf(f"{usual}\n{totem}".strip(), nodes, provider, rest, crypto="secauth: on")


def subsystem_logging(*names: str) -> str:
    """Return a logging section that enables debug messages for each subsystem."""
    return "logging {\n" + "".join(f"logger_subsys {{\nsubsys: {name}\ndebug: on\n}}\n" for name in names) + "}"


SECOND_INTERFACE = "interface {\nlinknumber: 1\n}"
HOST = Host("node1", ("10.77.0.1",), {"node2": ("10.77.0.2",), "here": ("127.0.1.1",)}, 256, {"/k": 40}, ())
MACHINE = Environment(host=HOST)
KEYLESS = Environment(host=Host("node1", ("10.77.0.1",), {}, None))
KEYED = Environment(host=Host("node1", ("10.77.0.1",), {}, 256))
UNLISTED_HOST = Environment(host=Host("other", ("10.99.0.1",), {}, 256))
USERS = Environment(host=Host("node1", ("10.77.0.1",), {}, 256, users={"root": 0}, groups={"root": 0}))
DISK = Environment(host=Host("node1", ("10.77.0.1",), {}, 256, directories=("/var/log/cluster",)))
CLOUD = Environment(cloud="ec2")
HIGH_LATENCY = Environment(latency_ms=400.0)
TWO = (node(1), node(2))
FOUR = (node(1), node(2), node(3), node(4))
LINKS = (node(1, ring1=True), node(2, ring1=True))
VOTES = "provider: corosync_votequorum\n"
TWO_NODE = VOTES + "two_node: 1"
UDP2 = "totem {\nversion: 2\ncluster_name: db\nsecauth: off\nrrp_mode: active\n"
RINGS = UDP2 + "%s}\nnodelist {\nnode {\nring0_addr: 10.77.0.1\nring1_addr: 10.78.0.1\n}\n}\n"
SAME = "interface {\nringnumber: 0\nmcastaddr: 239.1.1.1\nmcastport: 5405\n}\ninterface {\nringnumber: 1\n"
DEVICE = "device {\nmodel: net\n%snet {\nhost: qnet\n}\n}"
LMS = DEVICE.replace("host", "algorithm: lms\nhost")


def swap(data: bytes, old: str, new: str) -> bytes:
    """Return the file with the first occurrence of `old` replaced."""
    assert old.encode() in data
    return data.replace(old.encode(), new.encode(), 1)


VALID = conf()

OLD = b"totem {\nversion: 2\nsecauth: off\ntransport: udpu\n%s\n"
OLD += b"interface {\nbindnetaddr: 10.77.0.0\nmcastport: 5405\n}\n}\n"

EXAMPLES: dict[str, Example] = {
    "line-too-long": Example(b"#" + b"x" * 510 + b"\n" + VALID, b"#" + b"x" * 509 + b"\n" + VALID),
    "section-name-missing": Example(VALID + b"{\n}\n", VALID + b"foo {\n}\n"),
    "after-open-brace": Example(swap(VALID, "totem {", "totem { t"), VALID),
    "around-close-brace": Example(VALID.rstrip() + b" end\n", VALID),
    "bare-word": Example(VALID + b"bogus\n", VALID + b"# bogus\n"),
    "brace-missing": Example(VALID.rstrip().removesuffix(b"}"), VALID),
    "brace-extra": Example(VALID + b"}\n", VALID),
    "path-too-long": Example(VALID + b"k" * 254 + b": 1\n", VALID + b"k" * 253 + b": 1\n"),
    "name-refused": Example(conf("to ken: 1"), conf("token: 3000")),
    "number": Example(conf("token: abc"), conf("token: 3000")),
    "choice": Example(conf("ip_version: ipv5"), conf("ip_version: ipv4")),
    "member-option": Example(
        conf("interface {\nmember {\naddr: 10.1.1.1\n}\n}"), conf("interface {\nmember {\nmemberaddr: 10.1.1.1\n}\n}")
    ),
    "uidgid-option": Example(conf(rest="uidgid {\nuser: root\n}"), conf(rest="uidgid {\nuid: root\n}")),
    "identity": Example(conf(rest="uidgid {\nuid: nobody9\n}"), conf(rest="uidgid {\nuid: root\n}"), environment=USERS),
    "subsys-missing": Example(
        conf(rest="logging {\nlogger_subsys {\ndebug: off\n}\n}"),
        conf(rest="logging {\nlogger_subsys {\nsubsys: TOTEM\ndebug: off\n}\n}"),
    ),
    "daemon-name-missing": Example(
        conf(rest="logging {\nlogging_daemon {\ndebug: off\n}\n}"),
        conf(rest="logging {\nlogging_daemon {\nname: corosync\ndebug: off\n}\n}"),
    ),
    "nested-refused": Example(conf(rest="uidgid {\nsub {\n}\n}"), conf(rest="uidgid {\nuid: 5\n}"), corosync="3.1.10"),
    "node-address-missing": Example(
        conf(nodes=("node {\nnodeid: 1\n}",)), conf(nodes=("node {\nring0_addr: 10.77.0.1\n}",)), corosync="2.4.6"
    ),
    "logging": Example(conf(rest="logging {\nto_syslog: maybe\n}"), conf(rest="logging {\nto_syslog: yes\n}")),
    "state-dir": Example(
        conf(rest="system {\nstate_dir: /nowhere\n}"),
        conf(rest="system {\nstate_dir: /var/log/cluster\n}"),
        environment=DISK,
    ),
    "transport": Example(conf("transport: tcp"), conf("transport: knet")),
    "crypto-hash": Example(conf(crypto="crypto_cipher: aes256"), conf()),
    "crypto-required": Example(
        conf(crypto="crypto_cipher: aes256\ncrypto_hash: sha256\nsecauth: off").replace(b"crypto_hash: sha256\n", b""),
        conf(),
        corosync="main",
    ),
    "crypto-transport": Example(conf("transport: udpu"), conf("transport: udpu", crypto="")),
    "key-unreadable": Example(VALID, conf(crypto=""), environment=KEYLESS),
    "key-short": Example(conf("keyfile: /k"), conf(), environment=MACHINE),
    "key-length": Example(conf(f"key: {'k' * 126}"), conf(f"key: {'k' * 127}")),
    "link-mode": Example(conf("link_mode: fast"), conf("link_mode: active")),
    "rrp-mode": Example(conf("rrp_mode: fast"), conf("rrp_mode: active"), corosync="2.4.6"),
    "link-number": Example(
        conf(nodes=(node(1, "ring8_addr: 10.9.0.1"),)), conf(nodes=(node(1, "ring7_addr: 10.9.0.1"),))
    ),
    "bindnet-address": Example(
        conf("interface {\nlinknumber: 1\nbindnetaddr: 10.78.0.0/24\n}"),
        conf("interface {\nlinknumber: 1\nbindnetaddr: 10.78.0.0\n}"),
    ),
    "mcast-address": Example(
        conf("transport: udp\ninterface {\nmcastaddr: 10.1.1.1\n}", crypto=""),
        conf("transport: udp\ninterface {\nmcastaddr: 239.1.1.1\n}", crypto=""),
    ),
    "mcast-family": Example(
        conf("transport: udp\nip_version: ipv6-4\ninterface {\nmcastaddr: ff15::1\n}", crypto=""),
        conf("transport: udp\nip_version: ipv6-4\ninterface {\nmcastaddr: 239.1.1.1\n}", crypto=""),
    ),
    "mcast-missing": Example(
        swap(conf("transport: udp", crypto=""), "cluster_name: db\n", ""), conf("transport: udp", crypto="")
    ),
    "node-address": Example(
        conf(nodes=(node(1), node(2).replace("10.77.0.2", "node9"))),
        conf(nodes=(node(1), node(2).replace("10.77.0.2", "node2"))),
        environment=MACHINE,
    ),
    "knet-transport": Example(conf("interface {\nknet_transport: tcp\n}"), conf("interface {\nknet_transport: udp\n}")),
    "nodeid-missing": Example(conf(nodes=(node(1), node(2).replace("nodeid: 2\n", ""))), conf(nodes=TWO)),
    "nodeid-range": Example(
        conf(nodes=(node(1), node(2).replace("nodeid: 2", "nodeid: 65536"))),
        conf(nodes=(node(1), node(2).replace("nodeid: 2", "nodeid: 65535"))),
    ),
    "nodeid-twice": Example(conf(nodes=(node(1), node(2).replace("nodeid: 2", "nodeid: 1"))), conf(nodes=TWO)),
    "no-links": Example(conf(nodes=("node {\nname: node1\nnodeid: 1\n}",)), conf()),
    "nodelist-missing": Example(conf(nodes=()), conf()),
    "older-release": Example(
        conf("transport: udpu\ninterface {\nbindnetaddr: 10.77.0.0\n}", nodes=(), crypto=""),
        conf("transport: udpu", crypto=""),
    ),
    "transport-ends": Example(conf("transport: udpu", crypto=""), conf("transport: knet")),
    "not-in-nodelist": Example(VALID, swap(VALID, "name: node2", "name: other"), environment=UNLISTED_HOST),
    "port-missing": Example(
        conf("interface {\nmcastport: 0\n}", nodes=(), quorum="", crypto="").replace(
            b"}\n}", b"bindnetaddr: 10.77.0.1\n}\n}"
        ),
        conf("interface {\nmcastport: 5405\n}", nodes=(), quorum="", crypto="").replace(
            b"}\n}", b"bindnetaddr: 10.77.0.1\n}\n}"
        ),
    ),
    "ttl": Example(conf("interface {\nttl: 5\n}"), conf("interface {\nttl: 1\n}")),
    "link-priority": Example(
        conf("transport: udpu\ninterface {\nknet_link_priority: 5\n}", crypto=""),
        conf("transport: udpu\ninterface {\nknet_link_priority: 1\n}", crypto=""),
    ),
    "version": Example(swap(VALID, "version: 2\n", ""), VALID),
    "timer": Example(conf("join: 29"), conf("join: 30")),
    "name-missing": Example(
        conf(nodes=(LINKS[0], LINKS[1].replace("name: node2\n", ""))), conf(nodes=LINKS, quorum=TWO_NODE)
    ),
    "link-count": Example(conf(nodes=(LINKS[0], node(2))), conf(nodes=LINKS)),
    "families": Example(conf(nodes=(node(1), node(2).replace("10.77.0.2", "fd99::2"))), conf(nodes=(node(1), node(2)))),
    "too-many-links": Example(
        conf("transport: udpu", nodes=LINKS, crypto=""), conf("transport: udpu", nodes=TWO, crypto="")
    ),
    "priority": Example(conf(rest="system {\npriority: high\n}"), conf(rest="system {\npriority: max\n}")),
    "compatibility": Example(
        b"compatibility: openais\n" + conf(nodes=(), quorum=""),
        b"compatibility: whitetank\n" + conf(nodes=(), quorum=""),
        corosync="1.4.10",
    ),
    "service-name": Example(
        OLD % b"" + b"service {\nver: 0\n}\n", OLD % b"" + b"service {\nname: pacemaker\n}\n", corosync="1.4.10"
    ),
    "quorum-provider": Example(conf(quorum="provider: bogus"), conf()),
    "quorum-nodes": Example(conf(nodes=()), conf(nodes=(), quorum=VOTES + "expected_votes: 3"), corosync="2.4.6"),
    "two-node-device": Example(
        conf(nodes=TWO, quorum=f"{TWO_NODE}\n{DEVICE % ''}"), conf(nodes=TWO, quorum=f"{VOTES}{DEVICE % ''}")
    ),
    "tie-breaker-odd": Example(
        conf(quorum=VOTES + "auto_tie_breaker: 1\nlast_man_standing: 1"),
        conf(quorum=VOTES + "auto_tie_breaker: 1\nlast_man_standing: 1\nwait_for_all: 1"),
    ),
    "device-conflict": Example(
        conf(quorum=f"{VOTES}last_man_standing: 1\n{DEVICE % ''}"),
        conf(quorum=f"{VOTES}last_man_standing: 0\n{DEVICE % ''}"),
    ),
    "device-votes": Example(
        conf(nodes=(*TWO, node(3, "quorum_votes: 2")), quorum=VOTES + LMS % ""),
        conf(nodes=(*TWO, node(3, "quorum_votes: 2")), quorum=VOTES + LMS % "votes: 2\n"),
    ),
    "unknown-option": Example(conf(quorum=VOTES + "two_nodes: 1"), conf(quorum=VOTES + "two_node: 0")),
    "other-release-option": Example(conf("rrp_mode: passive"), conf("link_mode: passive")),
    "unknown-section": Example(conf(rest="logings {\n}"), conf(rest="logging {\n}")),
    "other-release-section": Example(conf(rest="service {\nname: pacemaker\n}"), VALID),
    "set-twice": Example(conf("token: 3000\ntoken: 4000"), conf("token: 4000")),
    "second-nodelist": Example(VALID + b"nodelist {\n}\n", VALID),
    "mail-encoding": Example(VALID.replace(b" ", b"=20"), VALID),
    "html": Example(b"<pre>" + VALID.replace(b"\n", b"<br/>\n") + b"</pre>", VALID),
    "invisible": Example(swap(VALID, "10.77", "10.\u200b77"), VALID),
    "quotes": Example(swap(VALID, "cluster_name: db", 'cluster_name: "db"'), VALID),
    "semicolons": Example(VALID.replace(b": 1\n", b": 1;\n"), VALID),
    "capitals": Example(VALID.title(), VALID),
    "no-braces": Example(b"totem:\n  version: 2\nquorum:\n  provider: corosync_votequorum\n", VALID),
    "merge-conflict": Example(b"<<<<<<< HEAD\n" + VALID, VALID),
    "name-unusable": Example(swap(VALID, "node2", "node 2"), swap(VALID, "node2", "10.77.0.2")),
    "nodeid-zero": Example(
        conf("transport: udpu", nodes=(node(1), node(2).replace("nodeid: 2", "nodeid: 0"))),
        conf("transport: udpu", nodes=TWO),
    ),
    "address-link-local": Example(
        conf(nodes=[node(number).replace("10.77.0.", "fe80::") for number in (1, 2)]),
        conf(nodes=[node(number).replace("10.77.0.", "fd00::") for number in (1, 2)]),
    ),
    "node-unknown": Example(
        conf(quorum=VOTES + "wait_for_all: 1\nauto_tie_breaker: 1\nauto_tie_breaker_node: 1 9"),
        conf(quorum=VOTES + "wait_for_all: 1\nauto_tie_breaker: 1\nauto_tie_breaker_node: 1 3"),
    ),
    "address-short": Example(swap(VALID, "10.77.0.2", "10.77.2"), VALID),
    "trailing-comment": Example(swap(VALID, "cluster_name: db", "cluster_name: db # it"), VALID),
    "odd-blank": Example(VALID.replace(b"version: 2", b"version:\xc2\xa02", 1), VALID),
    "file-too-large": Example(b"a {\n" * 1001, b"a {\n" * 1000),
    "empty-file": Example(b"\n", VALID),
    "line-ends": Example(VALID.replace(b"\n", b"\r"), VALID.replace(b"\n", b"\r\n")),
    "line-marks": Example(VALID.replace(b"\n", b"\n> ").join((b"> ", b"")), VALID),
    "double-braces": Example(VALID.replace(b"{", b"{{").replace(b"}", b"}}"), VALID),
    "lonely-brace": Example(VALID.replace(b" {", b"\n{"), VALID),
    "equals-signs": Example(VALID.replace(b": ", b" = "), VALID),
    "one-line": Example(VALID.replace(b"\n", b" "), VALID),
    "shell-line": Example(b"root@node1:~# cat corosync.conf\n" + VALID, VALID),
    "template-variable": Example(swap(VALID, "cluster_name: db", "cluster_name: {{ name }}"), VALID),
    "byte-order-mark": Example(b"\xef\xbb\xbf" + VALID, VALID),
    "utf-16": Example(VALID.decode().encode("utf-16"), VALID),
    "empty-value": Example(swap(VALID, "cluster_name: db", "cluster_name:"), VALID),
    "value-ignored": Example(conf("block_unlisted_ips: maybe"), conf("block_unlisted_ips: no")),
    "out-of-range": Example(conf(quorum=VOTES + "wait_for_all: 2"), conf(quorum=VOTES + "wait_for_all: 1")),
    "ignored-by-transport": Example(
        conf("transport: udpu\nknet_pmtud_interval: 20", crypto=""), conf("transport: knet\nknet_pmtud_interval: 20")
    ),
    "ignored-with-nodelist": Example(
        conf("interface {\nbindnetaddr: 10.77.0.0\n}"), conf("interface {\nmcastport: 5405\n}")
    ),
    "name-twice": Example(conf(nodes=(node(1), node(2, name="node1"))), conf(nodes=TWO)),
    "address-twice": Example(conf(nodes=(node(1), node(2).replace("77.0.2", "77.0.1"))), conf(nodes=TWO)),
    "address-octal": Example(
        conf(nodes=(node(1), node(2).replace("77.0.2", "77.0.012"))),
        conf(nodes=(node(1), node(2).replace("77.0.2", "77.0.12"))),
    ),
    "links-swapped": Example(
        conf(nodes=(*LINKS, node(3, "ring1_addr: 10.77.0.3").replace("_addr: 10.77.0.3", "_addr: 10.78.0.3", 1))),
        conf(nodes=(*LINKS, node(3, ring1=True))),
    ),
    "address-loopback": Example(
        conf(nodes=(node(1), node(2).replace("10.77.0.2", "here"))),
        conf(nodes=(node(1), node(2).replace("10.77.0.2", "node2"))),
        environment=MACHINE,
    ),
    "address-is-name": Example(conf(nodes=(node(1), node(2).replace("10.77.0.2", "node2"))), conf(nodes=TWO)),
    "address-elsewhere": Example(
        conf(nodes=(node(1).replace("77.0.1", "77.0.9"), node(2))), conf(nodes=TWO), environment=MACHINE
    ),
    "addresses-one-network": Example(
        conf(nodes=tuple(section.replace("10.78.0.", "10.77.0.10") for section in LINKS)), conf(nodes=LINKS)
    ),
    "many-nodes": Example(
        conf(nodes=tuple(node(n) for n in range(1, 34))), conf(nodes=tuple(node(n) for n in range(1, 33)))
    ),
    "link-unused": Example(
        conf("interface {\nlinknumber: 1\nmcastport: 5407\n}"), conf("interface {\nlinknumber: 0\nmcastport: 5407\n}")
    ),
    "ringnumber": Example(conf("interface {\nringnumber: 0\n}"), conf("interface {\nlinknumber: 0\n}")),
    "quorum-missing": Example(conf(quorum=""), conf()),
    "two-node-missing": Example(conf(nodes=TWO), conf(nodes=TWO, quorum=TWO_NODE)),
    "two-node-nodes": Example(conf(quorum=TWO_NODE), conf(nodes=TWO, quorum=TWO_NODE)),
    "two-node-tie-breaker": Example(
        conf(nodes=TWO, quorum=TWO_NODE + "\nauto_tie_breaker: 1"), conf(nodes=TWO, quorum=TWO_NODE)
    ),
    "wait-for-all-off": Example(
        conf(nodes=TWO, quorum=TWO_NODE + "\nwait_for_all: 0"), conf(nodes=TWO, quorum=TWO_NODE + "\nwait_for_all: 1")
    ),
    "tie-breaker-off": Example(
        conf(quorum=VOTES + "auto_tie_breaker: 1"), conf(nodes=FOUR, quorum=VOTES + "auto_tie_breaker: 1")
    ),
    "last-man-ineffective": Example(
        conf(quorum=VOTES + "last_man_standing: 1\nwait_for_all: 1"),
        conf(quorum=VOTES + "last_man_standing: 1\nwait_for_all: 1\nauto_tie_breaker: 1"),
    ),
    "last-man-without-wait": Example(
        conf(nodes=FOUR, quorum=VOTES + "last_man_standing: 1"),
        conf(nodes=FOUR, quorum=VOTES + "last_man_standing: 1\nwait_for_all: 1"),
    ),
    "downscale": Example(conf(quorum=VOTES + "allow_downscale: 1"), conf(quorum=VOTES + "allow_downscale: 0")),
    "no-effect": Example(conf("keyfile: /k", crypto=""), conf("keyfile: /k")),
    "brace-unopened": Example(swap(VALID, "quorum {\n", ""), VALID),
    "even-votes": Example(conf(nodes=FOUR), conf()),
    "expected-votes": Example(conf(quorum=VOTES + "expected_votes: 9"), conf(quorum=VOTES + "expected_votes: 3")),
    "device-cluster-name": Example(
        swap(conf(quorum=f"{VOTES}{DEVICE % ''}"), "cluster_name: db\n", ""), conf(quorum=f"{VOTES}{DEVICE % ''}")
    ),
    "device-value": Example(
        conf(quorum=VOTES + DEVICE.replace("qnet\n", "qnet\nalgorithm: LMS\n") % "votes: 2\n"),
        conf(quorum=VOTES + DEVICE.replace("qnet\n", "qnet\nalgorithm: lms\ntls: ON\n") % "votes: 2\n"),
    ),
    "device-ffsplit": Example(
        conf(nodes=TWO, quorum=VOTES + DEVICE % ""), conf(nodes=TWO, quorum=VOTES + DEVICE % "votes: 1\n")
    ),
    "device-host": Example(conf(quorum=VOTES + "device {\nmodel: net\n}"), conf(quorum=f"{VOTES}{DEVICE % ''}")),
    "consensus-short": Example(conf("token: 5000\nconsensus: 6779"), conf("token: 5000\nconsensus: 6780")),
    "token-short": Example(
        conf("token: 999", nodes=TWO, quorum=TWO_NODE), conf("token: 1000", nodes=TWO, quorum=TWO_NODE)
    ),
    "token-cloud": Example(conf("token: 29999"), conf("token: 30000"), environment=CLOUD),
    "token-latency": Example(VALID, conf("token: 10000"), environment=HIGH_LATENCY),
    "ping-timeout-long": Example(
        conf("interface {\nknet_ping_timeout: 3000\n}", nodes=LINKS),
        conf("interface {\nknet_ping_timeout: 2999\n}", nodes=LINKS),
    ),
    "ping-interval-long": Example(
        conf("interface {\nknet_ping_interval: 1000\nknet_ping_timeout: 1000\n}"),
        conf("interface {\nknet_ping_interval: 999\nknet_ping_timeout: 1000\n}"),
    ),
    "multicast-cloud": Example(
        conf("transport: udp", crypto=""), conf("transport: udpu", crypto=""), environment=CLOUD
    ),
    "multicast": Example(conf("transport: udp", crypto=""), conf("transport: udpu", crypto="")),
    "unencrypted": Example(conf(crypto=""), conf()),
    "cipher-ignored": Example(conf().replace(b"aes256", b"aes-256-cbc"), conf(), corosync="3.2.0"),
    "cipher-missing": Example(conf(crypto=""), conf(), corosync="3.2.0"),
    "weak-hash": Example(conf(crypto="crypto_cipher: aes256\ncrypto_hash: sha1"), conf()),
    "key-inline": Example(conf(f"key: {'k' * 127}"), conf()),
    "logfile-missing": Example(
        conf(rest="logging {\nto_logfile: yes\n}"), conf(rest="logging {\nto_logfile: yes\nlogfile: /var/log/c.log\n}")
    ),
    "logfile-unused": Example(
        conf(rest="logging {\nlogfile: /var/log/c.log\n}"),
        conf(rest="logging {\nto_logfile: yes\nlogfile: /var/log/c.log\n}"),
    ),
    "cluster-name-missing": Example(swap(VALID, "cluster_name: db\n", ""), VALID),
    "config-version-missing": Example(swap(VALID, "config_version: 1\n", ""), VALID),
    "crash": Example(
        conf("interface {\nknet_transport: udp\nsub {\n}\n}"), conf("interface {\nknet_transport: udp\n}\nsub {\n}")
    ),
    "window-size": Example(conf("window_size: 16368"), conf("window_size: 16367")),
    "send-join": Example(conf("send_join: 536870912"), conf("send_join: 536870911")),
    "first-node-nameless": Example(
        conf(nodes=("node {\nnodeid: 4\n}", *NODES)), conf(nodes=("node {\nnodeid: 4\nname: node4\n}", *NODES))
    ),
    "max-messages": Example(OLD % b"max_messages: 700", OLD % b"max_messages: 699", corosync="1.4.10"),
    "netmtu": Example(conf("netmtu: 90"), conf("netmtu: 1500")),
    "port-clash": Example(
        (RINGS % (SAME + "mcastaddr: 239.1.1.1\nmcastport: 5406\n}\n")).encode(),
        (RINGS % (SAME + "mcastaddr: 239.1.1.1\nmcastport: 5407\n}\n")).encode(),
        corosync="2.4.6",
    ),
    "section-in-node": Example(conf(nodes=(node(1, "sub {\nkey: 1\n}"),)), conf(nodes=(node(1, "key: 1"),))),
    "section-twice": Example(
        OLD % b"" + b"totem {\ntoken: 9000\n}\n", OLD % b"" + b"uidgid {\nuid: 1\n}\n" * 2, corosync="1.4.10"
    ),
    "dotted-name": Example(conf(rest="totem.token: 5000"), conf("token: 5000")),
    "subsys-unknown": Example(
        conf(rest="logging {\nlogger_subsys {\nsubsys: TOTOM\n}\n}"),
        conf(rest="logging {\nlogger_subsys {\nsubsys: TOTEM\n}\n}"),
    ),
    "link-twice": Example(
        conf("interface {\nmcastport: 5407\n}\ninterface {\nknet_link_priority: 2\n}", nodes=LINKS),
        conf("interface {\nmcastport: 5407\n}\ninterface {\nlinknumber: 1\nknet_link_priority: 2\n}", nodes=LINKS),
    ),
    "families-differ": Example(
        conf(nodes=tuple(section.replace("10.78.0.", "fd99::") for section in LINKS)), conf(nodes=LINKS)
    ),
    "old-name": Example(conf(rest="logging {\nto_file: no\n}"), conf(rest="logging {\nto_logfile: no\n}")),
    "single-node": Example(conf(nodes=(node(1),)), conf(nodes=TWO)),
    "no-votes": Example(
        conf(nodes=(node(1, "quorum_votes: 0"), node(2))), conf(nodes=(node(1, "quorum_votes: 1"), node(2)))
    ),
    "secauth": Example(conf("secauth: on"), conf(crypto="secauth: on")),
    "proxmox-syntax": Example(proxmox_conf("token:5000"), proxmox_conf("token: 5000")),
    "proxmox-section-repeated": Example(
        proxmox_conf(rest=subsystem_logging("KNET", "QUORUM")), proxmox_conf(rest=subsystem_logging("KNET"))
    ),
    "proxmox-interface": Example(proxmox_conf(ring1=True), proxmox_conf(SECOND_INTERFACE, ring1=True)),
    "proxmox-link": Example(proxmox_conf(SECOND_INTERFACE), proxmox_conf(SECOND_INTERFACE, ring1=True)),
    "proxmox-version": Example(b"# config_version: 0\n" + proxmox_conf(), b"# version: 0\n" + proxmox_conf()),
    "proxmox-watchdog": Example(proxmox_conf("token: 30000"), proxmox_conf("token: 10000")),
    "proxmox-two-node": Example(proxmox_conf(count=2, quorum="two_node: 1"), proxmox_conf(count=2)),
    "proxmox-latency": Example(proxmox_conf(), conf(), environment=Environment(latency_ms=20)),
    "sctp": Example(conf("interface {\nknet_transport: sctp\n}"), conf("interface {\nknet_transport: udp\n}")),
    "debug": Example(conf(rest="logging {\ndebug: on\n}"), conf(rest="logging {\ndebug: off\n}")),
}
