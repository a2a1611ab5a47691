"""The alert rules and the dashboard's queries, evaluated by promtool on the series that the exporter renders."""

import json
import re
import subprocess
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest

from corotui.cli import exporter
from corotui.cli.definitions import COMMANDS
from corotui.cli.exporter.series import BackgroundResults
from corotui.monitor.events.kinds import EventKind
from corotui.monitor.expected import ExpectedRing
from corotui.monitor.membership import merge_views
from corotui.monitor.model import ClientAttempt, DeviceView, Ring
from corotui.monitor.services.check_result import CheckOutcome, ServiceCheckResult
from corotui.monitor.services.checks import with_checks
from corotui.monitor.services.probes import with_attempts
from corotui.stack.pacemaker.replica import ReplicaState
from corotui.stack.pacemaker.status import PacemakerStatus
from tests.support import changing_rings as rings
from tests.support import scrapes
from tests.support.command_line import CommandLine
from tests.support.programs import unpacked
from tests.support.ring_outputs import node_view
from tests.support.scrapes import recorded, text
from tests.support.stability import paused, with_past

RULES = Path(exporter.__file__).with_name("alerts.yml")
DASHBOARD = RULES.with_name("dashboard.json")
Promtool = Callable[..., None]
Scrapes = Sequence[str | None]
"""One response for each minute. None is a failed scrape, and the target is removed after the last one."""


def with_event(kind: EventKind, minute: int) -> str:
    return text(recorded("running"), background=BackgroundResults({(kind, "node3"): minute * 60.0}))


def small_cluster(count: int, **votes: object) -> str:
    names = rings.EXPECTED[:count]
    views = [replace(node_view(name, names), links=(), **votes) for name in names]
    return text(merge_views(views, ExpectedRing(names)))


def with_device(votes: int) -> str:
    device = DeviceView("qnetd", "ffsplit", True, True, bool(votes), votes)
    return small_cluster(2, total_votes=2 + votes, device=device)


def without_quorum(**others: bool) -> Ring:
    alone = node_view("node1", ("node1",), quorate=False)
    return rings.ring(alone, node_view("node2", **others), node_view("node3", **others))


OK = text(recorded("running"))
DOWN = text(recorded("stopped"))
UNREAD = text(scrapes.with_status(PacemakerStatus.UNKNOWN))
BLIND = text(scrapes.cluster(reachable=False, has_pacemaker=True))
NODE_LOST = text(rings.without_node3(node_view("node3", reachable=False)))
NO_QUORUM = text(without_quorum(running=False))
LINK_DOWN = text(rings.ring(rings.linked("node1", (1, "node2")), rings.linked("node2"), rings.linked("node3")))
NO_LOGS = text(recorded("running"), background=BackgroundResults(can_read_logs=False))
CALM = text(with_past(recorded("running"), scrapes.NOW))
UNSTABLE = text(with_past(recorded("running"), scrapes.NOW, *paused("node2", 50.0)))
FENCED = with_event(EventKind.NODE_FENCED, 2)
SERVICE_DOWN = "ClusterServiceDown cluster=db service=db state=down"
UNREADABLE = "ClusterServicesUnreadable cluster=db source=pacemaker"
EXPORTER_BLIND = "ClusterExporterBlind cluster=db source=corosync"
AT_RISK = "ClusterQuorumAtRisk cluster=db"
NODE_FENCED = "ClusterNodeFenced cluster=db node=node3"

CASES: dict[str, tuple[list[Scrapes], dict[int, list[str]]]] = {
    "healthy": ([[OK] * 20], {0: [], 19: []}),
    "first scrape": ([["", text(scrapes.cluster(has_pacemaker=True)), OK, OK]], {0: [], 1: [], 2: [], 3: []}),
    "service down": ([[OK, DOWN, DOWN, OK]], {1: [], 2: [SERVICE_DOWN], 3: []}),
    "no primary": ([[text(recorded("no-primary"))] * 2], {1: [SERVICE_DOWN]}),
    "service on an unfenced node": (
        [[text(recorded("unfenceable"))] * 2],
        {1: ["ClusterServiceDown cluster=db service=db state=unknown"]},
    ),
    "service stopped on purpose": (
        [
            [text(recorded(name))] * 20
            for name in ("disabled", "group-disabled", "dependency-disabled", "ticket-revoked")
        ],
        {19: []},
    ),
    "service deleted while down": ([[DOWN, DOWN, text(scrapes.with_status(PacemakerStatus.UNUSED))]], {2: []}),
    "outage outlasts a failing query": (
        [[DOWN, DOWN, UNREAD, UNREAD, UNREAD, OK]],
        {2: [SERVICE_DOWN], 4: [SERVICE_DOWN, UNREADABLE], 5: []},
    ),
    "outage outlasts a restart": ([[DOWN, DOWN, None, DOWN]], {2: [SERVICE_DOWN], 3: [SERVICE_DOWN]}),
    "past outage and a failing query": ([[DOWN, OK, UNREAD, UNREAD, UNREAD]], {3: [], 4: [UNREADABLE]}),
    "guest failed": (
        [[text(scrapes.proxmox("error"))] * 2],
        {1: ["ClusterServiceDown cluster=db service=vm:101 state=down"]},
    ),
    "guest stopped on purpose": ([[text(scrapes.proxmox("stopped"))] * 9], {8: []}),
    "guests unreadable": (
        [[text(scrapes.proxmox("started", is_current=False))] * 3],
        {2: ["ClusterServicesUnreadable cluster=db source=proxmox-ha"]},
    ),
    "Pacemaker stopped": (
        [[text(scrapes.with_status(PacemakerStatus.STOPPED))] * 3 + [OK]],
        {1: [], 2: ["ClusterPacemakerStopped cluster=db"], 3: []},
    ),
    "no successor": (
        [[text(scrapes.without_successor())] * 6 + [OK]],
        {4: [], 5: ["ClusterNoSuccessor cluster=db service=db"], 6: []},
    ),
    "broken replication": (
        [
            [
                text(scrapes.with_replica(ReplicaState(state)))
                for state in ("unknown", "behind", "disconnected", "catching-up")
            ]
        ],
        {1: [], 2: ["ClusterReplicationBroken cluster=db node=node2 resource=db"], 3: []},
    ),
    "blocked writes": (
        [[text(scrapes.with_replica(ReplicaState.IN_SYNC, blocks_writes=True))] * 2 + [OK]],
        {0: [], 1: ["ClusterServiceDown cluster=db service=db state=down", "ClusterWritesBlocked cluster=db"], 2: []},
    ),
    "failing probe": (
        [
            [text(with_attempts(scrapes.with_replica(ReplicaState.IN_SYNC), {"db": ClientAttempt("", "refused")}))] * 2
            + [OK]
        ],
        {0: [], 1: ["ClusterProbeFailed cluster=db", "ClusterServiceDown cluster=db service=db state=down"], 2: []},
    ),
    "probe that fails only for the exporter": (
        [
            [text(with_attempts(scrapes.with_replica(ReplicaState.IN_SYNC), {"db": ClientAttempt("", "no", "Open.")}))]
            * 2
        ],
        {0: [], 1: ["ClusterProbeFailed cluster=db"]},
    ),
    "check that fails": (
        [
            [
                text(
                    with_checks(
                        scrapes.with_replica(ReplicaState.IN_SYNC), [ServiceCheckResult("db", CheckOutcome.FAILED)]
                    )
                )
            ]
            * 2
        ],
        {0: [], 1: ["ClusterServiceDown cluster=db service=db state=down"]},
    ),
    "check that cannot run": (
        [
            [
                text(
                    with_checks(
                        scrapes.with_replica(ReplicaState.IN_SYNC), [ServiceCheckResult("db", CheckOutcome.NOT_RUN)]
                    )
                )
            ]
            * 6
        ],
        {4: [], 5: ["ClusterCheckNotRunning cluster=db service=db"]},
    ),
    "slow replication": (
        [[text(scrapes.with_replica(ReplicaState.CATCHING_UP))] * 31],
        {29: [], 30: ["ClusterReplicationSlow cluster=db node=node2 resource=db"]},
    ),
    "node lost": (
        [[NODE_LOST] * 16 + [OK]],
        {4: [], 5: [AT_RISK], 15: [AT_RISK, "ClusterNodeMissing cluster=db node=node3"], 16: []},
    ),
    "member without SSH": (
        [
            [text(rings.ring(node_view("node1"), *(node_view(name, reachable=False) for name in ("node2", "node3"))))]
            * 20
        ],
        {19: []},
    ),
    "one node, two_node and a voting device": (
        [
            [small_cluster(1, expected_votes=1, quorum=1)] * 9,
            [small_cluster(2, expected_votes=2, quorum=1)] * 9,
            [with_device(1)] * 9,
        ],
        {8: []},
    ),
    "device lost": ([[with_device(0)] * 6], {5: [AT_RISK]}),
    "quorum lost": ([[NO_QUORUM, NO_QUORUM, OK]], {0: [], 1: ["ClusterQuorumLost cluster=db"], 2: []}),
    "only a minority is reachable": ([[text(without_quorum(reachable=False))] * 3], {2: [EXPORTER_BLIND]}),
    "link down": ([[LINK_DOWN] * 3 + [OK]], {1: [], 2: ["ClusterLinkDown cluster=db link=1"], 3: []}),
    "token lost": ([[CALM, UNSTABLE, CALM]], {0: [], 1: ["ClusterUnstable cluster=db"], 2: []}),
    "fencing": ([[OK, OK] + [FENCED] * 17], {1: [], 2: [NODE_FENCED], 16: [NODE_FENCED], 17: []}),
    "fencing outlasts a restart": ([[OK, OK, FENCED, None, OK]], {3: [NODE_FENCED], 4: [NODE_FENCED]}),
    "fencing while the exporter was stopped": ([[OK, None, None, FENCED]], {3: [NODE_FENCED]}),
    "old fencing after a restart": ([[OK, None, with_event(EventKind.NODE_FENCED, -30)]], {2: []}),
    "reboot": ([[with_event(EventKind.NODE_REBOOTED, 0)] * 2], {1: []}),
    "fencing failed": (
        [[with_event(EventKind.FENCING_FAILED, 0)] * 16],
        {0: ["ClusterFencingFailed cluster=db node=node3"], 15: []},
    ),
    "blind": ([[BLIND] * 3 + [OK]], {1: [], 2: [EXPORTER_BLIND], 3: []}),
    "logs unreadable": (
        [[NO_LOGS] * 16 + [OK]],
        {14: [], 15: ["ClusterLogsUnreadable cluster=db source=logs"], 16: []},
    ),
    "exporter down": ([[OK, None, None, None, OK]], {2: [], 3: ["ClusterExporterDown cluster=db"], 4: []}),
    "exporter never up": ([[None] * 9], {8: ["ClusterExporterDown"]}),
    "no target": ([], {4: [], 5: ["ClusterExporterAbsent"]}),
    "target removed": (
        [[OK], [text(recorded("running"), "web")] * 9],
        {5: [], 6: ["ClusterExporterAbsent cluster=db"]},
    ),
    "exporter moved": ([[OK], [OK] * 9], {8: []}),
    "several clusters": (
        [[DOWN] * 3, [text(recorded("running"), "web")] * 3, [BLIND.replace('"db"', '"mail"')] * 3],
        {2: [SERVICE_DOWN, "ClusterExporterBlind cluster=mail source=corosync"]},
    ),
    "several clusters with one name": (
        [[OK] * 4, [UNREAD] * 4, [BLIND] * 4, [OK, None, None, None]],
        {3: [UNREADABLE, EXPORTER_BLIND, "ClusterExporterDown cluster=db"]},
    ),
}
"""The responses of each target, and all alerts that are firing at some minutes."""


@pytest.fixture(scope="module")
def promtool(tmp_path_factory: pytest.TempPathFactory) -> Promtool:
    program = unpacked("promtool", "prometheus", tmp_path_factory.mktemp("promtool"))

    def run(*words: object, stdin: str = "") -> None:
        done = subprocess.run([program, *map(str, words)], input=stdin, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr

    return run


@cache
def samples(response: str | None) -> dict[str, str]:
    """Return the value of each series that Prometheus stores for a response."""
    lines = [line.rsplit(" ", 1) for line in (response or "").splitlines() if not line.startswith("#")]
    return {"up{}": "0" if response is None else "1", **dict(lines)}


def input_series(targets: Sequence[Scrapes]) -> list[dict[str, str]]:
    series = []
    for number, responses in enumerate(targets):
        minutes = [*map(samples, responses), {}]
        for name in {name for minute in minutes for name in minute}:
            labeled = name.replace("{", f'{{job="corotui",instance="host{number}",', 1)
            series.append({"series": labeled, "values": " ".join(minute.get(name, "stale") for minute in minutes)})
    return series


def evaluate(promtool: Promtool, folder: Path, targets: Sequence[Scrapes], checks: Sequence[Mapping]) -> None:
    test = {"interval": "1m", "input_series": input_series(targets), "promql_expr_test": checks}
    path = folder / "test.json"  # JSON is also YAML
    path.write_text(json.dumps({"rule_files": [str(RULES)], "tests": [test]}))
    promtool("test", "rules", path)


def alert_labels(alert: str) -> dict[str, str]:
    return dict(word.split("=") for word in f"alertname={alert}".split())


@pytest.mark.slow
@pytest.mark.parametrize("case", CASES)
def test_exactly_the_expected_alerts_fire(case: str, promtool: Promtool, tmp_path: Path) -> None:
    targets, firing = CASES[case]
    query = 'count by (alertname, cluster, service, state, node, link, source, resource) (ALERTS{alertstate="firing"})'
    checks = []
    for minute, alerts in firing.items():
        labels = [",".join(f'{key}="{value}"' for key, value in alert_labels(alert).items()) for alert in alerts]
        expected = [{"labels": f"{{{pairs}}}", "value": 1} for pairs in labels]
        checks.append({"expr": query, "eval_time": f"{minute}m", "exp_samples": expected})
    evaluate(promtool, tmp_path, targets, checks)


def test_every_rule_is_tested_and_has_severity_summary_and_command() -> None:
    tested: dict[str, set[str]] = {}
    for _, firing in CASES.values():
        for alert in {alert for alerts in firing.values() for alert in alerts}:
            tested.setdefault(alert.split()[0], {"instance"}).update(alert_labels(alert))
    guide = (RULES.parents[2] / "guide/monitoring.md").read_text()
    for rule in RULES.read_text().split("- alert: ")[1:]:
        name = rule.split()[0]
        fields = dict(re.findall(r"^ +(\w+): (.+)", rule, re.MULTILINE))
        assert fields["severity"] in ("warning", "critical")
        assert set(re.findall(r"\$labels\.(\w+)", fields["summary"])) <= tested.pop(name)
        assert fields["command"].removeprefix("corotui ") in COMMANDS
        assert f"| `{name}` | {fields['severity']} |" in guide
    assert tested == {}


@pytest.mark.parametrize(("flag", "path"), [("--alert-rules", RULES), ("--dashboard", DASHBOARD)])
def test_command_prints_the_file_unchanged(flag: str, path: Path, run: CommandLine) -> None:
    assert run("serve-metrics", flag).out == path.read_text()


def everything() -> str:
    """Return a response in which every panel of the dashboard has something to show."""
    base = recorded("replica-down")
    nodes = (rings.linked("node1", (1, "node2"), retransmits=1), node_view("node2"), node_view("node3"))
    background = BackgroundResults({(EventKind.NODE_FENCED, "node3"): 0.0}, True, scrapes.REVIEW, 0.0)
    return text(replace(rings.ring(*nodes), pacemaker=base.pacemaker), background=background)


@pytest.mark.slow
def test_promtool_accepts_rules_and_metrics(promtool: Promtool) -> None:
    promtool("check", "rules", "--lint-fatal", RULES)
    promtool("check", "metrics", stdin=everything())


@pytest.mark.slow
def test_every_dashboard_query_returns_data_only_for_its_cluster(promtool: Promtool, tmp_path: Path) -> None:
    checks = []
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        for target in panel["targets"]:
            for cluster, expected in (("db", [{"labels": "{}", "value": 1}]), ("other", [])):
                query = target["expr"].replace("$cluster", cluster).replace("$__rate_interval", "5m")
                checks.append({"expr": f"group({query})", "eval_time": "2m", "exp_samples": expected})
    evaluate(promtool, tmp_path, [[everything()] * 3], checks)
