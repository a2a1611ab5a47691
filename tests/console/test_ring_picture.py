"""The ring's picture fits its room and says the same in each form, for clusters of any size in any state."""

import random

import pytest

from corotui.cluster.short_names import name_ranges
from corotui.monitor.ring_shape import ring_shape
from corotui.views.layout import to_ascii
from corotui.views.picture.draw import draw_ring
from tests.support.ring_shapes import cut_off, make_ring, names

SIZES = [(54, 4), (76, 4), (76, 12), (156, 24)]


def text_of(ring, width: int = 76, height: int = 12) -> str:
    return "\n".join(line.plain for line in draw_ring(ring_shape(ring), width, height).lines)


def random_ring(seed: int):
    rng = random.Random(seed)
    everyone = list(names(1, rng.choice((1, 2, 3, 4, 5, 6, 9, 16, 32))))
    rng.shuffle(everyone)
    cuts = sorted({rng.randint(1, len(everyone)) for _ in range(rng.choice((0, 1, 2, 7)))} | {len(everyone)})
    sides = [everyone[start:end] for start, end in zip([0, *cuts], cuts, strict=False)]
    dead = sides.pop() if len(sides) > 1 and rng.random() < 0.5 else []
    links = rng.choice((1, 2, 8))
    down = cut_off(links - 1, sides[0][0], sides[0]) if links > 1 and rng.random() < 0.5 else ()
    return make_ring(*sides, dead=dead, links=links, down=down, device_side=rng.choice((None, None, 0)))


@pytest.mark.parametrize("seed", range(60))
def test_any_cluster_fits_and_keeps_its_trouble_and_its_quorum_in_view(seed: int) -> None:
    ring = random_ring(seed)
    shape = ring_shape(ring)
    assert sorted(node.name for node in shape.nodes) == sorted(view.name for view in ring.nodes)
    for width, height in SIZES:
        picture = draw_ring(shape, width, height)
        text = "\n".join(line.plain for line in picture.lines)
        assert picture.width <= width, text
        assert "?" not in to_ascii(text), text
        if shape.is_split and width >= 76:
            assert ("has quorum," in text) is ring.quorate, text
        assert ("o quorum." in text or "may have quorum" in text or "No side" in text) is not ring.quorate, text
        drawn = {spot.subject for spot in picture.spots}
        assert set(shape.troubled_nodes[:1]) <= drawn, text
        if width >= 76 and len(shape.partitions) <= 2:
            assert {view.name for view in ring.nodes} <= drawn, text
        for spot in picture.spots:
            assert picture.subject_at(spot.columns[0], spot.rows[0]) == spot.subject, text


def test_large_split_names_both_sides_with_their_votes() -> None:
    top, *_, bottom, votes = text_of(make_ring(names(1, 7), names(8, 16))).splitlines()[:5]
    assert top.index("has quorum, 9 votes") < top.index("no quorum, 7 votes")
    assert bottom.index("node8-16") < bottom.index("node1-7")
    assert "9 of 16, 9 needed" in votes


def test_node_that_has_lost_a_link_is_named_in_a_large_cluster() -> None:
    ring = make_ring(names(1, 32), links=8, down=cut_off(5, "node29", names(1, 32)))
    text = text_of(ring, height=7)
    assert "Link 5: down for node29" in text
    assert len(text.splitlines()) <= 7, "the seven whole links share a line"


def test_one_missing_vote_of_32_shows_in_the_meter() -> None:
    assert "■□" in text_of(make_ring(names(1, 31), dead=("node32",)))


def test_device_without_a_vote_is_reported() -> None:
    assert "Quorum device: no vote from 10.77.0.9" in text_of(make_ring(names(1, 2), has_device=True))


@pytest.mark.parametrize(
    ("listed", "text"),
    [
        ("db1 db2 db3 db5", "db1-3, db5"),
        ("db1 db2", "db1, db2"),
        ("pve08 pve09 pve10", "pve08-10"),
        ("a1 b2 c3 alpha", "a1, b2, c3, alpha"),
    ],
)
def test_consecutive_names_form_a_range(listed: str, text: str) -> None:
    assert name_ranges(listed.split()) == text
