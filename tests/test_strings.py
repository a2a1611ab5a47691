"""Tests for corotui/strings.py."""

from hypothesis import given
from hypothesis import strategies as st

from corotui.strings import common_prefix

TEXTS = st.lists(st.text("ab/", max_size=5), min_size=1)


@given(TEXTS | TEXTS.map(lambda texts: [text.encode() for text in texts]))
def test_common_prefix_is_the_longest_shared_beginning(texts):
    prefix = common_prefix(texts)
    assert all(text.startswith(prefix) for text in texts)
    longer = texts[0][: len(prefix) + 1]
    assert longer == prefix or not all(text.startswith(longer) for text in texts)
