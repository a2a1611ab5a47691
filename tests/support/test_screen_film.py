"""The README's animation, which `python -m tests.recording` generates."""

from pathlib import Path
from xml.etree import ElementTree as ET

from tests.support.screen_emulator import Screen
from tests.support.screen_film import render_film

README_FILM = Path(__file__).parents[2] / "screenshots/recording.svg"


def test_screen_recording_stores_identical_lines_once() -> None:
    pictures = []
    for text in (b"title\r\na < b", b"title\r\nother"):
        screen = Screen(10, 3)
        screen.feed(text)
        pictures.append(screen.cells)
    svg = render_film([*pictures, pictures[0]], [1.0, 2.0, 1.0])
    assert svg.count("a &lt; b") == 1
    assert "25.00%{transform:translateX(-" in svg
    assert len(ET.fromstring(svg).findall(".//{*}use")) == 6


def test_readme_screen_recording_is_small_and_well_formed() -> None:
    data = README_FILM.read_bytes()
    assert len(data) < 500_000
    assert ET.fromstring(data).tag.endswith("svg")
    assert b"<script" not in data
