"""The fixes for single lines that corosync rejects or skips."""

import difflib
import re
from dataclasses import replace

from corotui.conf import options
from corotui.conf.codes import CODE_INFO
from corotui.conf.diagnostic import Fix, add_below, remove_line, write_key, write_value
from corotui.conf.document import RING_ADDRESS, Document, conf_nodes
from corotui.conf.host import intended_address
from corotui.conf.syntax import ConfLine, TextEdit, to_display, to_utf8
from corotui.conf.version import Version
from corotui.patterns import regex

_SAME_MEANING = (("1", "yes", "on", "true", "enabled"), ("0", "no", "off", "false", "disabled"))
_QUANTITY = regex(r"([1-9][0-9]{0,5})[ \t\xa0\xc2]*(ms|s|sec|%|)", re.IGNORECASE)
_GROUPED = regex(r"[1-9][0-9]{0,2}([,_' ][0-9]{3})+")  # a dot may be a decimal point
_LOOKALIKES = regex(r"[1-9][0-9Oo]{1,8}")
_WITHOUT_COLON = regex(r"[ \t]*(\w+)([ \t]*[=;][ \t]*|[ \t]+)(?=[\w/])")
_SECOND_OPTION = regex(r"[ \t,;]+(\w+):[ \t]")
_VI_COMMAND = regex(r":(w|q|wq|x)!?")
_MAX_NODEID = 65535


def refusal_fix(document: Document, line: ConfLine, code: str, release: Version) -> Fix | None:
    """Return the fix for a line that corosync rejects, or None if no fix is known to be correct."""
    match code:
        case _ if "fix" in CODE_INFO[code]:
            return remove_line(line)
        case "bare-word":
            return statement_fix(document, line)
        case "after-open-brace" if ":" not in line.key and ": " in line.value and "}" not in line.value:
            return _split(document, line, len(document.text[: line.value_start].rstrip()), line.value_start, "    ")
        case "name-refused":
            return _name_fix(document, line)
        case "crypto-transport" | "too-many-links" if line.key == "transport":
            return write_value(line, "knet")
        case "crypto-hash" if line.key == "crypto_hash":
            return replace(write_value(line, "sha256"), is_choice=True)
        case "crypto-hash" if line.key == "crypto_cipher":
            return replace(add_below(document, line, "crypto_hash: sha256"), is_choice=True)
        case "version":
            return add_below(document, line, "version: 2") if line.kind == "open" else _version_fix(line)
        case "nodeid-missing" if line.kind == "open":
            nodeid = free_nodeid(document, line)
            return add_below(document, line, f"nodeid: {nodeid}") if nodeid else None
        case "nodeid-missing" if nodeid := free_nodeid(document, line):  # the ID is 0
            return write_value(line, str(nodeid))
        case "node-address" | "bindnet-address" | "mcast-address":
            intended = intended_address(to_display(line.value))
            return write_value(line, intended) if intended not in ("", line.value) else joined_fix(document, line)
        case _ if "{value}" in CODE_INFO[code].get("message", "") and line.value:
            return joined_fix(document, line) or value_fix(line, release, is_number=code == "number")
    return None


def _version_fix(line: ConfLine) -> Fix | None:
    return write_value(line, "2") if line.key == "version" and line.value else None


def free_nodeid(document: Document, line: ConfLine) -> int | None:
    """Return the next unused ID for the node that contains the line. Each node in need of an ID gets another one."""
    nodes = conf_nodes(document)
    taken = {node.nodeid for node in nodes}
    earlier: set[int] = set()
    nodeid = 0
    for node, following in zip(nodes, [*nodes[1:], None], strict=False):
        is_wanted = following is None or following.line > line.number
        if not is_wanted and node.nodeid and node.nodeid not in earlier:
            nodeid = node.nodeid
            earlier.add(nodeid)
            continue
        nodeid += 1
        while nodeid in taken:
            nodeid += 1
        taken.add(nodeid)
        if is_wanted:
            break
    return nodeid if 0 < nodeid <= _MAX_NODEID else None


def _is_option(name: str) -> bool:
    return bool(RING_ADDRESS.fullmatch(name)) or any(option.name == name for option in options.find_by_name(name))


def statement_fix(document: Document, line: ConfLine) -> Fix | None:
    """Return the fix for an option without a colon or for a comment in another syntax, otherwise None."""
    text = document.text[line.start : line.end]
    match = _WITHOUT_COLON.match(text)
    if match and _is_option(match[1]):
        start = line.start + match.start(2)
        if match[2].isspace():
            return Fix("add a colon", (TextEdit(start, start, ":"),))
        return Fix("write a colon", (TextEdit(start, line.start + match.end(2), ": "),))
    for mark in ("//", ";", "--"):
        if text.lstrip().startswith(mark):
            start = line.start + text.index(mark)
            return Fix("start the comment with #", (TextEdit(start, start + len(mark), "#"),))
    return None


def _name_fix(document: Document, line: ConfLine) -> Fix | None:
    if _VI_COMMAND.fullmatch(document.text[line.start : line.end].strip()):
        return remove_line(line)
    for separator in ("_", ""):
        name = separator.join(line.key.split())
        if name != line.key and _is_option(name):
            return write_key(line, name)
    return statement_fix(document, line)


def joined_fix(document: Document, line: ConfLine) -> Fix | None:
    """Return the fix for a value that is followed by a second option, otherwise None."""
    match = _SECOND_OPTION.search(line.value)
    if match is None or not _is_option(match[1]):
        return None
    return _split(document, line, line.value_start + match.start(), line.value_start + match.start(1), "")


def _split(document: Document, line: ConfLine, start: int, end: int, deeper: str) -> Fix:
    indent = to_utf8(document.text[line.start : line.key_start])
    return Fix("split the line", (TextEdit(start, end, f"\n{indent}{deeper}"),))


def same_meaning(word: str) -> tuple[str, ...]:
    """Return the words that switch an option on or off as `word` does, or an empty tuple."""
    return next((group for group in _SAME_MEANING if word.lower() in group), ())


def value_fix(line: ConfLine, release: Version, *, is_number: bool) -> Fix | None:
    """Return a fix that replaces an invalid value with the intended value, or None if the intended value is unknown."""
    known = [option for option in options.find_by_name(line.key) if option.is_known(release)]
    word = line.value.lower().lstrip(":= \t")
    if is_number:
        intended = _intended_number(word, {option.unit for option in known})
    else:
        intended = _intended_choice(word, list(dict.fromkeys(v for option in known for v in option.values_in(release))))
    return write_value(line, intended) if intended not in ("", line.value) else None


def _intended_number(word: str, units: set[str]) -> str:
    if meaning := same_meaning(word):
        return meaning[0]
    if _GROUPED.fullmatch(word):
        return "".join(filter(str.isdecimal, word))
    if _LOOKALIKES.fullmatch(word):
        return word.replace("o", "0")
    if quantity := _QUANTITY.fullmatch(word):
        # Accept a number in the option's unit, or in seconds if the option is in milliseconds.
        given = quantity[2].replace("sec", "s")
        if units == {given} or (not given and len(units) == 1):
            return quantity[1]
        if (given, units) == ("s", {"ms"}):
            return f"{quantity[1]}000"
    return ""


def _intended_choice(word: str, values: list[str]) -> str:
    if len(values) == 1:
        return values[0]
    candidates = [value for value in values if value in same_meaning(word)]
    # Swapped letters, or a name without its prefix, such as votequorum.
    candidates += [value for value in values if sorted(value) == sorted(word) or value.endswith(f"_{word}")]
    candidates += difflib.get_close_matches(word, values, 1, 0.75)
    return candidates[0] if candidates else ""
