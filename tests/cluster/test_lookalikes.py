"""Names that imitate ASCII are shown with code points, but ordinary words in other scripts are not."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from corotui.cluster.lookalikes import alike, skeleton
from corotui.cluster.text import visible_line


@pytest.mark.parametrize(
    ("raw", "shown"),
    [
        ("n\u043ede1", "n<U+043E>de1"),  # Cyrillic o
        ("\u03bfne", "<U+03BF>ne"),  # Greek omicron
        ("\uff4eode", "<U+FF4E>ode"),  # fullwidth
        ("\U0001d5bb1", "<U+1D5BB>1"),  # mathematical
        ("\u0441\u043e\u0441\u0435", "<U+0441><U+043E><U+0441><U+0435>"),  # only lookalikes
        ("node\u20101", "node<U+2010>1"),  # a non-ASCII hyphen
        ("node\u20241", "node<U+2024>1"),  # a non-ASCII dot
        ("d\u0131sk", "d<U+0131>sk"),  # a dotless i
        ("node\u0661", "node\u0661"),  # this Arabic digit is not a lookalike
    ],
)
def test_lookalike_characters_are_escaped(raw: str, shown: str) -> None:
    assert visible_line(raw) == shown


@pytest.mark.parametrize("text", ["узел сети", "κόμβος", "Größe naïve", "日本db", "5 µs → 3 Ω", "±0.5 s · “ok” — …"])
def test_non_latin_text_and_symbols_are_not_escaped(text: str) -> None:
    assert visible_line(text) == text


def test_lookalike_names_are_grouped() -> None:
    assert alike(["node1", "n\u043ede1", "Node1", "nodel", "no\u200bde1", "node2"]) == [
        ("node1", "n\u043ede1", "Node1", "nodel", "no\u200bde1")
    ]
    assert alike(["a", "b", "c"]) == []
    assert alike(["a", "a"]) == []


@given(st.text())
def test_lookalike_check_ignores_invisible_characters_and_identical_names(name: str) -> None:
    assert skeleton(name + "\u200b") == skeleton(name)
    assert alike([name, name]) == []
