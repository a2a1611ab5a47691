"""The themes: dark, light, the terminal's own 16 colors, and those of Textual.

Each theme defines the appearance of the semantic styles. Red always means broken, green healthy or verified, and
yellow that something needs attention. The accent is for the focus and the main button.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from math import dist
from pathlib import Path

from rich.color import Color as RichColor
from rich.style import Style
from textual.color import Color
from textual.theme import BUILTIN_THEMES, Theme

from corotui.classes import dataclass
from corotui.directory.files import make_folder, read_optional, replace_file
from corotui.directory.known_clusters import user_state_folder
from corotui.errors import CorotuiError
from corotui.views.layout import StyleName


@dataclass(frozen=True, slots=True, eq=False)  # compared by identity, because each theme has one instance
class Palette:
    """The colors of a theme."""

    theme: Theme
    """The colors of Textual's own widgets."""
    styles: Mapping[StyleName, Style]
    """The appearance of each style of a StyledLine."""
    bar_styles: Mapping[StyleName, Style]
    """The same in the header and the footer."""
    text_styles: Mapping[StyleName, Style]
    """The same without a background."""
    cursor: Style
    """The style of the selected row in the focused list."""
    variables: Mapping[str, str]
    """The colors that the stylesheet needs beyond those of the theme."""


# (dark, light). The terminal shows the nearest color of the 256-color palette.
_COLORS: Mapping[StyleName, tuple[str, str]] = {
    "": ("#dcdcdc", "#1c1c1c"),
    "accent": ("#87afd7", "#005f87"),
    "verified": ("#87d787", "#008700"),
    "needs": ("#d7af5f", "#875f00"),
    "broken": ("#ff8787", "#af0000"),
    "context": ("#949494", "#626262"),
    "rule": ("#4e4e4e", "#bcbcbc"),
}
_BARS: Mapping[StyleName, Style] = {
    "alarm": Style(color="#ffffff", bgcolor="#af0000", bold=True),
    "caution": Style(color="#000000", bgcolor="#ffd75f", bold=True),
    "working": Style(color="#ffffff", bgcolor="#005f87", bold=True),
}
_BACKGROUND = ("#1c1c1c", "#ffffff")
_PANEL = ("#303030", "#eeeeee")
_CURSOR = ("#3a3a3a", "#dadada")


def _make_palette(theme: Theme, colors: Mapping[StyleName, str], background: str, panel: str, cursor: str) -> Palette:
    def styles_on(ground: str | None) -> dict[StyleName, Style]:
        styles = {name: Style(color=color, bgcolor=ground) for name, color in colors.items()}
        styles["strong"] = styles[""] + Style(bold=True)
        styles["key"] = styles["accent"] + Style(bold=True)
        styles["selected"] = Style(color=background, bgcolor=colors["accent"], bold=True)
        styles["edge"] = Style(color=colors["accent"], bgcolor=colors["accent"])
        return {**styles, **_BARS}

    return Palette(
        theme,
        styles_on(background),
        styles_on(panel),
        styles_on(None),
        cursor=Style(bgcolor=cursor),
        variables={"rule": colors["rule"], "context": colors["context"], "button": cursor},
    )


def _own_palette(name: str, column: int) -> Palette:
    """Return the palette for one column of the color tables: 0 for dark, 1 for light."""
    colors = {style: both[column] for style, both in _COLORS.items()}
    theme = Theme(
        name=name,
        primary=colors["accent"],
        success=colors["verified"],
        warning=colors["needs"],
        error=colors["broken"],
        foreground=colors[""],
        background=_BACKGROUND[column],
        surface=_BACKGROUND[column],
        panel=_PANEL[column],
        dark=name == "dark",
    )
    return _make_palette(theme, colors, _BACKGROUND[column], _PANEL[column], _CURSOR[column])


def _textual_palette(theme: Theme) -> Palette:
    """Textual derives a readable text color from each color of a theme."""
    generated = theme.to_color_system().generate()
    background = _nearest_of_256(Color.parse(generated["background"]))
    foreground = Color.parse(generated["foreground"])

    def text(variable: str) -> str:
        return (background + Color.parse(generated[variable])).hex6

    def between(share: float) -> str:
        return _nearest_of_256(background.blend(foreground, share)).hex6

    colors: dict[StyleName, str] = {
        "": foreground.hex6,
        "accent": text("text-primary"),
        "verified": text("text-success"),
        "needs": text("text-warning"),
        "broken": text("text-error"),
        "context": between(0.65),
        "rule": between(0.3),
    }
    theme = replace(theme, background=background.hex6, surface=background.hex6, panel=between(0.1))
    return _make_palette(theme, colors, background.hex6, between(0.1), between(0.18))


def _nearest_of_256(color: Color) -> Color:
    """Return the nearest color of the 256-color palette. Rich would round a bluish gray to teal."""
    candidates = [RichColor.from_ansi(number).get_truecolor() for number in range(16, 256)]
    return Color(*min(candidates, key=partial(dist, color.rgb)))


DARK = _own_palette("dark", 0)
LIGHT = _own_palette("light", 1)

_ANSI = BUILTIN_THEMES["ansi-dark"]
_ANSI_STYLES: Mapping[StyleName, Style] = {
    "": Style(),
    "accent": Style(color="cyan"),
    "verified": Style(color="green"),
    "broken": Style(color="red"),
    "needs": Style(color="yellow"),
    "context": Style(dim=True),
    "strong": Style(bold=True),
    "key": Style(color="cyan", bold=True),
    "rule": Style(dim=True),
    "selected": Style(color="cyan", bold=True, reverse=True),
    "edge": Style(color="cyan", bold=True, reverse=True),
    "alarm": Style(color="red", bold=True, reverse=True),
    "caution": Style(color="yellow", bold=True, reverse=True),
    "working": Style(color="cyan", reverse=True),
}
_ANSI_CURSOR = {
    "input-cursor-foreground": "ansi_default",
    "input-cursor-background": "ansi_default",
    "input-cursor-text-style": "reverse",
}
TERMINAL = Palette(
    replace(_ANSI, name="terminal", primary="ansi_cyan", variables=_ANSI.variables | _ANSI_CURSOR),
    _ANSI_STYLES,
    _ANSI_STYLES,
    _ANSI_STYLES,
    cursor=Style(bold=True),
    variables=dict.fromkeys(("rule", "context", "button"), "ansi_default"),
)

_OWN: Mapping[str, Palette] = {palette.theme.name: palette for palette in (DARK, LIGHT, TERMINAL)}
THEME_NAMES = (*_OWN, *(name for name, theme in BUILTIN_THEMES.items() if not theme.ansi))


@cache
def palette_named(name: str) -> Palette:
    """Return the palette of one of the `THEME_NAMES`."""
    return _OWN.get(name) or _textual_palette(BUILTIN_THEMES[name])


def choose_palette(environ: Mapping[str, str], remembered: str = "") -> Palette:
    """Return the theme of COROTUI_THEME, or else the one that the operator chose last, or else the terminal's.

    A terminal with few colors gets the terminal theme. The last number of COLORFGBG is the terminal's background, of
    which 7 and 15 are light.
    """
    if environ.get("NO_COLOR"):
        return TERMINAL
    if (chosen := environ.get("COROTUI_THEME", "")) in THEME_NAMES:
        return palette_named(chosen)
    if environ.get("COLORTERM") not in ("truecolor", "24bit") and "256color" not in environ.get("TERM", ""):
        return TERMINAL
    if remembered in THEME_NAMES:
        return palette_named(remembered)
    return LIGHT if environ.get("COLORFGBG", "").rpartition(";")[2] in ("7", "15") else DARK


def _theme_file() -> Path:
    return user_state_folder() / "theme"


def remembered_theme() -> str:
    """Return the name of the theme that the operator chose last, or "". The console works without it."""
    with suppress(CorotuiError, OSError):
        return (read_optional(_theme_file()) or b"").decode(errors="replace").strip()
    return ""


def remember_theme(name: str) -> None:
    """Store the theme for the next session. Raises FileError."""
    make_folder(_theme_file().parent, mode=0o700)
    replace_file(_theme_file(), name.encode(), mode=0o600, durable=False)
