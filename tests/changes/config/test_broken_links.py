"""Which rollouts do not wait for a link that is down already."""

from __future__ import annotations

import pytest

from tests.support.changing_rings import linked, ring
from tests.support.rollout.plan_builder import CONF, STOPPED, everywhere, planned

LINK_DOWN = ring(linked("node1", (1, "node2")), linked("node2", (1, "node1")), linked("node3"))


@pytest.mark.parametrize(
    ("conf", "ignored"),
    [
        pytest.param(CONF.replace(b"totem {", b"totem {\n    hold: 200"), (1,), id="reload"),
        pytest.param(STOPPED, (), id="restart"),
        pytest.param(CONF.replace(b"10.0.0.2", b"10.0.0.22"), (), id="new address of a member"),
    ],
)
def test_only_a_change_that_leaves_the_paths_alone_ignores_the_link(conf: bytes, ignored: tuple[int, ...]) -> None:
    assert planned(conf, everywhere(), ring=LINK_DOWN).broken_links == ignored
