"""Checks for unknown names, repeated options and values that corosync accepts but ignores."""

import difflib
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import replace
from functools import lru_cache

from corotui.conf import options
from corotui.conf.cmap import leading_integer, parse_integer
from corotui.conf.constants import MAX_LINKS
from corotui.conf.diagnostic import Diagnostic, Fix, remove_line, write_key
from corotui.conf.document import RING_ADDRESS, Section
from corotui.conf.host import parse_address
from corotui.conf.line_fixes import same_meaning, value_fix
from corotui.conf.lint.context import LintContext, PlacedOption
from corotui.conf.lint.moves import home_of, move_option, move_section
from corotui.conf.lint.quorum import DEVICE_SECTIONS
from corotui.conf.options import Option
from corotui.conf.severity import Severity
from corotui.conf.syntax import ConfLine, TextEdit, child_path, to_display
from corotui.conf.version import Version

# Sections that allow any option name, because the operator chooses the names or other programs read them.
_FREE = ("logging.logging_daemon", "resources", "uidgid", "totem.interface.member")
# Options that only label a cluster or a file, so that nothing is lost if a release ignores them.
_LABELS = ("totem.cluster_name", "totem.cluster_uuid", "totem.config_version")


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
        # A section of an older release is a leftover. One of a later release is expected to work.
        severity = Severity.WARNING if since > release else Severity.INFO
        return place.diagnostic(
            severity, "other-release-section", f"corosync {release} ignores the {name} section.", why
        )
    why = "corosync ignores this section."
    home = home_of(section)
    if home is not None:
        where = f"in the {home} section" if home else "at the top level"
        fix = move_section(context.document, section, home)
        return place.warning("unknown-section", f"The section {name} belongs {where}.", why, fix=fix)
    if closest := _closest_name(section.name, _subsections(path.removesuffix(section.name), release)):
        fix = write_key(section.head, closest)
        return place.warning("unknown-section", f"Unknown section {name}. Did you mean {closest}?", why, fix=fix)
    # Other programs keep their settings in corosync.conf too, and read them from the cmap.
    homes = _sections_of(release)
    has_settings = any(line.key in homes for inner in section.walk() for line in inner.options)
    severity = Severity.WARNING if has_settings and not path.startswith("logging.") else Severity.INFO
    return place.diagnostic(severity, "unknown-section", f"The section {name} is not valid here.", why)


@lru_cache(maxsize=256)
def _subsections(prefix: str, release: Version) -> tuple[str, ...]:
    """Return the names of the sections whose path continues `prefix`, which is empty or ends with a dot."""
    names = (
        option.section.removeprefix(prefix).partition(".")[0]
        for option in options.all_options()
        if option.section.startswith(prefix) and option.is_known(release)
    )
    return tuple(dict.fromkeys(filter(None, names)))


def _other_release(context: LintContext, placed: PlacedOption, option: Option) -> Diagnostic:
    release = context.release
    line = placed.line
    place = context.at(line, "key")
    message = f"corosync {release} ignores {to_display(line.key)}."
    if option.until is not None and release >= option.until:
        why = f"Only releases before {option.until} use this option. Remove it."
        return place.info("other-release-option", message, why, fix=remove_line(line))
    since = option.gap[1] if option.gap is not None and release >= option.gap[0] else option.since
    is_harmless = option.key in _LABELS or option.section.startswith("logging") or line.value in ("none", "no", "0")
    severity = Severity.INFO if is_harmless else Severity.WARNING
    return place.diagnostic(
        severity, "other-release-option", message, f"This option requires corosync {since} or later."
    )


def _unknown_option(context: LintContext, placed: PlacedOption) -> Diagnostic:
    line = placed.line
    section = placed.section.path
    release = context.release
    place = context.at(line, "key")
    name = to_display(line.key)
    where = f"in the {to_display(section)} section" if section else "at the top level"
    why = "corosync ignores this option."
    homes = _sections_of(release)
    if (home := homes.get(line.key)) is not None:
        option = options.find(child_path(home, line.key))
        is_default = option is not None and line.value == option.default_in(release)
        there = f"in the {home} section" if home else "at the top level"
        message = f"The option {name} belongs {there}, not {where}."
        fix = move_option(context.document, line, home)
        # Nothing is lost if the option is at its default, unless its section sets another value.
        is_harmless = is_default and context.option(child_path(home, line.key)) is None
        severity = Severity.INFO if is_harmless else Severity.WARNING
        return place.diagnostic(severity, "unknown-option", message, why, fix=fix)
    known = [option.name for option in options.options_in_section(section, release) if option.name != "ringX_addr"]
    if section == "nodelist.node":
        known += [f"ring{link}_addr" for link in range(MAX_LINKS)]
    unset = tuple(other for other in known if placed.section.option(other) is None)
    # The section's name may have been left out, as in `id` for `nodeid`.
    qualified = section.rpartition(".")[2] + line.key.lower()
    closest = qualified if qualified in unset else _closest_name(line.key, tuple(known))
    if closest.startswith("ring") and section == "nodelist.node":
        closest = _intended_ring(context, placed, closest)
    if closest:
        fix = write_key(line, closest) if closest in unset else None  # a second value would replace the first
        return place.warning("unknown-option", f"Unknown option {name}. Did you mean {closest}?", why, fix=fix)
    intended = _closest_name(line.key, tuple(homes))
    if intended and qualified not in known:
        why += f" If you meant {intended}, set it in the {homes[intended]} section."
    # Only these sections decide how the cluster behaves. Elsewhere, options such as `tags` are common leftovers.
    matters = bool(intended) or section.partition(".")[0] in ("totem", "nodelist", "quorum")
    severity = Severity.WARNING if matters else Severity.INFO
    return place.diagnostic(severity, "unknown-option", f"Unknown option {name} {where}.", why)


def _lacking_rings(context: LintContext, section: Section) -> list[str]:
    """Return the ringX_addr options that other nodes have, and that this node lacks."""
    return sorted({placed.line.key for placed in context.addresses} - {line.key for line in section.options})


def _intended_ring(context: LintContext, placed: PlacedOption, closest: str) -> str:
    """Return the ringX_addr that a misspelled name stands for. All those names are about equally similar."""
    if number := "".join(filter(str.isdecimal, placed.line.key))[:1]:
        return f"ring{number}_addr"
    lacking = _lacking_rings(context, placed.section)
    if lacking:
        return lacking[0]
    return closest if context.addresses else "ring0_addr"


@lru_cache(maxsize=16)
def _sections_of(release: Version) -> dict[str, str]:
    """Return a mapping from option name to section, for options that are valid in only one section.

    The subsections of logging repeat its options, and do not count.
    """
    sections: dict[str, set[str]] = {}
    for option in options.all_options():
        if option.is_known(release):
            sections.setdefault(option.name, set()).add(option.section)
    homes = {}
    for name, found in sections.items():
        if len(found) == 1 or "logging" in found:
            homes[name] = min(found)
    return homes


@lru_cache(maxsize=4096)
def _closest_name(name: str, names: tuple[str, ...]) -> str:
    """Return the most similar name, or "" if no name is similar."""
    folded = name.lower().replace("-", "_")
    transposed = [other for other in names if sorted(other) == sorted(folded)]
    return next(iter(transposed or difflib.get_close_matches(folded, names, 1, 0.8)), "")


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
            yield _set_twice(context, line, context.document.lines[later - 1])


def _set_twice(context: LintContext, ignored: ConfLine, effective: ConfLine) -> Diagnostic:
    message = f"{to_display(ignored.key)} is set twice."
    why = f"Line {effective.number} sets the same option and takes precedence."
    place = context.at(ignored, "key")
    if ignored.value == effective.value:
        return place.info("set-twice", message, why, fix=remove_line(ignored))
    if not RING_ADDRESS.fullmatch(ignored.key):
        return place.warning("set-twice", message, why, fix=remove_line(ignored))
    # The two addresses are meant for two links, so removing one would lose a link.
    section = next((node for node in context.sections_at("nodelist.node") if ignored in node.options), None)
    lacking = _lacking_rings(context, section) if section else []
    if len(lacking) != 1:
        return place.warning("set-twice", message, why)
    wrong = ignored if lacking[0] < ignored.key else effective  # links are listed in their order
    why = f"Other nodes have {lacking[0]} instead."
    return context.at(wrong, "key").warning("set-twice", message, why, fix=write_key(wrong, lacking[0]))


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
    why += f" corosync uses the default ({default}) instead." if default else ""
    fix = value_fix(line, context.release, is_number=False)
    if fix is not None and value.lower() not in option.values:
        fix = replace(fix, is_choice=True)  # the fix may switch encryption on or off
    is_harmless = default in same_meaning(value) or option.key == "totem.vsftype"
    severity = Severity.INFO if is_harmless else Severity.WARNING
    return place.diagnostic(severity, "value-ignored", f"{value} is not a valid value for {name}.", why, fix=fix)


def _is_unlisted(context: LintContext, member: str) -> bool:
    """True if the nodelist certainly lacks this address. A host name may stand for any address."""
    listed = [placed.address for placed in context.addresses]
    address = parse_address(member)
    return address is not None and None not in listed and address not in listed


def _other_transport(context: LintContext, line: ConfLine, option: Option) -> Diagnostic:
    place = context.at(line, "key")
    name = to_display(line.key)
    if line.key in ("bindnetaddr", "memberaddr") and context.nodes:
        fix = remove_line(line) if line.key == "bindnetaddr" else None  # a member may be missing from the nodelist
        message = f"{name} is ignored if there is a nodelist."
        if line.key == "memberaddr" and _is_unlisted(context, line.value):
            why = f"{to_display(line.value)} is not in the nodelist, so that machine is not part of the cluster."
            return place.warning("ignored-with-nodelist", message, why)
        return place.info("ignored-with-nodelist", message, "corosync uses the nodelist addresses.", fix=fix)
    why = f"This option applies only to {' and '.join(option.transports)}."
    return place.info("ignored-by-transport", f"The {context.transport} transport does not use {name}.", why)
