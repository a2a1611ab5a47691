"""The manual in `guide/`: its pages and their search.

A topic is what `corotui man` accepts: a page such as "no-quorum", or a section such as "no-quorum/split-brain".
"""

import re
from functools import cache
from pathlib import Path

from corotui.classes import dataclass
from corotui.patterns import regex

GUIDE = Path(__file__).with_name("guide")
CHANGELOG = "changelog"
"""The topic of the changelog. It describes earlier releases, so the search leaves it out."""
COMMAND_PAGES = ("failover-test", "practice", "review")
"""The pages that have the name of a command. Their topics end in ".md", because the name selects the command."""

LINK = regex(r"\[([^\[\]]+)\]\(([^)]+)\)")
_HIDDEN = regex(r"(?m)^(?:<!--.*-->|!\[.*\))$")  # comments and images
_HEADING = regex(r"(#+) (.+)")
_PASSAGE_BREAK = regex(r"\n\n|```\w*|\n(?=\||- |\d+\. |corotui )")
_FILLER = regex("an?|are|can|did|do|does|has|how|i|in|is|my|of|the|to|was|what|why")


@dataclass(frozen=True, slots=True)
class ManualSection:
    """A heading, and the Markdown up to the next heading. The title of a page has level 1."""

    page: str
    level: int
    title: str
    text: str

    @property
    def topic(self) -> str:
        if self.level == 1:
            return page_topic(self.page)
        anchor = re.sub(r"[^\w -]", "", self.title.lower()).replace(" ", "-")
        return f"{self.page}/{anchor}"


@dataclass(frozen=True, slots=True)
class ManualMatch:
    """A section that a search has found, with the paragraph, list item or table row that matches best."""

    section: ManualSection
    passage: str
    score: int


def page_topic(page: str) -> str:
    return f"{page}.md" if page in COMMAND_PAGES else page


def page_names() -> tuple[str, ...]:
    """Return the names of all pages in the order of the index, which has the most urgent tasks first."""
    return (*_tasks(), "index", CHANGELOG)


@cache
def _tasks() -> dict[str, str]:
    """Return the text of the index's link to each page."""
    links = re.findall(r"\[([^\[\]]+)\]\(([\w-]+)\.md\)", (GUIDE / "index.md").read_text("utf-8"))
    return {page: text for text, page in links}


def page_file(page: str) -> Path:
    """Return the file of a page. A wheel has the changelog in the package, and a clone has it one level higher."""
    if page != CHANGELOG:
        return GUIDE / f"{page}.md"
    installed = GUIDE.with_name("CHANGELOG.md")
    return installed if installed.exists() else GUIDE.parents[1] / "CHANGELOG.md"


@cache
def read_page(page: str) -> tuple[ManualSection, ...]:
    source = _HIDDEN.sub("", page_file(page).read_text("utf-8"))
    parts: list[tuple[re.Match[str], list[str]]] = []
    is_code = False
    for line in source.strip().splitlines():
        if line.lstrip().startswith("```"):
            is_code = not is_code
        heading = _HEADING.fullmatch(line)
        if heading and not is_code:
            body: list[str] = []
            parts.append((heading, body))
        else:
            body.append(line)
    return tuple(ManualSection(page, len(heading[1]), heading[2], "\n".join(body).strip()) for heading, body in parts)


def read_topic(topic: str) -> list[ManualSection]:
    """Return the sections of a page, or a section with its subsections. An unknown topic has none."""
    page, _, anchor = topic.lower().replace(" ", "-").partition("/")
    page = page.removesuffix(".md")
    if page not in page_names():
        return []
    if not anchor:
        return list(read_page(page))
    found: list[ManualSection] = []
    for section in read_page(page):
        if found and section.level <= found[0].level:
            break
        if found or section.topic == f"{page}/{anchor}":
            found.append(section)
    return found


def search_manual(query: str) -> list[ManualMatch]:
    """Return the sections that have all words in their heading or in one passage, best first."""
    words = re.findall(r"\w+(?:[-.]\w+)*", query.lower())
    patterns = [_word_pattern(word) for word in words if not _FILLER.fullmatch(word)]
    if not patterns:
        return []
    found = []
    for page in _tasks():
        for section in read_page(page):
            match = _best_match(section, " ".join(words), patterns)
            if match is not None:
                found.append(match)
    return sorted(found, key=lambda match: -match.score)


def _word_pattern(word: str) -> re.Pattern[str]:
    """Return a pattern for the forms of a word, so that "fenced" also finds "fencing"."""
    stem = re.sub(r"(?<=\w{4})(?:ing|ed|es|e|s)$", "", word)
    return re.compile(rf"\b{re.escape(stem)}")


def _best_match(section: ManualSection, phrase: str, patterns: list[re.Pattern[str]]) -> ManualMatch | None:
    title = section.title.lower()
    if section.level == 1:
        title += f": {_tasks()[section.page].lower()}"
    missing = [pattern for pattern in patterns if not pattern.search(title)]
    score = len(patterns) - len(missing)
    if phrase in title:
        score += 4
    best = None
    for passage in _passages(section.text):
        text = passage.lower()
        if missing and phrase in text:
            return ManualMatch(section, passage, score + 1)
        if best is None and all(pattern.search(text) for pattern in missing):
            best = ManualMatch(section, passage, score)
    return best


@cache
def _passages(markdown: str) -> list[str]:
    text = LINK.sub(r"\1", markdown).replace("**", "")
    text = re.sub(r"(?m)^\|.*\n\|-.*", "", text)  # the heads of tables
    passages = [" ".join(passage.split()).strip("| ") for passage in _PASSAGE_BREAK.split(text)]
    return list(filter(None, passages)) or [""]
