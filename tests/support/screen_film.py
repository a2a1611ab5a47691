"""Renders terminal screens as one animated SVG, like a film strip.

The SVG uses no script, so it also animates when embedded as an image. Identical lines are stored only once.
"""

from collections.abc import Sequence
from html import escape
from itertools import groupby

from corotui.console.themes import DARK
from tests.support.screen_emulator import Look

HISTORY = 300.0  # seconds that the timeline of a picture shows
_WIDTH = 8.4  # pixels of a cell
_HEIGHT = 17
_MARGIN = 10
_BACKGROUND = DARK.theme.background or ""
_TEXT = DARK.theme.foreground or ""


def render_film(pictures: Sequence[Sequence[Sequence[Look]]], seconds: Sequence[float]) -> str:
    """Return the SVG. `seconds` is the display time of each picture."""
    columns = len(pictures[0][0])
    rows = len(pictures[0])
    width = round(columns * _WIDTH) + 2 * _MARGIN
    height = rows * _HEIGHT + 2 * _MARGIN
    lines: dict[str, int] = {}
    frames = []
    for number, picture in enumerate(pictures):
        used = []
        for y, line in enumerate(picture):
            text = _render_line(line)
            if text:
                used.append(f'<use href="#l{lines.setdefault(text, len(lines))}" y="{y * _HEIGHT}"/>')
        frames.append(f'<g transform="translate({number * width})">{"".join(used)}</g>')
    total = sum(seconds)
    passed = 0.0
    steps = []
    for number, duration in enumerate(seconds):
        steps.append(f"{100 * passed / total:.2f}%{{transform:translateX(-{number * width}px)}}")
        passed += duration
    style = (
        "text{font:14px ui-monospace,SFMono-Regular,Menlo,Consolas,'DejaVu Sans Mono',monospace;white-space:pre}"
        f".b{{font-weight:bold}}#film{{animation:film {total:.1f}s step-end infinite}}"
        f"@keyframes film{{{''.join(steps)}}}"
    )
    defined = "".join(f'<g id="l{number}">{text}</g>' for text, number in lines.items())
    return (
        '<svg xmlns="http://www.w3.org/2000/svg" xml:space="preserve" '  # some viewers ignore white-space
        f'viewBox="0 0 {width} {height}" width="{width}" height="{height}">'
        f'<style>{style}</style><rect width="100%" height="100%" rx="6" fill="{_BACKGROUND}"/><defs>{defined}</defs>'
        f'<g transform="translate({_MARGIN} {_MARGIN})"><g id="film">{"".join(frames)}</g></g></svg>\n'
    )


def _render_line(line: Sequence[Look]) -> str:
    """Return the SVG of a line at y = 0: its backgrounds, then one text element for each style."""
    behind = ""
    texts = ""
    x = 0
    for (background, color, is_bold), cells in groupby(zip(_styles(line), line, strict=True), key=lambda cell: cell[0]):
        run = list(cells)
        text = "".join(cell[0] for _, cell in run)
        start = x * _WIDTH
        length = len(run) * _WIDTH
        if background != _BACKGROUND:
            behind += f'<rect x="{start:.1f}" width="{length:.1f}" height="{_HEIGHT}" fill="{background}"/>'
        if shown := text.strip(" "):
            start += (len(text) - len(text.lstrip(" "))) * _WIDTH
            bold = ' class="b"' if is_bold else ""
            texts += (
                f'<text x="{start:.1f}" y="13" fill="{color}" textLength="{len(shown) * _WIDTH:.1f}"{bold}>'
                f"{escape(shown, quote=False)}</text>"
            )
        x += len(run)
    return behind + texts


def _styles(line: Sequence[Look]) -> list[tuple[str, str, bool]]:
    """Return (background, color, bold) for each cell. A space inherits the text style of the previous cell."""
    styles = [(_BACKGROUND, _TEXT, False)]
    for cell in line:
        if len(cell) == 2:
            styles.append((_color(cell[1], _BACKGROUND), *styles[-1][1:]))
        else:
            styles.append((_color(cell[2], _BACKGROUND), _color(cell[1], _TEXT), cell[3] == "True"))
    return styles[1:]


def _color(name: str, otherwise: str) -> str:
    return f"#{name}" if len(name) == 6 and name != "yellow" else otherwise
