"""How the file is written: blanks, names that no release reads, options set twice, values without a meaning."""

from __future__ import annotations

import difflib
from collections import Counter
from collections.abc import Collection, Iterator
from functools import lru_cache

from corotui.conf import options
from corotui.conf.cmap import leading_integer, parse_integer
from corotui.conf.constants import MAX_LINKS
from corotui.conf.diagnostic import Diagnostic, Fix, take_out, write_key, write_value
from corotui.conf.document import Document, Section
from corotui.conf.lint.context import LintContext, PlacedOption
from corotui.conf.lint.quorum import DEVICE_SECTIONS
from corotui.conf.options import Option
from corotui.conf.syntax import ConfLine, TextEdit, child_path, to_display
from corotui.conf.version import Version

# Sections with options of any name: the operator chooses the names, or other programs read them.
_FREE = ("logging.logging_daemon", "resources", "uidgid", "totem.interface.member")


def lint_names(context: LintContext) -> Iterator[Diagnostic]:
    """Options and sections that no release reads, or only other releases, and options that are set twice."""
    release = context.release
    sections = list(context.document.root.walk())
    ignored = {section.path for section in sections if not options.is_section_known(section.path, release)}
    for section in sections:
        is_top = section.path.rpartition(".")[0] not in ignored
        if section.path in ignored and is_top and not section.path.startswith(_FREE[:2]) and not section.head.problem:
            yield _section(context, section)
    for placed in context.options:
        option = options.find(placed.key)
        if placed.section.path in ignored or placed.section.path.startswith(_FREE) or not placed.line.key:
            continue
        if option is None and "." not in placed.line.key:
            yield _unknown_option(context, placed)
        elif option is not None and not option.is_known(release) and option.name != "ringnumber":
            yield _other_release(context, placed, option)
    yield from _duplicates(context, ignored)


def _section(context: LintContext, section: Section) -> Diagnostic:
    path = section.path
    release = context.release
    place = context.at(section.head, "key")
    name = to_display(section.name)
    if path in options.SECTIONS:
        since = min(option.since for option in options.ALL if option.section.startswith(path))
        why = f"It is read from {since} on." if since > release else "Only earlier releases read it. Take it out."
        if path in ("service", "aisexec"):
            why = "It loaded plug-ins in 1.x. Later releases ignore it: Pacemaker starts by itself now."
        elif path == "totem.interface.member":
            why = "Only earlier releases read it. `corotui conf convert` makes a node of each member."
        return place.warning("other-release-section", f"corosync {release} reads no section {name}.", why)
    outer = path.removesuffix(section.name)
    known = (
        option.section.removeprefix(outer).partition(".")[0]
        for option in options.ALL
        if option.section.startswith(outer) and option.is_known(release)
    )
    near = _near(section.name, tuple(dict.fromkeys(filter(None, known))))
    message = f"There is no section {name}{f'; {near}?' if near else ' here.'}"
    why = "It has no effect."
    fix = write_key(section.head, near) if near else close_above(context.document, section)
    if fix and not near:
        why = "It belongs outside of the section around it: a closing brace is missing above."
    return place.warning("unknown-section", message, why, fix=fix)


def close_above(document: Document, section: Section) -> Fix | None:
    """The fix for a section that belongs further out; None for one that is where it belongs."""
    outer = section.path.removesuffix(section.name).removesuffix(".")
    braces = 0
    while outer in options.SECTIONS and child_path(outer, section.name) not in options.SECTIONS:
        outer = outer.rpartition(".")[0]
        braces += 1
    if not braces or child_path(outer, section.name) not in options.SECTIONS:
        return None
    head = section.head
    closing = f"{document.text[head.start : head.key_start]}}}\n" * braces
    return Fix(f"close the section above line {head.number}", (TextEdit(head.start, head.start, closing),))


def _other_release(context: LintContext, placed: PlacedOption, option: Option) -> Diagnostic:
    release = context.release
    line = placed.line
    message = f"corosync {release} does not read {to_display(line.key)}."
    fix = None
    if option.until is not None and release >= option.until:
        why = f"Only releases before {option.until} read it. Take it out."
        fix = take_out(line)
    else:
        since = option.gap[1] if option.gap is not None and release >= option.gap[0] else option.since
        why = f"It is read from {since} on."
    return context.at(line, "key").warning("other-release-option", message, why, fix=fix)


def _unknown_option(context: LintContext, placed: PlacedOption) -> Diagnostic:
    line = placed.line
    section = placed.section.path
    release = context.release
    hint = f" in {to_display(section)}." if section else " here."
    why = "It has no effect."
    known = [option.name for option in options.options_in_section(section, release) if option.name != "ringX_addr"]
    known += [f"ring{link}_addr" for link in range(MAX_LINKS)] if section == "nodelist.node" else []
    near = _near(line.key, tuple(known))
    if near:
        hint = f"; {near}?"
    else:
        sections = _sections_of(release)
        meant = line.key if line.key in sections else _near(line.key, tuple(sections))
        if meant == line.key:
            hint = f"{hint[:-1]}; it belongs into {sections[meant]}."
        elif meant:
            why = f"{meant}, if that is meant, belongs into the section {sections[meant]}. Here it has no effect."
    message = f"There is no option {to_display(line.key)}{hint}"
    fix = write_key(line, near) if near else None
    return context.at(line, "key").warning("unknown-option", message, why, fix=fix)


@lru_cache(maxsize=16)
def _sections_of(release: Version) -> dict[str, str]:
    """Names of options that stand in one section only, with that section."""
    sections: dict[str, set[str]] = {}
    for option in options.ALL:
        if option.is_known(release):
            sections.setdefault(option.name, set()).add(option.section)
    return {name: min(found) for name, found in sections.items() if len(found) == 1}


@lru_cache(maxsize=4096)
def _near(name: str, names: tuple[str, ...]) -> str:
    """The name that was probably meant, "" if none is similar."""
    folded = name.lower().replace("-", "_")
    return next(iter(difflib.get_close_matches(folded, names, 1, 0.8)), "")


def _duplicates(context: LintContext, ignored: Collection[str]) -> Iterator[Diagnostic]:
    """`ignored`: sections that the release does not read."""
    several = len(context.sections_at("nodelist")) > 1
    # corosync 3 takes each interface section with a ringnumber for link 0, which is an error of its own.
    misread = context.release.grammar >= 3 and context.option("totem.interface.ringnumber") is not None
    nodes = Counter(key.rpartition(".")[0] for key, _, _ in context.cmap.duplicates if key.startswith("nodelist."))
    for key, earlier, later in context.cmap.duplicates:
        line = context.document.lines[earlier - 1]
        node = key.rpartition(".")[0]
        # The name of a subsystem or daemon is stored at the closing brace of its section.
        if node in {"uidgid", *ignored} or earlier == later or line.kind != "item":
            continue
        if (several and node in nodes) or (misread and key.startswith("totem.interface.")):
            continue
        if nodes[node] > 1:
            yield _second_node(context, node, later)
            nodes[node] = -1  # the other options of this second node are not reported one by one
        elif nodes[node] >= 0:
            why = f"Line {later} sets it, too, and that value holds."
            fix = take_out(line)
            yield context.at(line, "key").warning("set-twice", f"{to_display(line.key)} is set twice.", why, fix=fix)


def _second_node(context: LintContext, node: str, number: int) -> Diagnostic:
    """Two nodes in one section, of which the second begins at a line."""
    line = context.document.lines[number - 1]
    head = context.sections_at("nodelist.node")[int(node.rpartition(".")[2])].head
    indent = context.document.text[head.start : head.key_start]
    fix = Fix("begin another node here", (TextEdit(line.start, line.start, f"{indent}}}\n{indent}node {{\n"),))
    why = "Its options replace those of the first one, which is then missing in the ring."
    return context.at(line).error("set-twice", "A second node begins here, in the section of another.", why, fix=fix)


def lint_values(context: LintContext) -> Iterator[Diagnostic]:
    """Values that corosync accepts and that have no meaning: with comments, unknown words, numbers out of range."""
    for _, line, key in context.options:
        option = options.find(key)
        if option is None:
            continue
        if not line.value:
            if key != "quorum.device.model":  # empty, it means no device
                message = f"{to_display(line.key)} has no value."
                why = "Give it a value, or take the line out."
                yield context.at(line, "key").warning("empty-value", message, why)
        elif option.is_known(context.release):
            # A wrong value in a section of the device keeps corosync-qdevice from starting: `lint_device` reports it.
            if option.section not in DEVICE_SECTIONS and not _has_meaning(option, line.value):
                yield _without_meaning(context, line, option)
            is_replaced = line.key in ("bindnetaddr", "memberaddr") and context.nodes
            if is_replaced or (option.transports and context.transport not in option.transports):
                yield _other_transport(context, line, option)


def _has_meaning(option: Option, value: str) -> bool:
    """Whether corosync makes of a value that it accepts what the operator wants."""
    if option.kind == "choice":
        return option.strict or value in option.values
    if option.kind != "number" or option.low is None or option.high is None or parse_integer(value, "u64") is None:
        return True
    number = leading_integer(value)
    if option.key in ("totem.version", "nodelist.node.nodeid", "totem.interface.linknumber"):
        return True  # refused
    if option.section == "totem" and option.unit in ("ms", "%") and 0 <= number < option.low:
        return True  # the rules of the timers say it better
    return option.low <= number <= option.high or (number == 0 and bool(option.zero_means))


def _without_meaning(context: LintContext, line: ConfLine, option: Option) -> Diagnostic:
    place = context.at(line, "value")
    name = to_display(line.key)
    value = to_display(line.value)
    why = f"It takes {option.describe_values()} {option.unit}".rstrip() + "."
    if option.kind == "number":
        return place.warning("out-of-range", f"{name}: {value} has no meaning.", why)
    default = option.default_in(context.release)
    lower = value.lower()
    why += f" corosync uses {default}." if default else ""
    fix = write_value(line, lower) if lower in option.values else None
    return place.warning("value-ignored", f"{name} does not take {value}.", why, fix=fix)


def _other_transport(context: LintContext, line: ConfLine, option: Option) -> Diagnostic:
    place = context.at(line, "key")
    name = to_display(line.key)
    if line.key in ("bindnetaddr", "memberaddr") and context.nodes:
        fix = take_out(line) if line.key == "bindnetaddr" else None  # a member may be a node that the nodelist lacks
        message = f"{name} is not used with a nodelist."
        return place.warning("ignored-with-nodelist", message, "The addresses of the nodelist are used.", fix=fix)
    why = f"It has an effect only with {' and '.join(option.transports)}."
    return place.info("ignored-by-transport", f"The transport {context.transport} does not use {name}.", why)
