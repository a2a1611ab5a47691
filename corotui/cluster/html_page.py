"""The frame and the elements of an HTML report, which runs no scripts and loads nothing."""

from html import escape

from corotui.cluster.text import outgoing_line

_POLICY = "default-src 'none'; style-src 'unsafe-inline'"
_STYLE = """
:root { color-scheme: light dark; --page: #fff; --text: #1c2128; --dim: #626b75; --rule: #d5dae0; --red: #c2261f;
  --accent: #1f63c2; --amber: #8a5a00; }
@media screen and (prefers-color-scheme: dark) {
  :root { --page: #14181d; --text: #e2e6ea; --dim: #99a2ac; --rule: #39414a; --red: #ff7b72; --accent: #6cb0ff;
    --amber: #e3b341; } }
body { font: 15px/1.5 system-ui, sans-serif; max-width: 72em; margin: 2em auto; padding: 0 1em; color: var(--text);
  background: var(--page); overflow-wrap: anywhere; }
h1 { font-size: 1.5em; } h2 { font-size: 1.25em; margin: 2em 0 0; } a { color: var(--accent); }
h2 + p { margin-top: 0; } h3 { font-size: 1em; margin-bottom: 0; } .context, th { color: var(--dim); }
.bad { color: var(--red); font-weight: 600; } .warning { color: var(--amber); }
.line { padding-left: 2em; text-indent: -2em; } .file { padding: .6em; border: 1px solid var(--rule); }
dl { display: grid; grid-template-columns: 6em 1fr; gap: .3em 1em; } dt { font-weight: 600; grid-column: 1; }
dd { margin: 0; grid-column: 2; }
.wide { overflow-x: auto; } .wide > * { min-width: 46em; }
table { border-collapse: collapse; width: 100%; } .timeline { table-layout: fixed; font-size: 14px; }
td, th { text-align: left; vertical-align: top; padding: .2em .6em; border-bottom: 1px solid var(--rule); }
.timeline td + td { border-left: 1px solid var(--rule); } .time { width: 7em; white-space: nowrap; }
.node { width: 10em; } tr:target { outline: 2px solid var(--accent); } tr.trigger { font-weight: 600; }
summary { cursor: pointer; } .role { color: var(--accent); font-weight: 400; } .trigger .role { color: var(--red); }
pre { white-space: pre-wrap; font-size: 12px; font-weight: 400; margin: .3em 0; }
svg { width: 100%; font-size: 13px; } text { fill: var(--text); } text.context { fill: var(--dim); }
.name, .strong { font-weight: 600; } .grid { stroke: var(--rule); stroke-dasharray: 2 4; }
.lane { stroke: var(--rule); stroke-width: 3; } .fence { stroke: var(--red); stroke-width: 2; }
circle { fill: var(--dim); stroke: var(--page); } circle.trigger, .broken { fill: var(--red); }
circle.recovery { fill: var(--page); stroke: var(--accent); stroke-width: 2; } .down { fill: var(--red); opacity: .25; }
"""


def page_start(title: str, style: str = "") -> str:
    """Return a page up to the start of its body. `style` adds to the style sheet."""
    lines = (
        "<!DOCTYPE html>",
        '<html lang="en"><head><meta charset="utf-8">',
        f'<meta http-equiv="Content-Security-Policy" content="{_POLICY}">',
        '<meta name="viewport" content="width=device-width">',
        html_element("title", title),
        f"<style>{_STYLE}{style}</style></head><body>",
    )
    return "\n".join(lines)


def html_text(sentence: str) -> str:
    """Redact and escape one line for HTML or SVG."""
    return escape(outgoing_line(sentence))


def html_element(tag: str, content: str, style: str = "", anchor: str = "") -> str:
    """Return an element with redacted and escaped text. `style` is its class, and `anchor` its ID."""
    attributes = f' id="{escape(anchor)}"' if anchor else ""
    attributes += f' class="{style}"' if style else ""
    return f"<{tag}{attributes}>{html_text(content)}</{tag}>"
