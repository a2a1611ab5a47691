"""Tests for incident reports in Markdown and HTML."""

from html.parser import HTMLParser

import pytest
from markdown_it import MarkdownIt

from corotui.diagnosis.incidents.model import Incident
from corotui.views.incidents.page import render_html, render_markdown
from tests.support import incident_samples as samples

HOSTILE = [
    "<script>alert(1)</script><img src=x onerror=y>",
    '"></title></svg><a href="//x">',
    "``` **a** _b_ [c](d) ![e](f) | g | ~~h~~ &lt; `i` \\",
]


class Page(HTMLParser):
    """The elements and the text of an HTML document."""

    def __init__(self, source: str) -> None:
        super().__init__()
        self.elements: list[tuple[str, dict[str, str | None]]] = []
        self.text = ""
        self.feed(source)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.elements.append((tag, dict(attrs)))

    def handle_data(self, data: str) -> None:
        self.text += data

    @property
    def structure(self) -> list[tuple[str, list[str]]]:
        return [(tag, list(attributes)) for tag, attributes in self.elements]


def as_html(incident: Incident) -> str:
    return render_html(samples.report(incident), [incident])


def as_rendered_markdown(incident: Incident) -> str:
    parser = MarkdownIt("commonmark").enable(["table", "strikethrough"])
    return parser.render(render_markdown(samples.report(incident), [incident]))


@pytest.mark.parametrize("render", [as_html, as_rendered_markdown])
@pytest.mark.parametrize("text", HOSTILE)
def test_log_text_adds_no_markup(render, text: str) -> None:
    page = Page(render(samples.failed_stop(text, target="<b>*x*")))
    assert page.structure == Page(render(samples.failed_stop(target="<"))).structure
    assert page.text.count(text) >= 2  # in the cause and in the log line


@pytest.mark.parametrize("render", [as_html, as_rendered_markdown])
def test_control_characters_are_escaped_and_passwords_removed(render) -> None:
    text = Page(render(samples.failed_stop("a\x1b[2J\u202eb password=hunter2"))).text
    assert "a\\x1b[2J<U+202E>b" in text
    assert "hunter2" not in text


@pytest.mark.parametrize("incident", [samples.failed_stop(), samples.lost_token(1), samples.lost_token(16)])
def test_page_is_self_contained_and_each_mark_links_to_its_event(incident: Incident) -> None:
    elements = Page(as_html(incident)).elements
    links = [attributes["href"] for _, attributes in elements if "href" in attributes]
    rows = [f"#{attributes['id']}" for tag, attributes in elements if tag == "tr" and "id" in attributes]
    assert sorted(links) == sorted(rows)
    assert len(rows) == len(incident.timeline)
    assert not [tag for tag, attributes in elements if tag == "script" or "src" in attributes]


def test_marks_are_placed_by_time_and_node() -> None:
    incident = samples.failed_stop()
    circles = [attributes for tag, attributes in Page(as_html(incident)).elements if tag == "circle"]
    marks = sorted((float(circle["cx"]), float(circle["cy"])) for circle in circles)
    shares = [(x - marks[0][0]) / (marks[-1][0] - marks[0][0]) for x, _ in marks]
    assert shares == pytest.approx([(entry.at - incident.start) / 31 for entry in incident.timeline], abs=0.001)
    lanes = sorted({y for _, y in marks})
    assert [f"node{lanes.index(y) + 1}" for _, y in marks] == [entry.event.node for entry in incident.timeline]
