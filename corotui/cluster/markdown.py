"""The blocks of a Markdown document for a ticket. Text from logs and nodes cannot become markup."""

import re
from collections.abc import Iterable, Sequence

from corotui.cluster.text import outgoing_line
from corotui.patterns import regex

# An underscore inside a word is not markup. Ticket systems turn "://", "www." and "@" into links.
_MARKUP = regex(
    r"[\\`*\[\]<>&|~$#@]|(?<![^\W_])_|_(?![^\W_])|:(?=//)|(?<=www)\.|^[-+=]|(?:(?<=^\d)|(?<=^\d\d))[.)](?!\d)"
)


def escaped(sentence: str) -> str:
    """Return one line of text without passwords, control characters or markup."""
    return _MARKUP.sub(r"\\\g<0>", outgoing_line(sentence).strip())


def bullets(sentences: Iterable[str]) -> str:
    return "\n".join(f"- {escaped(sentence)}" for sentence in sentences)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [head, ["---"] * len(head), *(list(map(escaped, row)) for row in rows)]
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines)


def code_block(lines: Iterable[str]) -> str:
    content = "\n".join(map(outgoing_line, lines))
    fence = "`" * max(3, 1 + max(map(len, re.findall("`+", content)), default=0))
    return f"{fence}text\n{content}\n{fence}"
