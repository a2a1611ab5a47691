"""`review --from` and `doctor --from` with a CIB and the real tools."""

import os
import re
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.cli import exit_codes
from corotui.errors import FileError
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.stack.pacemaker import query
from corotui.stack.pacemaker.offline import local_shell, with_planned_actions
from corotui.stack.pacemaker.services import ServiceState
from tests.support.archives import archive
from tests.support.cibs import (
    GUEST,
    IN_GUEST,
    NODES,
    STATEFUL,
    Tools,
    ban,
    bundle,
    cib,
    clone,
    device,
    edited,
    element,
    examine,
    monitored,
    pairs,
    prefer,
    primitive,
    promotable,
    scores,
    with_result,
    without,
)
from tests.support.command_line import CommandLine, run
from tests.support.pacemaker_tools import for_release

__all__ = ["run"]
pytestmark = pytest.mark.root

CONF = (
    "totem {\nversion: 2\ntoken: 30000\n}\nquorum {\nprovider: corosync_votequorum\n}\nnodelist {\n"
    + "".join(f"node {{\nname: node{n}\nnodeid: {n}\nring0_addr: 192.0.2.{n}\n}}\n" for n in (1, 2, 3))
    + "}\n"
)
FAULTY = cib(primitive("db") + primitive("web"), ban("db", "node2", "node3") + ban("web", *NODES))
"""db can run only on node1, and web nowhere."""


def saved(tools: Tools, data: str | bytes, name: str = "cib.xml") -> Path:
    path = tools.folder / name
    path.write_bytes(for_release(tools.version, data).encode() if isinstance(data, str) else data)
    return path


def errors(document: dict) -> list[tuple[str, str]]:
    findings = [finding for finding in document["findings"] if finding["severity"] == "error"]
    return [(finding["code"], finding["place"] or finding["node"]) for finding in findings]


def test_commands_report_the_faults_of_a_cib(tools: Tools, run: CommandLine) -> None:
    path = saved(tools, tools.started(FAULTY))
    review = run.json("review", "--from", path, code=exit_codes.FAILED)
    assert (review["resilient"], errors(review)) == (False, [("failure-stops-service", "node1")])
    doctor = run.json("doctor", "--from", path, code=exit_codes.FAILED)
    assert (doctor["healthy"], errors(doctor)) == (False, [("resource-stopped", "web")])
    assert review["limits"]
    assert doctor["limits"]


def test_commands_read_the_cib_and_corosync_conf_of_an_archive(tools: Tools, run: CommandLine) -> None:
    files = {"report/node1/cib.xml": tools.started(FAULTY), "report/node1/corosync.conf": CONF}
    path = saved(tools, archive(files), "report.tar.xz")
    review = run.json("review", "--from", path, code=exit_codes.FAILED)
    assert errors(review) == [("failure-stops-service", "node1")]
    assert review["outcomes"][0]["fencing"][0]["earliest"] > 60  # the token timeout and the consensus timeout
    assert ("resource-stopped", "web") in errors(run.json("doctor", "--from", path, code=exit_codes.FAILED))


@pytest.mark.parametrize("status", ["", "Online: [ node1 node2 ]\nOFFLINE: [ node3 ]\n"])
def test_node_that_only_the_cib_lists_is_reported_once(tools: Tools, run: CommandLine, status: str) -> None:
    files = {
        "report/node1/cib.xml": tools.started(cib(primitive("db"), offline="node3")),
        "report/node1/corosync.conf": CONF.replace("node {\nname: node3\nnodeid: 3\nring0_addr: 192.0.2.3\n}\n", ""),
        "report/node1/crm_mon.txt": status,
    }
    findings = run.json("doctor", "--from", saved(tools, archive(files), "report.tar.xz"))["findings"]
    codes = [finding["code"] for finding in findings]
    assert (codes.count("pacemaker-remembers"), codes.count("node-offline")) == (1, 0)


def test_cib_without_status_is_reviewed_after_an_assumed_start(tools: Tools, run: CommandLine) -> None:
    text = without(cib(promotable() + primitive("web"), prefer("web", "node2")), "status")
    review = run.json("review", "--from", saved(tools, text))
    fates = [(item["service"], item["fate"]) for outcome in review["outcomes"] for item in outcome["services"]]
    assert sorted(fates) == [("db", "promoted"), ("web", "moves")]


@pytest.mark.parametrize("meta", [{}, {"container_attribute_target": "host"}], ids=["container", "host"])
async def test_assumed_start_promotes_a_bundle(tools: Tools, meta: dict[str, str]) -> None:
    store = bundle("store", primitive("db", STATEFUL, **meta), replicas=2, promoted_max=1)
    cluster = await tools.load(without(cib(store, nodes=2), "status"))
    assert cluster.is_assumed
    assert [(service.state, len(service.main.promoted)) for service in cluster.state.services] == [(ServiceState.UP, 1)]


async def test_comments_and_expired_rules_do_not_disable_fencing(tools: Tools) -> None:
    rule = f'<rule id="past" score="INFINITY">{element("date_expression", operation="lt", end="2020-01-01")}</rule>'
    disabled = {"stonith-enabled": "false"}
    comments = f'<!-- {pairs("cluster_property_set", disabled)} -->\n<!-- <primitive id="unfinished"> -->\n'
    text = tools.started(cib(primitive("db"), option_sets=pairs("cluster_property_set", disabled, rule)))
    cluster = await tools.load(text.replace("<crm_config>", f"<crm_config>{comments}"))
    assert (cluster.cib.config.is_fencing_enabled, cluster.state.fences) == (True, True)
    assert (await tools.simulate(cluster.cib, failing=("node1",))).fenced == ("node1",)


def test_commands_run_no_agent_and_contact_no_host(
    tools: Tools, run: CommandLine, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls = tools.folder / "calls"
    programs = tools.folder / "bin"
    agent = tools.folder / "ocf" / "resource.d" / "acme" / "store"
    for path in (agent, *(programs / name for name in ("ssh", "sudo", "crm_resource", "stonith_admin", "fence_x"))):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f'#!/bin/sh\necho "$0 $*" >>{calls}\n')
        path.chmod(0o755)
    resources = primitive("db", "ocf:acme:store") + primitive("web", "ocf:acme:store")
    text = tools.started(cib(resources, ban("web", *NODES), devices=primitive("power", "stonith:fence_x")))
    path = saved(tools, text)
    monkeypatch.setenv("PATH", f"{programs}:{os.environ['PATH']}")
    monkeypatch.setenv("OCF_ROOT", str(agent.parents[2]))
    contacts = []

    def refuse(*arguments: object, **_: object) -> None:
        contacts.append(arguments)
        raise OSError

    monkeypatch.setattr(socket, "getaddrinfo", refuse)
    monkeypatch.setattr(socket.socket, "connect", refuse)
    assert len(run.json("review", "--from", path)["outcomes"]) == 3
    assert errors(run.json("doctor", "--from", path, code=exit_codes.FAILED)) == [("resource-stopped", "web")]
    assert (calls.exists(), contacts) == (False, [])


def test_cib_that_pacemaker_rejects_is_an_error(tools: Tools, run: CommandLine) -> None:
    path = saved(tools, cib(primitive("db")).replace("pacemaker-3.9", "pacemaker-99.0"))
    error = run.json("doctor", "--from", path, code=exit_codes.USAGE)
    assert (error["file"], "pacemaker-99.0" in error["what"]) == (str(path), True)


async def test_status_of_2000_resources_is_complete(tools: Tools, monkeypatch: pytest.MonkeyPatch) -> None:
    """The output of `crm_mon` exceeds 1 MiB, which is the default limit of a section."""
    names = [f"service{number}" for number in range(2000)]
    text = tools.started(cib(primitive("NAME"), prefer("NAME", "node1"), devices="", options={"stonith-enabled": 0}))
    monkeypatch.setenv("CIB_file", str(saved(tools, multiplied(text, names))))
    with_daemon = query.SCRIPT.body.replace("$(daemon_pids pacemakerd)", "1")
    monkeypatch.setattr(query, "SCRIPT", replace(query.SCRIPT, body=with_daemon))
    state, copy = await query.fetch_state_and_cib(local_shell())
    assert (state.query_problem, state.cib_problem) == (None, None)
    assert {service.name: service.main.working for service in state.services} == dict.fromkeys(names, ("node1",))
    assert list(copy.config.resources) == names


def multiplied(text: str, names: list[str]) -> str:
    """Return the CIB with copies of the resource NAME and its history on node1."""
    pattern = r'(?s)<primitive id="NAME"[^>]*/>|<lrm_resource id="NAME".*?</lrm_resource>'
    text = without(text, ".//rsc_location")
    for number in (2, 3):  # thousands of probe results would make `crm_mon` several times slower
        text = without(text, f"status/node_state[@id='{number}']/lrm")
    return re.sub(pattern, lambda match: "".join(match[0].replace("NAME", name) for name in names), text)


def test_edited_cib_is_examined_after_the_actions_that_it_causes(tools: Tools, run: CommandLine) -> None:
    running = tools.started(cib(primitive("db"), prefer("db", "node1")))
    path = saved(tools, running.replace("</constraints>", f"{ban('db', *NODES)}</constraints>"))
    assert errors(run.json("doctor", "--from", path, code=exit_codes.FAILED)) == [("resource-stopped", "db")]
    assert errors(run.json("review", "--from", path)) == []  # the failure of a node does not stop db


def test_review_is_incomplete_while_a_node_awaits_its_fencing(tools: Tools, run: CommandLine) -> None:
    lost = edited(tools.started(cib(primitive("db"))), ".//node_state[@uname='node3']", crmd="offline")
    review = run.json("review", "--from", saved(tools, lost), code=exit_codes.FAILED)
    assert "review-incomplete" in [code for code, _ in errors(review)]


async def test_error_for_an_invalid_cib_has_the_reason(tools: Tools) -> None:
    with pytest.raises(FileError, match="missing-resource"):
        await tools.load(cib(primitive("db"), element("rsc_order", first="db", then="missing-resource")))


def test_removed_resource_is_reported_before_it_stops(tools: Tools, run: CommandLine) -> None:
    text = without(tools.started(cib(primitive("db") + primitive("web"))), ".//primitive[@id='web']")
    findings = run.json("doctor", "--from", saved(tools, monitored(text)))["findings"]
    assert [(finding["code"], finding["place"]) for finding in findings] == [("resource-unmanaged", "web")]


@pytest.mark.parametrize("cause", ["disk is busy", "east-site"])
async def test_fencing_of_an_online_node_has_its_cause_and_no_confirmation(tools: Tools, cause: str) -> None:
    text = tools.started(cib(primitive("db"), prefer("db", "node2")))
    if cause == "east-site":
        rule = element("rsc_ticket", rsc="db", ticket=cause, loss_policy="fence")
        ticket = f'<tickets><ticket_state id="{cause}" granted="false" last-granted="1"/></tickets>'
        text = text.replace("</constraints>", f"{rule}</constraints>").replace("</status>", f"{ticket}</status>")
    else:
        text = with_result(text, "db", "node2", "stop", 1, **{"exit-reason": cause})
    (finding,) = await tools.diagnose(text)
    assert (finding.code, finding.node, cause in finding.what) == ("node-unclean", "node2", True)
    assert not any("--confirm" in remedy.manual for remedy in finding.remedies)


def test_unclean_node_that_corosync_conf_lacks_is_to_be_removed(tools: Tools, run: CommandLine) -> None:
    text = cib(primitive("db")).replace("</nodes>", '<node id="4" uname="node4"/></nodes>')
    path = saved(
        tools,
        archive({"report/node1/cib.xml": for_release(tools.version, text), "report/node1/corosync.conf": CONF}),
        "report.tar.xz",
    )
    document = run.json("doctor", "--from", path, code=exit_codes.FAILED)
    assert errors(document) == [("node-unclean", "node4"), ("resource-stopped", "db")]
    assert document["findings"][1]["caused_by"]["code"] == "node-unclean"
    assert "crm_node -R node4" in str(document["findings"][0])
    assert "--confirm" not in str(document)


@pytest.mark.parametrize(("values", "state"), [((), ServiceState.UP), ((-1, -1, -1), ServiceState.DOWN)])
async def test_simulated_start_assumes_only_missing_scores(tools: Tools, values: tuple, state: ServiceState) -> None:
    cluster = await with_planned_actions(local_shell(), await tools.load(cib(promotable(), attributes=scores(*values))))
    assert [service.state for service in cluster.state.services] == [state]


async def test_failure_is_no_obstacle_if_the_scheduler_starts_the_resource(tools: Tools) -> None:
    monitor = f"<operations>{element('op', name='monitor', interval='10s', on_fail='block')}</operations>"
    text = tools.started(cib(primitive("db", inner=monitor), nodes=1))
    text = with_result(with_result(text, "db", "node1", "monitor", 1), "db", "node1", "stop", 0, call=1001)
    assert (await examine(tools, text)).causes == {"db": ("db", {ObstacleKind.ABOUT_TO_START})}


async def test_result_that_the_scheduler_expects_is_no_failure(tools: Tools) -> None:
    key = "1:1:7:00000000-0000-0000-0000-000000000000"
    text = tools.started(cib(primitive("db"), prefer("db", "node1")))
    text = with_result(text, "db", "node2", "monitor", 7, **{"transition-key": key, "transition-magic": f"0:7;{key}"})
    cluster = await tools.load(text)
    assert (cluster.state.failures, cluster.cib.config.failures) == ((), ())


@pytest.mark.parametrize(
    ("version", "fences"), [({}, False), ({"dc-version": "1.1.24"}, False), ({"dc-version": "3.0.0"}, True)]
)
async def test_older_tools_get_the_former_option_names(tools: Tools, version: dict[str, str], fences: bool) -> None:
    cluster = await tools.load(cib(primitive("db"), options={"stonith-enabled": 1, "fencing-enabled": 0, **version}))
    assert (cluster.state.fences, cluster.cib.config.is_fencing_enabled) == (fences, fences)


async def test_review_accepts_dlm_a_removed_clone_and_a_rule_for_the_dc(tools: Tools) -> None:
    not_dc = element("expression", attribute="#is_dc", operation="eq", value="false")
    rule = f'<rsc_location id="dc" rsc="db"><rule id="dc-rule" score="-INFINITY">{not_dc}</rule></rsc_location>'
    resources = clone("locks", primitive("dlm", "ocf:pacemaker:controld")) + clone("webs", primitive("web"))
    text = without(tools.started(cib(resources + primitive("db"), rule)), ".//clone[@id='webs']")
    assert (await tools.review(text)).findings == ()


async def test_review_quotes_the_node_in_its_advice(tools: Tools) -> None:
    text = cib(primitive("db"), devices=device("power", parameters={"pcmk_host_list": "node1 node2"}))
    review = await tools.review(text.replace("node3", "a;b"))
    (finding,) = [finding for finding in review.findings if finding.code == "node-unfenceable"]
    assert "--list 'a;b'" in finding.remedies[0].manual


async def test_failed_stop_in_a_guest_explains_its_failed_machine(tools: Tools) -> None:
    text = with_result(tools.started(cib(GUEST, IN_GUEST), 2), "db", "guest", "stop", 1)
    assert (await examine(tools, text)).causes["vm"] == ("vm", {ObstacleKind.GUEST_FENCED})


def test_ticket_with_a_cib_and_a_log_gives_one_answer(tools: Tools, run: CommandLine) -> None:
    ticket = f"The CIB:\n{tools.started(FAULTY)}\nMay 04 10:00:00 node1 app(web)[9]: ERROR: the volume is sealed\n"
    findings = run.json("doctor", "--from", saved(tools, ticket, "ticket.txt"), code=exit_codes.FAILED)["findings"]
    assert findings[0]["code"] == "resource-stopped", "the ban stops web, whatever its agent has logged"
    assert "logged-error" in [finding["code"] for finding in findings]


def test_error_of_an_agent_explains_its_failure_in_the_cib(tools: Tools, run: CommandLine) -> None:
    failed = with_result(tools.started(cib(primitive("web"), ban("web", "node2", "node3"))), "web", "node1", "start", 1)
    ticket = f"{failed}\nMay 04 10:00:00 node1 app(web)[9]: ERROR: the volume is sealed\n"
    findings = run.json("doctor", "--from", saved(tools, ticket, "ticket.txt"), code=exit_codes.FAILED)["findings"]
    assert [(item["code"], item["role"]) for item in findings[:2]] == [
        ("logged-error", "problem"),
        ("resource-failed", "effect"),
    ]


async def test_unmanaged_resource_that_has_died_keeps_its_failure(tools: Tools) -> None:
    text = tools.started(cib(primitive("web", is_managed="true"), prefer("web", "node2")))
    text = edited(with_result(text, "web", "node2", "monitor", 7), ".//nvpair[@name='is-managed']", value="false")
    first, *_ = await tools.diagnose(text)
    assert (first.code, "is-managed" in first.what, "is-managed" in first.why) == ("resource-failed", False, True)


async def test_blocked_fencing_does_not_affect_a_resource_that_its_own_failure_keeps_down(tools: Tools) -> None:
    text = tools.started(cib(primitive("web") + primitive("mail"), prefer("web", "node2") + prefer("mail", "node3")))
    text = with_result(with_result(text, "web", "node2", "start", 6), "web", "node2", "stop", 0, call=1001)
    text = edited(text, "status/node_state[@uname='node3']", in_ccm="false", crmd="offline")
    findings = await tools.diagnose(without(text, ".//primitive[@class='stonith']"))
    (unclean,) = [finding for finding in findings if finding.code == "node-unclean"]
    assert ("mail" in unclean.why, "web" in unclean.why) == (True, False)
