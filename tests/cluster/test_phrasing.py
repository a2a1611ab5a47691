"""Formatting of counts, lists and times."""

import pytest

from corotui.cluster.phrasing import conjugate, excerpt, format_count, format_latency, format_list, format_node_names


@pytest.mark.parametrize(("number", "text"), [(0, "0 nodes"), (1, "1 node"), (2, "2 nodes")])
def test_count_uses_singular_or_plural_noun(number: int, text: str) -> None:
    assert format_count(number, "node") == text


def test_verb_agrees_with_its_subjects() -> None:
    assert [conjugate(verb, ["a"]) for verb in ("is", "was", "has")] == ["is", "was", "has"]
    assert [conjugate(verb, ["a", "b"]) for verb in ("is", "was", "has")] == ["are", "were", "have"]


@pytest.mark.parametrize(
    ("items", "text"), [((), ""), (("a",), "a"), (("a", "b"), "a and b"), (("a", "b", "c"), "a, b and c")]
)
def test_list_joins_the_last_item_with_and(items: tuple[str, ...], text: str) -> None:
    assert format_list(items) == text


@pytest.mark.parametrize(("most", "text"), [(3, "a, b and c"), (2, "a, b and c"), (1, "a and 2 more")])
def test_long_list_counts_the_remaining_items(most: int, text: str) -> None:
    assert format_list(["a", "b", "c"], most=most) == text


@pytest.mark.parametrize(
    ("names", "node_count", "text"),
    [(("a", "b"), 2, "all"), (("a",), 1, "a"), (("a",), 3, "a"), (("a", "b"), 3, "2 nodes"), ((), 3, "")],
)
def test_node_names_are_summarized(names: tuple[str, ...], node_count: int, text: str) -> None:
    assert format_node_names(names, node_count) == text


def test_excerpt_is_one_truncated_unescaped_line() -> None:
    assert excerpt("a\r\nb\tc\x1b", 10) == "a b c\x1b"
    assert excerpt("x" * 50, 10) == "x" * 9 + "…"
    assert excerpt("x" * 10, 10) == "x" * 10


@pytest.mark.parametrize(("milliseconds", "text"), [(0.013, "0.01 ms"), (0.21, "0.21 ms"), (12.4, "12 ms")])
def test_latency_precision_depends_on_magnitude(milliseconds: float, text: str) -> None:
    assert format_latency(milliseconds) == text
