"""Checks for unknown names, repeated options and values that corosync accepts but ignores."""

import difflib
from collections import Counter
from collections.abc import Collection, Iterator
from functools import lru_cache

from corotui.conf import options
from corotui.conf.cmap import leading_integer, parse_integer
from corotui.conf.constants import MAX_LINKS
from corotui.conf.diagnostic import Diagnostic, Fix, remove_line, write_key, write_value
from corotui.conf.document import Document, Section
from corotui.conf.lint.context import LintContext, PlacedOption
from corotui.conf.lint.quorum import DEVICE_SECTIONS
from corotui.conf.options import Option
from corotui.conf.syntax import ConfLine, TextEdit, child_path, to_display
from corotui.conf.version import Version

# Sections that allow any option name, because the operator chooses the names or other programs read them.
_FREE = ("logging.logging_daemon", "resources", "uidgid", "totem.interface.member")


def lint_names(context: LintContext) -> Iterator[Diagnostic]:
    """Report options and sections that the corosync release ignores, and options that are set twice."""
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
    if path in options.all_sections():
        since = min(option.since for option in options.all_options() if option.section.startswith(path))
        why = f"It requires corosync {since} or later." if since > release else "Only older releases use it. Remove it."
        if path in ("service", "aisexec"):
            why = (
                "In 1.x this section loaded plugins. Later releases ignore it, and Pacemaker runs as a separate "
                "service."
            )
        elif path == "totem.interface.member":
            why = "Only older releases use it. List the nodes in the nodelist, and remove this section."
        return place.warning("other-release-section", f"corosync {release} ignores the {name} section.", why)
    outer = path.removesuffix(section.name)
    known = (
        option.section.removeprefix(outer).partition(".")[0]
        for option in options.all_options()
        if option.section.startswith(outer) and option.is_known(release)
    )
    closest = _closest_name(section.name, tuple(dict.fromkeys(filter(None, known))))
    message = (
        f"Unknown section {name}. Did you mean {closest}?" if closest else f"The section {name} is not valid here."
    )
    why = "corosync ignores this section."
    fix = write_key(section.head, closest) if closest else close_above(context.document, section)
    if fix and not closest:
        why = "This section belongs outside the enclosing section. A closing brace is missing above it."
    return place.warning("unknown-section", message, why, fix=fix)


def close_above(document: Document, section: Section) -> Fix | None:
    """Return a fix that closes the enclosing sections if this section is nested by accident, otherwise None."""
    outer = section.path.removesuffix(section.name).removesuffix(".")
    braces = 0
    while outer in options.all_sections() and child_path(outer, section.name) not in options.all_sections():
        outer = outer.rpartition(".")[0]
        braces += 1
    if not braces or child_path(outer, section.name) not in options.all_sections():
        return None
    head = section.head
    closing = f"{document.text[head.start : head.key_start]}}}\n" * braces
    return Fix(f"add a closing brace above line {head.number}", (TextEdit(head.start, head.start, closing),))


def _other_release(context: LintContext, placed: PlacedOption, option: Option) -> Diagnostic:
    release = context.release
    line = placed.line
    message = f"corosync {release} ignores {to_display(line.key)}."
    fix = None
    if option.until is not None and release >= option.until:
        why = f"Only releases before {option.until} use this option. Remove it."
        fix = remove_line(line)
    else:
        since = option.gap[1] if option.gap is not None and release >= option.gap[0] else option.since
        why = f"This option requires corosync {since} or later."
    return context.at(line, "key").warning("other-release-option", message, why, fix=fix)


def _unknown_option(context: LintContext, placed: PlacedOption) -> Diagnostic:
    line = placed.line
    section = placed.section.path
    release = context.release
    name = to_display(line.key)
    where = f"in the {to_display(section)} section" if section else "at the top level"
    message = f"Unknown option {name} {where}."
    why = "corosync ignores this option."
    known = [option.name for option in options.options_in_section(section, release) if option.name != "ringX_addr"]
    known += [f"ring{link}_addr" for link in range(MAX_LINKS)] if section == "nodelist.node" else []
    # The section's name may have been left out, as in `id` for `nodeid`.
    qualified = section.rpartition(".")[2] + line.key.lower()
    is_shortened = qualified in known and placed.section.option(qualified) is None
    closest = qualified if is_shortened else _closest_name(line.key, tuple(known))
    if closest:
        message = f"Unknown option {name}. Did you mean {closest}?"
    else:
        sections = _sections_of(release)
        intended = line.key if line.key in sections else _closest_name(line.key, tuple(sections))
        if intended == line.key:
            message = f"The option {name} belongs in the {sections[intended]} section, not {where}."
        elif intended and qualified not in known:
            why += f" If you meant {intended}, set it in the {sections[intended]} section."
    fix = write_key(line, closest) if closest else None
    return context.at(line, "key").warning("unknown-option", message, why, fix=fix)


@lru_cache(maxsize=16)
def _sections_of(release: Version) -> dict[str, str]:
    """Return a mapping from option name to section, for options that are valid in only one section."""
    sections: dict[str, set[str]] = {}
    for option in options.all_options():
        if option.is_known(release):
            sections.setdefault(option.name, set()).add(option.section)
    return {name: min(found) for name, found in sections.items() if len(found) == 1}


@lru_cache(maxsize=4096)
def _closest_name(name: str, names: tuple[str, ...]) -> str:
    """Return the most similar name, or "" if no name is similar."""
    folded = name.lower().replace("-", "_")
    return next(iter(difflib.get_close_matches(folded, names, 1, 0.8)), "")


def _duplicates(context: LintContext, ignored: Collection[str]) -> Iterator[Diagnostic]:
    """Report options that are set twice, except in the `ignored` sections, which the corosync release does not read."""
    several = len(context.sections_at("nodelist")) > 1
    # corosync 3 applies every interface section with a ringnumber to link 0. That is reported separately.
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
            nodes[node] = -1  # report the second node only once
        elif nodes[node] >= 0:
            why = f"Line {later} sets the same option and takes precedence."
            fix = remove_line(line)
            yield context.at(line, "key").warning("set-twice", f"{to_display(line.key)} is set twice.", why, fix=fix)


def _second_node(context: LintContext, node: str, number: int) -> Diagnostic:
    """Return the diagnostic for two nodes in one section. The second node begins at line `number`."""
    line = context.document.lines[number - 1]
    head = context.sections_at("nodelist.node")[int(node.rpartition(".")[2])].head
    indent = context.document.text[head.start : head.key_start]
    fix = Fix("start a new node section", (TextEdit(line.start, line.start, f"{indent}}}\n{indent}node {{\n"),))
    why = "Its options overwrite those of the first node, so the first node is missing from the cluster."
    message = "A second node begins here, inside another node's section."
    return context.at(line).error("set-twice", message, why, fix=fix)


def lint_values(context: LintContext) -> Iterator[Diagnostic]:
    """Report values that corosync accepts but that are empty, unknown, out of range or unused."""
    for _, line, key in context.options:
        option = options.find(key)
        if option is None:
            continue
        if not line.value:
            if key != "quorum.device.model":  # an empty model means no device
                message = f"{to_display(line.key)} has no value."
                why = "Set a value, or remove the line."
                yield context.at(line, "key").warning("empty-value", message, why)
        elif option.is_known(context.release):
            # `lint_device` reports invalid device values, because they prevent corosync-qdevice from starting.
            if option.section not in DEVICE_SECTIONS and not _is_usable(option, line.value):
                yield _unusable_value(context, line, option)
            is_replaced = line.key in ("bindnetaddr", "memberaddr") and context.nodes
            if is_replaced or (option.transports and context.transport not in option.transports):
                yield _other_transport(context, line, option)


def _is_usable(option: Option, value: str) -> bool:
    """True if corosync uses the option's value. False if corosync accepts the value but ignores it or cannot use it."""
    if option.kind == "choice":
        return option.strict or value in option.values
    if option.kind != "number" or option.low is None or option.high is None or parse_integer(value, "u64") is None:
        return True
    number = leading_integer(value)
    if option.key in ("totem.version", "nodelist.node.nodeid", "totem.interface.linknumber"):
        return True  # reported as a daemon error
    if option.section == "totem" and option.unit in ("ms", "%") and 0 <= number < option.low:
        return True  # the timer checks give a better message
    return option.low <= number <= option.high or (number == 0 and bool(option.zero_means))


def _unusable_value(context: LintContext, line: ConfLine, option: Option) -> Diagnostic:
    place = context.at(line, "value")
    name = to_display(line.key)
    value = to_display(line.value)
    why = f"The valid values are {option.describe_values()} {option.unit}".rstrip() + "."
    if option.kind == "number":
        return place.warning("out-of-range", f"{name}: {value} is out of range.", why)
    default = option.default_in(context.release)
    lower = value.lower()
    why += f" corosync uses the default ({default}) instead." if default else ""
    fix = write_value(line, lower) if lower in option.values else None
    return place.warning("value-ignored", f"{value} is not a valid value for {name}.", why, fix=fix)


def _other_transport(context: LintContext, line: ConfLine, option: Option) -> Diagnostic:
    place = context.at(line, "key")
    name = to_display(line.key)
    if line.key in ("bindnetaddr", "memberaddr") and context.nodes:
        fix = remove_line(line) if line.key == "bindnetaddr" else None  # a member may be missing from the nodelist
        message = f"{name} is ignored if there is a nodelist."
        return place.warning("ignored-with-nodelist", message, "corosync uses the nodelist addresses.", fix=fix)
    why = f"This option applies only to {' and '.join(option.transports)}."
    return place.info("ignored-by-transport", f"The {context.transport} transport does not use {name}.", why)
