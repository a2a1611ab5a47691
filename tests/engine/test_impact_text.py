"""The sentences of a plan about its services."""

import pytest

from corotui.engine.predict.impact import Impact, ServiceEffect, ServiceImpact
from corotui.engine.predict.impact_text import describe_effects


@pytest.mark.parametrize(
    ("source", "interruptions", "sentence"),
    [
        ("node1", 1, "db will switch over to node3, which interrupts clients."),
        ("node3", 2, "db will switch over and then return to node3, which interrupts clients twice."),
    ],
)
def test_switchover_that_returns_has_two_interruptions(source: str, interruptions: int, sentence: str) -> None:
    service = ServiceImpact(
        "db", ServiceEffect.SWITCHES_OVER, ("node3",), interruptions=interruptions, sources=(source,)
    )
    assert list(describe_effects(Impact(services=(service,)))) == [sentence]
