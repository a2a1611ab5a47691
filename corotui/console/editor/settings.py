"""Finds a setting in the text, prepares a line for a missing one, and determines the value that applies."""

from corotui.conf.document import Document
from corotui.conf.edit import set_option, splice
from corotui.conf.effects import compute_effects, effective_crypto, effective_transport, value_in_effect
from corotui.conf.options import Option, find
from corotui.conf.semantic_diff import diff_documents
from corotui.conf.syntax import ConfLine, TextEdit, child_path, to_display
from corotui.conf.version import Version


def line_of(document: Document, option: Option) -> ConfLine | None:
    """Return the line that sets an option in the first section that has it, or None."""
    for section in document.sections(option.section):
        for line in section.options:
            if find(child_path(section.path, line.key)) is option:
                return section.option(line.key)  # of two lines with the same name, the last one wins
    return None


def nearest_section_line(document: Document, option: Option) -> int:
    """Return the first line of the option's section, or of the nearest section around it that exists, or 1."""
    path = option.section
    while path and not document.sections(path):
        path = path.rpartition(".")[0]
    return document.sections(path)[0].head.number if path else 1


def unset_value(document: Document, option: Option, release: Version) -> str:
    """Return the value that applies because the file does not set an option, or "" if there is none."""
    cmap = document.cmap(release)
    match option.key:
        case "totem.crypto_cipher":
            return effective_crypto(cmap, release)[0]
        case "totem.crypto_hash":
            return effective_crypto(cmap, release)[1]
        case "totem.transport":
            return effective_transport(cmap, release)
        case "totem.consensus":
            return str(compute_effects(document, release=release).consensus_ms)
        case "totem.token_retransmit":
            return str(compute_effects(document, release=release).token_retransmit_ms)
    return value_in_effect(option.key.replace("totem.interface.", "totem.interface.0."), option, cmap, release)


def applied_value(document: Document, option: Option, release: Version) -> str:
    """Return the value of an option with its unit. Return "" for a secret, and if each node or link has its own."""
    if option.key == "totem.key" or option.section.startswith(("nodelist.", "totem.interface", "logging.", "uidgid")):
        return ""
    line = line_of(document, option)
    value = unset_value(document, option, release) if line is None else to_display(line.value)
    return f"{value} {option.unit}".rstrip() if value.isdecimal() else value


def with_prepared_line(document: Document, option: Option, release: Version) -> Document:
    """Return the file with a line for a missing option, and with the section if that is missing too.

    The line has the value that applies now if writing it changes nothing. Raises UsageError if a brace is missing.
    """
    key = option.key.replace("ringX", "ring0").replace("exec_NAME", "exec_check")
    value = unset_value(document, option, release)
    if value.isdecimal() or value in option.values:
        prepared = set_option(document, key, value).document
        if not diff_documents(document, prepared, release=release).changes:
            return prepared
    prepared = set_option(document, key, "").document
    line = prepared.options_by_key[key]
    after_colon = line.key_start + len(line.key) + 1
    return splice(prepared, [TextEdit(after_colon, after_colon, " ")]).document
