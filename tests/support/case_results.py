"""Builds the results of failover tests."""

from corotui.changes.failover_test.model import CaseChoice, CasePlan, CaseResult, CaseVerdict, FailoverCase

NODES = ("node1", "node2", "node3")
NOON = 1_797_681_600.0
"""2026-12-19 12:00 UTC."""


def case_result(case, node="", verdict=CaseVerdict.AS_PREDICTED, *, link=None, configuration="same", **fields):
    choice = CaseChoice(FailoverCase(case), node, link)
    plan = CasePlan(choice, (node,) if node else NODES, "" if choice.case.is_harmless else node)
    fields = {"plan": plan, "began": NOON, "boots": (), **fields}
    return CaseResult(configuration=configuration, verdict=verdict, **fields)
