"""Explanations of corosync.conf options and diagnostic codes, for `explain` and `conf explain`."""

from corotui.cli.output import Output
from corotui.conf import options
from corotui.conf.codes import CODES, REASONS
from corotui.conf.version import Version


def explain_name(name: str, release: Version, out: Output) -> bool:
    """Explain an option, all options of a section, or a diagnostic code. Return False if `name` is unknown.

    An option can also be given as its cmap key, as printed by corosync-cmapctl: "totem.token (u32)".
    """
    key = name.partition(" (")[0].removeprefix("runtime.config.")
    by_key = options.find_by_map_key(key)
    if selected := (by_key,) if by_key else options.find_by_name(name.rstrip(" {")):
        out.document({"options": selected})
        out.lines(*(options.explain(option, release) for option in selected))
    elif name in CODES:
        doc = f"{CODES[name]}. {REASONS[name]}".removesuffix(". ")
        out.document({"code": name, "doc": doc})
        out.data(doc)
    else:
        return False
    return True


def explain_all(release: Version, out: Output) -> None:
    """Explain every option and every diagnostic code."""
    out.document({"options": options.all_options(), "codes": CODES})
    out.lines(*(options.explain(option, release) for option in options.all_options()))
    out.lines(["", "Diagnostic codes:", *(f"  {code:24} {doc}" for code, doc in CODES.items())])
