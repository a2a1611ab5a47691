"""Operations on text and bytes that the standard library lacks."""

from collections.abc import Sequence


def common_prefix[S: (str, bytes), Text: (str, bytes)](texts: Sequence[S]) -> S:
    """Return the longest beginning that all texts share. There must be at least one text.

    Python 3.15 deprecates `os.path.commonprefix`, and has no replacement for text that is not a path.
    """
    # All other texts sort between these two, so they also share their beginning.
    first = min(texts)
    last = max(texts)
    for index, character in enumerate(first):
        if character != last[index]:
            return first[:index]
    return first


def with_period(text: str) -> str:
    """Append a period unless the text is empty or already ends with punctuation."""
    return text if not text or text.endswith((".", "?", "!", ":", "…")) else f"{text}."
