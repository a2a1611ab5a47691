"""Checks for sections and options that corosync stores in an unexpected place, or ignores."""

from collections.abc import Iterator

from corotui.conf import options
from corotui.conf.cmap import FULL_PATH_SINCE, REPEATABLE_SECTIONS_V1
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.line_fixes import statement_fix
from corotui.conf.lint.context import LintContext
from corotui.conf.severity import Severity
from corotui.conf.syntax import NOT_A_STATEMENT, to_display


def lint_structure(context: LintContext) -> Iterator[Diagnostic]:
    """Report nested and repeated sections that the corosync release misreads, and names that contain dots."""
    if context.release.grammar == 1:
        yield from _repeated_sections(context)
    elif context.release < FULL_PATH_SINCE:
        yield from _sections_in_nodes(context)
    yield from _dotted_names(context)
    if context.release.grammar < 3:
        yield from _skipped_lines(context)


def _skipped_lines(context: LintContext) -> Iterator[Diagnostic]:
    """Report lines that are neither an option nor a section. parse_section in exec/coroparse.c of 2.4 skips them."""
    for line in context.document.lines:
        if line.problem != NOT_A_STATEMENT:
            continue
        fix = statement_fix(context.document, line)
        is_option = fix is not None and context.document.line_text(line.number).lstrip()[:1].isalpha()
        severity = Severity.WARNING if is_option else Severity.INFO
        message = f"corosync {context.release} skips this line, because it is neither an option nor a section."
        yield context.at(line).diagnostic(severity, "bare-word", message, "corosync 3 rejects it.", fix=fix)


def _repeated_sections(context: LintContext) -> Iterator[Diagnostic]:
    first_lines: dict[str, int] = {}
    for section in context.document.root.sections:
        first = first_lines.setdefault(section.name, section.head.number)
        if first != section.head.number and section.name not in REPEATABLE_SECTIONS_V1:
            message = f"There is a second {to_display(section.name)} section."
            why = f"corosync 1.x reads only the section at line {first}. Merge the two sections."
            yield context.at(section.head, "key").error("section-twice", message, why)


def _sections_in_nodes(context: LintContext) -> Iterator[Diagnostic]:
    for section in context.document.root.walk():
        if section.path.startswith("nodelist.node."):
            message = f"The section {to_display(section.name)} is inside a node."
            why = "Before 3.1.10, a nested section ends the node section, so later options apply to the next node."
            yield context.at(section.head, "key").warning("section-in-node", message, why)


def _dotted_names(context: LintContext) -> Iterator[Diagnostic]:
    root = context.document.root
    for section in root.walk():
        if "." in section.name and options.is_section_known(section.path, context.release):
            message = f"The section name {to_display(section.name)} contains a dot."
            yield context.at(section.head, "key").info("dotted-name", message, "corosync reads it as nested sections.")
    for line in root.options:
        if "." in line.key and (option := options.find(line.key)):
            message = f"The option name {line.key} contains a dot."
            why = f"corosync stores the value as text and does not validate it. Set it in the {option.section} section."
            yield context.at(line, "key").warning("dotted-name", message, why)
