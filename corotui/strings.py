"""Operations on text and bytes that the standard library lacks."""

import json
import re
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


def unicode_encoding(start: bytes) -> str:
    """Return the codec of a text that begins with these bytes: UTF-8, UTF-16 or UTF-32, with or without a mark.

    Statistical detectors are not used. They take a UTF-8 log with one damaged byte for a legacy encoding.
    """
    # A log begins with NUL bytes after a crash, or after logrotate's copytruncate. They are not part of its text.
    return json.detect_encoding(re.sub(rb"(?s)\A\0++(?!.\0)", b"", start, count=1))


def with_period(text: str) -> str:
    """Append a period unless the text is empty or already ends with punctuation."""
    return text if not text or text.endswith((".", "?", "!", ":", "…")) else f"{text}."
