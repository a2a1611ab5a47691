"""The same impact needs the same flags, whichever command causes it."""

import json
from dataclasses import replace
from unittest.mock import AsyncMock

import pytest

from corotui.changes.config.model import Plan
from corotui.cli import gate, prompts
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Finding, Remedy, Risk, RollOut, Severity
from corotui.diagnosis.doctor.examine import Examination
from corotui.engine.approve.approval import required_flags
from corotui.engine.outcome import Outcome
from corotui.engine.predict.impact import (
    Impact,
    QuorumEffect,
    QuorumImpact,
    ResourceEffect,
    ResourceImpact,
    ServiceEffect,
    ServiceImpact,
)
from corotui.engine.predict.prediction import Prediction, Predictor
from corotui.engine.status import RolloutStatus
from corotui.resets.consequences import Reset, ResetReason
from corotui.workflow.changes.fixes import Fixes
from corotui.workflow.changes.rollout import Rollout
from tests.support.command_line import CommandLine
from tests.support.fake_dependencies import FakeConnections, gatherer, use
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.plan_builder import CONF, RELOADED, ROLLED, STOPPED, addressed_facts
from tests.support.rollout.voting_ring import commands

pytestmark = pytest.mark.slow

QUORUM = "--allow-quorum-loss"
PACEMAKER = "--allow-pacemaker"
RESOURCE_ON_EVERY_NODE = """<pacemaker-result api-version="2.25"><summary><current_dc present="true"/></summary><nodes/>
<resources><resource id="db" resource_agent="systemd:db" role="Started" managed="true"><node name="own"/></resource>
</resources></pacemaker-result>"""
FIXES = {
    "rollout": Remedy("roll out", action=RollOut()),
    "restart": Remedy("restart", "node2", risk=Risk.NODE, starts_corosync=True),
}


@pytest.mark.parametrize("effect", QuorumEffect)
def test_each_effect_on_quorum_requires_the_expected_allow_flags(effect: QuorumEffect) -> None:
    expected = (QUORUM,) if effect in ("interrupted", "lost", "forced") else ()
    assert required_flags(Plan("db", b"", "", (), impact=Impact(QuorumImpact(effect)))) == expected


@pytest.mark.parametrize("effect", ResourceEffect)
def test_each_effect_on_resources_requires_the_expected_allow_flags(effect: ResourceEffect) -> None:
    impact = Impact(resources=(ResourceImpact("node1", ("db",), effect),))
    assert required_flags(Plan("db", b"", "", (), impact=impact)) == (() if effect == "unmanaged" else (PACEMAKER,))


@pytest.mark.parametrize("reason", ResetReason)
def test_reset_requires_its_flag_and_no_flag_allows_resetting_all_nodes(reason: ResetReason) -> None:
    impact = Impact(resets=(Reset("node1", reason),))
    assert required_flags(Plan("db", b"", "", (), impact=impact)) == ("--allow-reset",)
    (refusal,) = Plan("db", b"", "", (), impact=replace(impact, resets_all=True)).refusals
    assert refusal.override is None


@pytest.fixture
def cluster(running: Machines) -> Machines:
    """A running cluster whose doctor offers the fixes in FIXES until one of them has run."""

    async def examine(*_: object, **__: object) -> Examination:
        if any(machine.log for machine in running.values()):
            return Examination(())
        return Examination(
            tuple(Finding(Severity.WARNING, code, "x", remedies=(FIXES[code],), basis=SEEN) for code in FIXES)
        )

    use(connect=FakeConnections(running), gather_facts=gatherer(addressed_facts), examine=examine)
    return running


def stop_node3(machines: Machines) -> None:
    (machines["node3"].root / "running").unlink()
    (machines["node3"].root / "proc/7/exe").unlink()


def start_resources(machines: Machines) -> None:
    for machine in machines.values():
        machine.install("crm_mon", f"echo '{RESOURCE_ON_EVERY_NODE}'")
        machine.install("crm_node", "echo own")
        process = machine.root / "proc/8"
        process.mkdir()
        for name, text in (("comm", "pacemakerd"), ("cmdline", "pacemakerd"), ("stat", "8 (pacemakerd) S 1")):
            (process / name).write_text(f"{text}\n")
        (process / "exe").symlink_to("/usr/sbin/pacemakerd")
        (process / "root").symlink_to("/")


TABLE = [
    ("apply", RELOADED, None, []),
    ("apply", ROLLED, None, []),
    ("restart", CONF, None, []),
    ("stop node3", CONF, None, []),
    ("member remove node3", CONF, None, []),
    ("doctor --fix rollout", ROLLED, None, []),
    ("doctor --fix restart", CONF, None, []),
    ("apply", STOPPED, None, [QUORUM]),
    ("restart --together", CONF, None, [QUORUM]),
    ("stop node2 node3", CONF, None, [QUORUM]),
    ("key rotate", CONF, None, [QUORUM]),
    ("member remove node3", STOPPED, None, [QUORUM]),
    ("doctor --fix rollout", STOPPED, None, [QUORUM]),
    ("restart node2", CONF, stop_node3, [QUORUM]),
    ("doctor --fix restart", CONF, stop_node3, [QUORUM]),
    ("apply", ROLLED, start_resources, [PACEMAKER]),
    ("restart", CONF, start_resources, [PACEMAKER]),
    ("stop node3", CONF, start_resources, [PACEMAKER]),
    ("member remove node3", CONF, start_resources, [PACEMAKER]),
    ("doctor --fix restart", CONF, start_resources, [PACEMAKER]),
    ("doctor --fix rollout", ROLLED, start_resources, [PACEMAKER]),
    ("apply", STOPPED, start_resources, [QUORUM, PACEMAKER]),
    ("key rotate", CONF, start_resources, [QUORUM, PACEMAKER]),
]


@pytest.mark.parametrize(("command", "conf_file", "prepare", "flags"), TABLE, ids=[row[0] for row in TABLE])
def test_command_requires_exactly_the_allow_flags_that_match_its_impact(
    cluster: Machines, run: CommandLine, monkeypatch: pytest.MonkeyPatch, command: str, conf_file: bytes, prepare, flags
) -> None:
    # The fake machines have no crm_simulate, without which the impact would be unknown.
    monkeypatch.setattr(Predictor, "predict", AsyncMock(return_value=Prediction(services=())))
    monkeypatch.chdir(cluster.directory.path)
    cluster.directory.write_conf(conf_file)
    if prepare:
        prepare(cluster)
    words = [*command.split(), "--yes"]
    files = cluster.files()
    for missing in flags:
        assert missing in run(*words, *(flag for flag in flags if flag != missing), code=4).err
    assert (cluster.files(), [commands(machine) for machine in cluster.values()]) == (files, [[], [], []])
    if words[0] == "doctor":
        if prepare is not start_resources:  # this Pacemaker never reports a node as online again
            run(*words, *flags)
            assert commands(cluster["node2"]) == ["restart corosync"]
        return
    plan = json.loads(run(*words, *flags, "--dry-run", "--json").out.splitlines()[-1])
    assert plan["required_flags"] == flags


def test_restore_that_restarts_all_nodes_requires_allow_quorum_loss(cluster: Machines, run: CommandLine) -> None:
    cluster.directory.write_conf(STOPPED)
    run("apply", cluster.directory.path, "--yes", QUORUM)
    assert QUORUM in run("restore", cluster.directory.path, "--yes", code=4).err
    run("restore", cluster.directory.path, "--yes", QUORUM)
    assert all(b"ip_version" not in conf for conf in cluster.confs)


def test_plan_lists_required_flag_and_exits_as_apply_does(cluster: Machines, run: CommandLine) -> None:
    cluster.directory.write_conf(STOPPED)
    assert run.json("plan", cluster.directory.path, code=4)["required_flags"] == [QUORUM]
    run("apply", cluster.directory.path, "--yes", code=4)


def skip_execution(monkeypatch: pytest.MonkeyPatch) -> AsyncMock:
    execute = AsyncMock(return_value=Outcome(RolloutStatus.DONE, "Done."))
    monkeypatch.setattr(Fixes, "execute", execute)
    monkeypatch.setattr(Rollout, "execute", execute)
    return execute


@pytest.mark.parametrize("command", ["stop node3", "member remove node3", "apply", "doctor --fix restart"])
def test_lasting_outage_leads_the_plan_and_needs_the_clusters_name(
    cluster: Machines, run: CommandLine, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    outage = Prediction(services=(ServiceImpact("shopdb", ServiceEffect.STAYS_DOWN),))
    monkeypatch.setattr(Predictor, "predict", AsyncMock(return_value=outage))
    for module in (gate, prompts):
        monkeypatch.setattr(module, "has_terminal", lambda: True)
    monkeypatch.chdir(cluster.directory.path)
    cluster.directory.write_conf(ROLLED if command == "apply" else CONF)
    monkeypatch.setattr("corotui.cli.gate.prompt_text", AsyncMock(return_value="yes"))
    paragraphs = run(*command.split(), PACEMAKER, code=4).out.split("\n\n")
    assert "shopdb" in paragraphs[1 if "--fix" in command else 0].splitlines()[0]  # a fix shows its finding first
    assert [commands(machine) for machine in cluster.values()] == [[], [], []]
    monkeypatch.setattr("corotui.cli.gate.prompt_text", AsyncMock(return_value=cluster.directory.read_cluster().name))
    execute = skip_execution(monkeypatch)
    monkeypatch.setattr("corotui.workflow.diagnosis.doctor._VERIFY_LIMIT", 0)
    run(*command.split(), PACEMAKER, code=1 if "--fix" in command else 0)  # the finding remains
    execute.assert_awaited_once()


@pytest.mark.parametrize("command", ["apply", "member remove node3", "restore"])
def test_yes_prints_the_same_plan_as_a_dry_run(
    cluster: Machines, run: CommandLine, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    monkeypatch.chdir(cluster.directory.path)
    cluster.directory.write_conf(RELOADED)
    if command == "restore":
        run("apply", "--yes")
        cluster.directory.write_conf(ROLLED)
        run("apply", "--yes")
    skip_execution(monkeypatch)
    plan = run(*command.split(), "--dry-run").out
    assert plan
    assert run(*command.split(), "--yes").out.startswith(plan)
