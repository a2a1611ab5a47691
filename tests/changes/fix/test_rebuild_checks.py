"""The operator's rebuild command runs only on an instance that still needs the primary's data."""

from types import SimpleNamespace

import pytest

from corotui.changes.fix import checks
from corotui.cluster.finding import Remedy
from corotui.engine.guard import CHECK_FAILED
from corotui.engine.predict.assumptions import Assumptions
from corotui.ssh.fanout import Shells
from tests.support.stored_data import stored


@pytest.mark.parametrize(
    ("own", "other", "promoted", "refusals"),
    [
        ("crashed-primary", "promoted", ("node2",), []),
        ("copied", "promoted", ("node2",), [CHECK_FAILED]),
        ("promoted", "crashed-primary", ("node1",), [CHECK_FAILED]),
        ("crashed-primary", "promoted", (), [CHECK_FAILED]),
    ],
    ids=["diverged", "repaired meanwhile", "now the primary", "the source was started by hand"],
)
async def test_rebuild_is_refused_unless_the_data_has_diverged_from_the_promoted_instance(
    monkeypatch: pytest.MonkeyPatch, own: str, other: str, promoted: tuple[str, ...], refusals: list[str]
) -> None:
    async def query_stored(*_: object) -> list:
        return [stored(own, "node1"), stored(other, "node2")]

    monkeypatch.setattr(checks, "query_stored", query_stored)
    monkeypatch.setattr(checks, "promoted_nodes", lambda _: {"db": promoted})
    situation = SimpleNamespace(inputs=SimpleNamespace(snapshots={}))
    remedy = Remedy("rebuild", "node1", ("reinit",), rebuilds="db")
    result = await checks.check_remedies([remedy], situation, Shells({}), Assumptions(), None)
    assert [refusal.code for refusal in result.refusals] == refusals
    assert [impact.may_lose_data for impact in result.data] == [True]
