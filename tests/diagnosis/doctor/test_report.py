"""Reports (round trip, redaction, HTML escaping), archives of other tools, and diagnosis of a past time."""

import io
import json
import string
import tracemalloc
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from html.parser import HTMLParser
from random import Random
from time import time

import pytest

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.cluster.phrasing import format_clock
from corotui.cluster.redaction import REDACTED
from corotui.diagnosis.doctor.examine import examine
from corotui.diagnosis.doctor.report import Bundle, PastChange, read_document, render_page, write_document
from corotui.diagnosis.doctor.saved import archives as archive_reader
from corotui.diagnosis.doctor.saved import past_time as past_events
from corotui.diagnosis.doctor.saved.archive_findings import diagnose_archive
from corotui.diagnosis.doctor.saved.archives import ArchivedNode
from corotui.diagnosis.doctor.saved.past_time import diagnose_past
from corotui.diagnosis.incidents.live.change_records import package_events
from corotui.diagnosis.incidents.model import LoggedChange, LoggedChangeKind
from corotui.errors import FileError, NodeUnreachableError
from corotui.logs import limits
from corotui.logs.files.unpack import is_archive
from corotui.logs.messages.explain import find_message
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.history.legacy import legacy_event
from corotui.ssh.fanout import Shells
from tests.support import reviews
from tests.support.archives import archive
from tests.support.doctor_assertions import in_order, nodes_in, numbers_in
from tests.support.hostile_text import HOSTILE
from tests.support.recorded_evidence import CLUSTER, RecordedNode, conf_of, cut_off, no_sleep, recorded_nodes
from tests.support.secrets.forms import Needles, Secret

Nodes = dict[str, RecordedNode]
NFT = (
    "table inet t {\n\tchain i {\n\t\ttype filter hook input priority filter; policy accept;\n"
    "\t\tudp dport 5405 drop\n\t}\n}\n# rc 0"
)


async def bundle_of(nodes: Nodes) -> tuple[Bundle, tuple[Finding, ...]]:
    conf = conf_of(nodes["node1"])
    found = await examine(Shells(nodes), cluster=CLUSTER, conf=conf, sleep=no_sleep)
    history = (PastChange(1.0, "Rollout to 3 nodes: done", ("node3 added",)),)
    return Bundle(CLUSTER, found.nodes, conf, 1.7e9, "1.0", history), found.findings


@pytest.mark.parametrize("form", ["json", "html"])
@pytest.mark.parametrize("fault", ["none", "firewall", "split", "refused", "unreachable", "pause"])
async def test_stored_report_gives_same_findings(form: str, fault: str, nodes: Nodes) -> None:
    match fault:
        case "firewall":
            nodes["node3"].facts["nftables"] = NFT
            nodes["node1"].hears(node2=True, node3=True)
            nodes["node2"].hears(node1=True, node3=True)
            nodes["node3"].hears(node1=False, node2=False)
        case "split":
            cut_off(nodes)
        case "refused":
            nodes["node3"].stopped(active="failed", result="exit-code", status=8, test=8)
            nodes["node3"].doctor["test"] = (8, "parser error: /etc/corosync/corosync.conf:3: Missing closing brace")
        case "unreachable":
            nodes["node3"].error = NodeUnreachableError("No route to host", node="node3", stage="connect")
        case "pause":
            missed = f"stats.schedmiss.0.delay (flt) = 2500.5\nstats.schedmiss.0.timestamp (u64) = {int(time() * 1000)}"
            nodes["node3"].ring["stats"] = (0, f"{nodes['node3'].ring['stats'][1]}\n{missed}")
    bundle, findings = await bundle_of(nodes)
    text = write_document(bundle, findings) if form == "json" else render_page(bundle, findings)
    read = read_document(text.encode(), "x")
    assert read.diagnose().findings == findings
    assert (read.cluster.name, read.conf, read.history) == (CLUSTER.name, bundle.conf, bundle.history)
    assert bool(findings) == (fault != "none")


async def test_report_includes_the_review_and_can_still_be_diagnosed(nodes: Nodes) -> None:
    bundle, findings = await bundle_of(nodes)
    hostile = replace(reviews.DB, name="<script>db")
    bundle = replace(bundle, review=reviews.review(reviews.cluster(links=1, resources=(hostile,))))
    page = render_page(bundle, findings)
    assert json.loads(write_document(bundle, findings))["review"] == bundle.review.to_json()
    assert "&lt;script&gt;db" in page
    assert "<script>db" not in page
    assert read_document(page.encode(), "report.html").diagnose().findings == findings


async def test_pid_of_another_process_named_corosync_is_recovered_from_an_older_report(nodes: Nodes) -> None:
    document = json.loads(write_document(*await bundle_of(nodes)))
    process = "process 99 (named corosync, not its daemon)"
    document["nodes"][2]["facts"]["ports"] = [{"protocol": "udp", "address": "::", "port": 5405, "process": process}]
    [use] = read_document(json.dumps(document).encode(), "x").nodes[2].facts.ports
    assert use.lookalike_pid == 99


def planted(name: str, length: int) -> Secret:
    """Return a deterministic alphanumeric secret."""
    return Secret(name, "".join(Random(name).choices(string.ascii_letters + string.digits, k=length)).encode())


async def test_report_contains_no_secrets(nodes: Nodes) -> None:
    secrets = [planted(name, length) for name, length in (("key", 128), ("pem", 640), ("password", 24), ("token", 32))]
    key, pem, password, token = (secret.value.decode() for secret in secrets)
    for node in nodes.values():
        node.conf("totem {", f"totem {{\n    key: {key}")
    nodes["node1"].change("ring", "cmap", "totem.version", f"totem.key (str) = {key}\ntotem.version")
    lines = [
        f"Nov 22 06:38:09 node2 corosync[1]: key: {key}",
        "Nov 22 06:38:09 node2 corosync[1]: password={password}",
        f"Nov 22 06:38:09 node2 corosync[1]: PVEAPIToken=root@pam!x={token}",
        "-----BEGIN PRIVATE KEY-----",
        *(pem[start : start + 64] for start in range(0, 640, 64)),
        "-----END PRIVATE KEY-----",
    ]
    nodes["node2"].doctor["journal"] = (0, "\n".join(lines).replace("{password}", password))
    bundle, findings = await bundle_of(nodes)
    assert key.encode() in (bundle.conf or b"")
    needles = Needles(secrets)
    for text in (write_document(bundle, findings), render_page(bundle, findings)):
        assert needles.search(text.encode(), "report") == []
        assert REDACTED in text


class Tags(HTMLParser):
    """Collects the tags of an HTML page with their attributes."""

    def __init__(self, page: str) -> None:
        super().__init__()
        self.found: list[tuple[str, dict[str, str | None]]] = []
        self.feed(page)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.found.append((tag, dict(attrs)))


async def test_html_report_escapes_hostile_node_output(nodes: Nodes) -> None:
    attack = f"</script></pre><script>alert(1)</script><img src=x onerror=alert(1)>{HOSTILE}"
    nodes["node1"].doctor["journal"] = (0, f"corosync[1]: {attack}")
    nodes["node2"].conf("totem {", f"# {attack[:80]}\ntotem {{")
    bundle, findings = await bundle_of(nodes)
    page = render_page(bundle, findings)
    tags = Tags(page).found
    assert [attributes for tag, attributes in tags if tag == "script"] == [
        {"type": "application/json", "id": "corotui-report"}
    ]
    assert {name for _, attributes in tags for name in attributes} <= {
        "charset", "class", "content", "http-equiv", "id", "lang", "name", "type"
    }  # fmt: skip
    assert not set(HOSTILE) & set(page) - {" ", "\n", *string.printable[:94]}
    stored = read_document(page.encode(), "x").nodes
    assert stored[0].journal[0].startswith("corosync[1]: </script></pre><script>alert(1)</script><img src=")
    assert stored[1].conf == bundle.nodes[1].conf


WRONG = {"corotui_report": 1, "cluster": {"name": 1, "nodes": 3, "install": []}}


@pytest.mark.parametrize(
    "text", ["", "{", "[]", "<html></html>", '{"corotui_report": 2}', "[" * 100_000, json.dumps(WRONG)]
)
def test_invalid_report_raises_file_error(text: str) -> None:
    with pytest.raises(FileError, match="report"):
        read_document(text.encode(), "x")


START = "Nov 22 06:38:09 node1 corosync[12]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up\n"


def read_archive(data: bytes, path: str) -> tuple[ArchivedNode, ...]:
    return archive_reader.read_archive(io.BufferedReader(io.BytesIO(data)), path)


def sos(node: RecordedNode, log: str = "") -> bytes:
    """Return an `sos report` archive of a node, with the files that corotui reads."""
    top = f"sosreport-{node.node}-2026-11-22-abcdefg"
    tools = {"quorumtool": "quorumtool_-s", "cfgtool": "cfgtool_-s", "cmap": "cmapctl", "stats": "cmapctl_-m_stats"}
    return archive(
        {
            f"{top}/etc/corosync/corosync.conf": conf_of(node),
            f"{top}/etc/corosync/authkey": bytes(range(256)),
            f"{top}/sos_commands/host/hostname": f"{node.node}.example.com\n",
            f"{top}/var/log/cluster/corosync.log": START + log,
            **{
                f"{top}/sos_commands/corosync/corosync-{file}": node.ring[section][1] for section, file in tools.items()
            },
        }
    )


def severities(*archives: bytes) -> dict[str, str]:
    """Return the severity of each finding in the archives, by code."""
    nodes = [node for data in archives for node in read_archive(data, "x")]
    return {finding.code: finding.severity.value for finding in diagnose_archive(nodes)}


def test_archives_of_healthy_cluster_have_no_findings(nodes: Nodes) -> None:
    assert severities(*map(sos, nodes.values())) == {}
    assert severities(sos(nodes["node1"])) == {}, "missing nodes are not a fault"


def test_archive_of_isolated_node_shows_quorum_loss(nodes: Nodes) -> None:
    cut_off(nodes)
    found = severities(sos(nodes["node3"], "[TOTEM ] Token has not been received in 2737 ms\n"))
    assert found == {"majority-lost": "error", "link-down": "error", "token-late": "warning"}


def test_only_longest_log_in_archive_is_used(nodes: Nodes) -> None:
    line = "corosync[1]: [TOTEM ] Token has not been received in 2737 ms\n"
    top = "sosreport-x"
    data = archive(
        {
            f"{top}/var/log/cluster/corosync.log": line * 3,
            f"{top}/sos_commands/logs/journalctl_--no-pager": f"{line * 2}sshd[2]: x\n",
        }
    )
    (finding,) = diagnose_archive(read_archive(data, "x"))
    assert (finding.node, numbers_in(finding.evidence[0].source)) == (top, [3])
    assert find_message("token-late").next_steps[0] in finding.why


def test_different_confs_in_archives_are_reported(nodes: Nodes) -> None:
    nodes["node3"].conf("transport: knet", "transport: udpu")
    (finding,) = diagnose_archive([node for data in map(sos, nodes.values()) for node in read_archive(data, "x")])[:1]
    assert finding.node == "node3"
    assert severities(*map(sos, nodes.values())).keys() >= {"conf-differs"}


def test_crm_report_archive_yields_all_nodes(nodes: Nodes) -> None:
    files: dict[str, str | bytes] = {"crm_report-x/analysis.txt": "x"}
    for name, node in nodes.items():
        files[f"crm_report-x/{name}/corosync.conf"] = conf_of(node)
        files[f"crm_report-x/{name}/journal_corosync.log"] = START + "[KNET  ] link: host: 2 link: 0 is down\n" * 3
    data = archive(files, "w:bz2")
    assert [node.name for node in read_archive(data, "x")] == ["node1", "node2", "node3"]
    (finding,) = diagnose_archive(read_archive(data, "x"))
    assert (finding.code, numbers_in(finding.evidence[0].source)) == ("link-down", [3])
    assert nodes_in(finding.what)[-2:] == ["node2", "node3"]


def test_pacemaker_crm_report_yields_log_and_quorum_status(nodes: Nodes) -> None:
    cut_off(nodes)
    files = {
        "pcmk-x/node3/corosync.conf": conf_of(nodes["node3"]),
        "pcmk-x/node3/corosync.quorum": nodes["node3"].ring["quorumtool"][1],
        "pcmk-x/node3/journal.log": START + "corosync[1]: [TOTEM ] Token has not been received in 2737 ms\n",
    }
    assert severities(archive(files, "w:bz2")).keys() >= {"majority-lost", "token-late"}


def test_authkey_in_archive_is_not_read(nodes: Nodes) -> None:
    (node,) = read_archive(sos(nodes["node1"]), "x")
    assert bytes(range(256)).decode("latin-1") not in repr(node)


@pytest.mark.parametrize(
    ("data", "is_corrupt"),
    [
        (archive({"x/etc/passwd": "x"}), False),
        (archive({"x/etc/corosync/corosync.conf": "x"})[:100], True),
        (b"\x1f\x8b" + bytes(100), True),
    ],
)
def test_unusable_archive_raises_file_error(data: bytes, *, is_corrupt: bool) -> None:
    assert is_archive(data)
    with pytest.raises(FileError) as raised:
        read_archive(data, "x")
    assert (raised.value.__cause__ is not None) is is_corrupt


@pytest.mark.slow
def test_large_log_is_truncated_in_bounded_memory() -> None:
    """Keeping every line of a 64 MiB log with short lines would take more than 2 GB."""
    log = b"ab\n" * (2 << 20) + b"[TOTEM ] " + b"x" * (3 << 20) + b"\nlast"
    data = archive({"x/var/log/cluster/corosync.log": log}, "w:gz")
    tracemalloc.start()
    try:
        (node,) = read_archive(data, "x")
        assert tracemalloc.get_traced_memory()[1] < 60 << 20
    finally:
        tracemalloc.stop()
    assert len(node.log) == 20_000
    assert (len(node.log[-2]), node.log[-1]) == (600, "last")


def test_log_without_line_breaks_is_read_in_bounded_memory() -> None:
    data = archive({"x/var/log/cluster/corosync.log": b"x" * (40 << 20)}, "w:gz")
    tracemalloc.start()
    try:
        (node,) = read_archive(data, "x")
        assert tracemalloc.get_traced_memory()[1] < 10 << 20
    finally:
        tracemalloc.stop()
    assert len(node.log) == 1


@pytest.mark.parametrize(
    ("module", "limit", "value"),
    [
        (limits, "MAX_MEMBERS", 2),
        (limits, "MAX_UNPACKED", 100_000),
        (archive_reader, "MAX_NODES", 2),
        (archive_reader, "MAX_KEPT", 100_000),
    ],
)
def test_archive_over_a_limit_is_refused(monkeypatch, module, limit, value) -> None:
    data = archive(
        {f"report/node{number}/sysinfo.txt": "x" * 50_000 for number in range(3)} | {"r/n/corosync.conf": "x"}
    )
    assert read_archive(data, "x")
    monkeypatch.setattr(module, limit, value)
    with pytest.raises(FileError) as raised:
        read_archive(data, "x")
    assert isinstance(raised.value.__cause__, limits.InputLimitError)


def test_archive_with_oversized_header_is_refused() -> None:
    with pytest.raises(FileError) as raised:
        read_archive(archive({"x" * (9 << 20): "x"}, "w:gz"), "x")
    assert isinstance(raised.value.__cause__, limits.InputLimitError)


def test_corosync_conf_is_not_mistaken_for_an_archive() -> None:
    assert not is_archive(conf_of(recorded_nodes()["node1"]))


AT = 1_797_717_000.0
EVENTS = (
    legacy_event(AT - 200, "node1 joined", Severity.INFO, "node1"),
    legacy_event(AT - 9, "link 0 node1-node3 is down", Severity.WARNING),
    legacy_event(AT - 5, "node3 lost (no leave message)", Severity.WARNING, "node3", "2 members, quorum kept"),
    legacy_event(AT + 60, "node3 joined", Severity.INFO, "node3"),
)
DIGEST = "node3 corosync[7]:   [KNET  ] nsscrypto: Digest does not match. Check crypto key and configuration."
LOST = (
    "node1 corosync[7]:   [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), "
    "waiting 4380ms for consensus."
)


def test_past_event_includes_preceding_events_as_evidence() -> None:
    [found] = diagnose_past(AT, EVENTS, {})
    assert found.what == f"{EVENTS[2].text}, {format_clock(AT - 5)}."
    assert [item.text for item in found.evidence] == [
        f"{format_clock(AT - 9)} {EVENTS[1].text}",
        f"{format_clock(AT - 5)} {EVENTS[2].text}",
    ]


def test_cause_found_in_logs_is_listed_before_its_symptoms() -> None:
    found = diagnose_past(AT, EVENTS, {"node1": [LOST], "node3": [DIGEST]})
    assert [finding.node for finding in found] == ["node3", "node3", "node1"]
    assert "Digest does not match" in found[1].evidence[0].text


def test_diagnosis_of_a_past_time_without_failures_has_no_findings() -> None:
    assert diagnose_past(AT, EVENTS[:1], {"node1": ["corosync[7]: [MAIN  ] Completed service synchronization"]}) == ()


NAMES = {1: "node1", 2: "node2", 3: "node3"}


def logged(second: int, text: str) -> str:
    """Return a journal line with a timestamp `second` seconds after AT."""
    return f"{datetime.fromtimestamp(AT + second, UTC).isoformat()} node corosync[7]:   {text}"


def event_text(logs: Mapping[str, list[str]], kind: EventKind) -> str:
    """Return the text of the only event of this kind that the logs show."""
    [event] = [event for event in past_events._logged_events(logs, NAMES) if event.kind is kind]
    return event.text


def test_node_loss_is_reconstructed_from_logs() -> None:
    lines = [
        logged(4, "[TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)"),
        logged(4, "[TOTEM ] A new membership (1.30) was formed. Members left: 3"),
        logged(4, "[TOTEM ] Failed to receive the leave message. failed: 3"),
        logged(4, "[QUORUM] Members[2]: 1 2"),
    ]
    pause = logged(3, "[TOTEM ] Process pause detected for 4020 ms, flushing membership messages.")
    logs = {"node1": lines, "node2": lines, "node3": [pause]}
    found = diagnose_past(AT, (), logs, NAMES)
    assert [finding.code for finding in found] == [
        "ring-changed",
        "pause-detected",
        "processor-failed",
        "leave-unheard",
    ]
    assert found[0].node == "node3"
    assert in_order(found[0].what, event_text(logs, EventKind.NODE_LOST), format_clock(AT + 4))
    assert found[1].node == "node3"


def test_clean_stop_is_reported_with_shutdown_message() -> None:
    stop = logged(2, "[CFG   ] Node 3 was shut down by sysadmin")
    left = logged(3, "[TOTEM ] A new membership (1.30) was formed. Members left: 3")
    members = logged(3, "[QUORUM] Members[2]: 1 2")
    found = diagnose_past(AT, (), {"node1": [stop, left, members], "node2": [left, members], "node3": [stop]}, NAMES)
    assert [(finding.code, finding.node, finding.severity) for finding in found] == [
        ("ring-changed", "node3", Severity.INFO),
        ("shut-down-by-sysadmin", "node3", Severity.INFO),
    ]


def test_cluster_split_logged_by_all_nodes_is_reported_as_one_event() -> None:
    logs = {
        name: [
            logged(2, f"[TOTEM ] A new membership ({number}.9) was formed. Members left: 1 2 3"),
            logged(2, "[QUORUM] This node is within the non-primary component and will NOT provide any services."),
            logged(2, f"[QUORUM] Members[1]: {number}"),
        ]
        for number, name in NAMES.items()
    }
    first = diagnose_past(AT, (), logs, NAMES)[0]
    assert in_order(first.what, event_text(logs, EventKind.CLUSTER_SPLIT), format_clock(AT + 2))


@pytest.mark.parametrize("render", [write_document, render_page])
async def test_report_has_no_values_of_other_programs_but_their_errors(render, nodes: Nodes) -> None:
    bundle, _ = await bundle_of(nodes)
    error = "duplicate key value: vogelsang with 4111111111111111"
    line = f"2027-01-08T20:40:26+00:00 node1 orders[77]: {error}"
    node = replace(bundle.nodes[0], stack_log=(line,), daemon_logs={"pacemaker.service": (line,)})
    bundle = replace(bundle, nodes=(node, *bundle.nodes[1:]), history=(PastChange(1.0, "Restart: failed", (error,)),))
    finding = Finding(Severity.ERROR, "unknown", f'It failed ("{error}").', evidence=(Evidence(line),), basis=SEEN)
    text = render(bundle, (finding,))
    assert "vogelsang" not in text
    assert "4111111111111111" not in text
    assert read_document(text.encode(), "r").nodes[0].stack_log == (line.split("vogelsang")[0] + "… with …",)


async def test_report_keeps_the_versions_of_changed_packages(nodes: Nodes) -> None:
    bundle, findings = await bundle_of(nodes)
    (event,) = package_events("node1", "2027-01-08 20:40:26 upgrade nginx:amd64 1.26.3-3 1.26.3-3+deb13u12", UTC)
    change = LoggedChange(LoggedChangeKind.PACKAGE, "node1", event.at, f"upgrade {event.detail}", evidence=(event,))
    text = write_document(replace(bundle, changes=(change,)), findings)
    assert read_document(text.encode(), "r").changes == (change,)
