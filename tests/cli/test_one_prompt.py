"""A change has one prompt, in proportion to its harm."""

import argparse
import os
import select
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from corotui.cli import gate, prompts, terminal_input
from corotui.cli.output import Output
from corotui.cluster.finding import Severity
from corotui.engine.approve.approval import approve, required_flags
from corotui.engine.approve.harms import Harm, HarmKind
from corotui.engine.approve.overrides import NO_OVERRIDES, Overrides
from corotui.engine.approve.plan_text import describe_plan
from corotui.engine.approve.refusal import Override
from corotui.engine.predict.impact import (
    Impact,
    QuorumEffect,
    QuorumImpact,
    ResourceEffect,
    ResourceImpact,
    ServiceEffect,
    ServiceImpact,
)
from corotui.errors import RefusedError
from corotui.resets.consequences import IMPACT_UNKNOWN, Reset, ResetReason, StackRisk
from corotui.stack.pacemaker.data_loss import DataEffect, DataImpact
from corotui.stack.pacemaker.graph import Action, ActionKind

RUNNING = ServiceImpact("shop", ServiceEffect.KEEPS_RUNNING)
HARMLESS = Impact(actions=(Action(ActionKind.STOP, "shop", "node2"),), services=(RUNNING,), is_simulated=True)
DANGERS = {
    "resets": (Reset("node1", ResetReason.FAILOVER_TEST),),
    "quorum": QuorumImpact(QuorumEffect.INTERRUPTED),
    "data": (DataImpact("shop", DataEffect.AT_RISK, "node2 lags"),),
    "risks": (StackRisk(IMPACT_UNKNOWN, Severity.ERROR, "crm_mon failed.", ""),),
    "services": (replace(RUNNING, effect=ServiceEffect.STAYS_DOWN),),
    "resources": (ResourceImpact("node1", ("shop",), ResourceEffect.LEFT_RUNNING),),
}
EACH_DANGER = [{name: value} for name, value in DANGERS.items()]
ALLOW_HARMLESS = Overrides(frozenset({Override.HARMLESS}))


def plan_with(**changes):
    return SimpleNamespace(impact=replace(HARMLESS, **changes), failed_checks=())


async def count_prompts(monkeypatch, plan, answer):
    prompt = AsyncMock(return_value=answer)
    for module in (gate, prompts):
        monkeypatch.setattr(module, "has_terminal", lambda: True)
        monkeypatch.setattr(module, "prompt_text", prompt)
    workflow = Mock()
    workflow.state.cluster.name = "db"
    workflow.approvals.pending_for.return_value = []
    with closing(gate.Gate(workflow, argparse.Namespace(yes=False), Output(json=False))) as opened:
        await opened.run(AsyncMock(return_value=gate.Change(plan, AsyncMock())))
    return prompt.await_count


async def test_harmless_plan_takes_one_yes(monkeypatch):
    assert await count_prompts(monkeypatch, plan_with(), "y") == 1


@pytest.mark.parametrize("dangers", [*EACH_DANGER, DANGERS])
async def test_dangerous_plan_lists_each_risk_once_and_takes_the_clusters_name(monkeypatch, capsys, dangers):
    plan = plan_with(**dangers)
    assert await count_prompts(monkeypatch, plan, "db") == 1
    text = describe_plan(plan, ())
    shown = capsys.readouterr().err
    assert [shown.count(risk) for risk in (*text.outages, *text.risks)] == [1] * len(dangers)
    for answer in ("y", "", None):
        with pytest.raises(RefusedError):
            await count_prompts(monkeypatch, plan, answer)


def test_allow_harmless_runs_a_harmless_plan_and_accepts_no_harm_to_a_service():
    assert required_flags(plan_with()) == ("--allow-pacemaker",)
    assert approve(plan_with(), ALLOW_HARMLESS).harms == (Harm(HarmKind.INSTANCE_STOP),)


@pytest.mark.parametrize(
    "changes",
    [
        *EACH_DANGER,
        {"is_simulated": False},
        {"services": (replace(RUNNING, writes_wait=True),)},
        *(
            {"services": (replace(RUNNING, effect=ServiceEffect(name)),)}
            for name in ("unknown", "interrupted", "switches-over", "restarts")
        ),
    ],
)
def test_allow_harmless_allows_no_harm(changes):
    with pytest.raises(RefusedError):
        approve(plan_with(**changes), ALLOW_HARMLESS)


def test_refusal_ends_with_all_flags_that_the_plan_needs():
    plan = plan_with(resets=DANGERS["resets"])
    with pytest.raises(RefusedError) as refused:
        approve(plan, NO_OVERRIDES)
    assert refused.value.next_step.endswith(f"`{' '.join(required_flags(plan))}`.")


async def test_answer_that_was_typed_before_the_plan_is_discarded(monkeypatch):
    master, terminal = os.openpty()
    monkeypatch.setattr(terminal_input, "STDIN", terminal)
    try:
        os.write(master, b"y\n")
        assert select.select([terminal], [], [], 5)[0]
        await count_prompts(monkeypatch, plan_with(), "y")
        assert not select.select([terminal], [], [], 0)[0]
    finally:
        os.close(master)
        os.close(terminal)
