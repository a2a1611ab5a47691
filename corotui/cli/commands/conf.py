"""`corotui conf`: commands that work on a corosync.conf without contacting any node."""

import argparse
import difflib
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.conf_files import (
    chosen_release,
    conf_path,
    print_changes,
    read_conf,
    read_input,
    require_files,
    unknown_option,
)
from corotui.cli.option_help import explain_all, explain_name
from corotui.cli.output import Output
from corotui.conf.check import apply_fixes, check, secondary_diagnostics
from corotui.conf.convert import convert, find_refusals
from corotui.conf.damage import template_lines
from corotui.conf.diagnostic import Diagnostic
from corotui.conf.document import Document, conf_nodes, member_addresses
from corotui.conf.edit import format_document
from corotui.conf.effects import ConfEffects, compute_effects
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.conf.host import HOST_KEYS, Host, host_from_json
from corotui.conf.likely_release import check_for_likely_release
from corotui.conf.lint.context import Environment
from corotui.conf.options import find_by_map_key
from corotui.conf.semantic_diff import diff_documents
from corotui.conf.severity import Severity
from corotui.conf.syntax import to_display
from corotui.conf.verdict import ConfVerdict, predict_verdict
from corotui.conf.version import Version
from corotui.directory.files import write_atomic
from corotui.errors import CorotuiError, FileError, UsageError

_MAX_FACTS_SIZE = 4 << 20  # bytes
_HEADINGS = {
    Severity.ERROR: "Will not work:",
    Severity.WARNING: "Needs attention:",
    Severity.INFO: "Could be better:",
}


def conf(args: argparse.Namespace, out: Output) -> int:
    """Run a subcommand of `corotui conf` and return the exit code."""
    subcommands = {
        "check": _check,
        "get": _get,
        "explain": _explain,
        "new": _new,
        "diff": _diff,
        "convert": _convert,
        "format": _format,
    }
    return subcommands[args.what](args, out)


def _check(args: argparse.Namespace, out: Output) -> int:
    given = None if args.corosync is None else chosen_release(args)
    if args.fix:
        require_files(args.files)
    facts = _load_host_facts(args.facts, out) if args.facts else None
    code = 0
    for path in args.files:
        try:
            document = read_conf(path)
        except FileError as error:
            out.document({"file": path, **error.to_json()})  # print a document for every file, even if unreadable
            out.important(str(error))
            code = error.exit_code
            continue
        host = _host_for(document, args.node, facts)
        context = Environment(cloud=args.cloud, latency_ms=args.latency, host=host)
        fixed: Sequence[Diagnostic] = ()
        release, diagnostics = _diagnose(document, given, context)
        if args.fix:
            document, fixed = apply_fixes(document, release=release, environment=context)
            if fixed:
                write_atomic(Path(path), document.data)
                release, diagnostics = _diagnose(document, given, context)
        host_verdict = predict_verdict(document, release=release, host=host, path=path)
        effects = compute_effects(document, release=release)
        if host_verdict.start != "runs" or any(diagnostic.severity is Severity.ERROR for diagnostic in diagnostics):
            code = code or 1
        secondary = secondary_diagnostics(document, diagnostics, release=release, environment=context)
        result: dict[str, object] = {
            "file": path,
            "corosync": str(release),
            "diagnostics": (*diagnostics, *secondary),
            "verdict": host_verdict,
            "consequences": effects,
        }
        if args.fix:
            result["fixed"] = fixed
        out.document(result)
        for diagnostic in fixed:
            title = diagnostic.fix.title if diagnostic.fix else ""
            out.data(f"{out.mark(Severity.OK)} {path}:{diagnostic.line}: {diagnostic.message}  Applied fix: {title}")
        _print_diagnostics(path, document, diagnostics, host_verdict, out)
        if not template_lines(document):  # the timers and votes of a template mean nothing
            _print_effects(effects, out)
    return code


def _diagnose(
    document: Document, release: Version | None, environment: Environment
) -> tuple[Version, tuple[Diagnostic, ...]]:
    if release is None:
        return check_for_likely_release(document, environment)
    return release, check(document, release=release, environment=environment)


def _load_host_facts(path: str, out: Output) -> Host:
    try:
        value = json.loads(read_input(path, _MAX_FACTS_SIZE))
    except json.JSONDecodeError as error:
        raise FileError(path, f"invalid JSON: {error.msg} at column {error.colno}", line=error.lineno) from error
    except (ValueError, RecursionError) as error:
        raise FileError(path, f"invalid JSON: {error}") from error
    host = host_from_json(value, path)
    for key in sorted(value.keys() - HOST_KEYS):
        near = difflib.get_close_matches(key, HOST_KEYS, 1)
        out.info(f"{path}: {key}: unknown key{f'; did you mean {near[0]}?' if near else '.'}")
    return host


def _host_for(document: Document, node: str | None, facts: Host | None) -> Host | None:
    """Return the host that corosync.conf is checked against, or None if no host was specified.

    --facts describes the host. With only --as, the host's addresses are taken from the file.
    """
    if facts is not None:
        return replace(facts, hostname=node) if node else facts
    if node is None:
        return None
    conf_node = next((listed for listed in conf_nodes(document) if listed.name == node), None)
    if conf_node is None or not conf_node.addresses:
        return Host(hostname=node, authkey_known=False)
    assumed = (f"{node} has the addresses listed in the nodelist",)
    return Host(node, tuple(conf_node.addresses.values()), authkey_known=False, assumed=assumed)


def _print_diagnostics(
    path: str, document: Document, diagnostics: tuple[Diagnostic, ...], verdict: ConfVerdict, out: Output
) -> None:
    for severity, heading in _HEADINGS.items():
        group = [diagnostic for diagnostic in diagnostics if diagnostic.severity is severity]
        if group:
            out.data(heading)
        for diagnostic in group:
            out.data(_diagnostic_line(diagnostic, path, out))
            if diagnostic.length:
                out.data(f"    {document.line_text(diagnostic.line).strip()[:100]}")
            if diagnostic.why:
                out.data(f"    {diagnostic.why}")
            if diagnostic.fix is not None:
                out.data(f"    Fix: {diagnostic.fix.title}")
    if verdict.test is not None:
        out.data(f"  corosync -t would exit with code {verdict.test}: {verdict.test_message}")
    if verdict.start == "runs":
        out.data("  corosync would start with this file.")
    elif verdict.test in (0, None):
        out.data(f"  corosync would fail to start with exit code {verdict.start}: {verdict.start_message}")
    if verdict.assumed:
        out.data(f"  Assumptions about the host: {'; '.join(verdict.assumed)}")


def _print_effects(effects: ConfEffects, out: Output) -> None:
    """Print the timeouts and quorum that result from the settings in corosync.conf, on one line."""
    if not effects.nodes:
        return
    parts = [f"token timeout {effects.token_ms} ms", f"a failed node is removed after {effects.dead_node_ms} ms"]
    if effects.link_down_ms:
        parts.append(f"a failed link is detected after {max(effects.link_down_ms.values())} ms")
    parts.append(f"the cluster forms in about {effects.ring_forms_ms / 1000:.1f} s")
    if effects.quorum is not None:
        parts.append(f"quorum is {effects.quorum} of {effects.votes} votes")
    parts.append(effects.may_fail_words)
    out.data(f"  {'; '.join(parts)}")


def _get(args: argparse.Namespace, out: Output) -> int:
    """Print the value that corosync.conf sets for a cmap key, or the values of all cmap keys with that prefix."""
    entries = read_conf(conf_path(args.file)).cmap(chosen_release(args)).entries
    values = {key: to_display(str(entry.value)) for key, entry in sorted(entries.items())}
    if args.key != "totem.key":  # the key is a secret, so print it only on explicit request
        values.pop("totem.key", None)
    # The dot prevents "totem.token" from matching "totem.token_retransmit". An empty KEY matches all keys.
    chosen = {key: value for key, value in values.items() if f"{key}.".startswith(f"{args.key}.".lstrip("."))}
    if not chosen:
        option = find_by_map_key(args.key)
        default = option.default_in(chosen_release(args)) if option else ""
        step = f"The default is {default}." if default else ""
        raise CorotuiError(f"{args.file} does not set {args.key or 'any option'}", changed="", next_step=step)
    out.document({"values": chosen})
    out.lines([chosen[args.key]] if args.key in chosen else [f"{key} = {value}" for key, value in chosen.items()])
    return exit_codes.DONE


def _explain(args: argparse.Namespace, out: Output) -> int:
    release = chosen_release(args)
    if args.all:
        explain_all(release, out)
    elif not args.key:
        raise UsageError("No option was specified.", next_step="Specify an option such as token, or use --all.")
    elif not explain_name(args.key, release, out):
        raise unknown_option(args.key)
    return 0


def _new(args: argparse.Namespace, out: Output) -> int:
    nodes = tuple(_parse_nodes(args.nodes))
    spec = ClusterSpec(args.cluster, nodes, chosen_release(args), not args.no_crypto, tuple(args.network), args.cloud)
    return _print_conf(generate_conf(spec), out, {})


def _parse_nodes(texts: Iterable[str]) -> Iterator[NodeSpec]:
    for number, text in enumerate(texts, 1):
        name, _, addresses = text.partition("=")
        if not name or not addresses:
            step = "Use NAME=ADDRESS, and separate multiple addresses with commas."
            raise UsageError(f"{text!r} is not a valid node specification", next_step=step)
        yield NodeSpec(name, number, tuple(addresses.split(",")))


def _diff(args: argparse.Namespace, out: Output) -> int:
    old, new = (read_conf(path) for path in args.files)
    diff = diff_documents(old, new, release=chosen_release(args))
    release = chosen_release(args) if args.corosync else None
    refused = {path: find_refusals(file, release) for path, file in zip(args.files, (old, new), strict=True)}
    code = exit_codes.FAILED if any(refused.values()) else exit_codes.DONE
    out.document({**diff.to_json(), "refused": refused})
    _print_refusals(refused, out)
    if diff.changes or code == exit_codes.DONE:
        print_changes(diff, out)
    return code


def _print_refusals(refused: Mapping[str, Sequence[Diagnostic]], out: Output) -> None:
    """Print the errors for which corosync rejects each file."""
    for path, diagnostics in refused.items():
        for diagnostic in diagnostics:
            out.info(_diagnostic_line(diagnostic, f"corosync rejects {path}", out))


def _diagnostic_line(diagnostic: Diagnostic, file: str, out: Output) -> str:
    place = f"{file}:{diagnostic.line}:{diagnostic.column}"
    return f"{out.mark(diagnostic.severity)} {place}: {diagnostic.message}  [{diagnostic.code}]"


def _convert(args: argparse.Namespace, out: Output) -> int:
    document = read_conf(args.files[0])
    nodes = list(_parse_nodes(args.nodes))
    conversion = convert(document, release=chosen_release(args), names=parse_names(args.name, document), nodes=nodes)
    for entry in conversion.report:
        place = f"line {entry.line}: " if entry.line else ""
        out.info(f"{entry.what:8} {place}{entry.text} - {entry.why}")
    _print_conf(conversion.document.data, out, conversion.to_json())
    return int(any(entry.what == "refused" for entry in conversion.report))


def _format(args: argparse.Namespace, out: Output) -> int:
    formatted = format_document(read_conf(args.files[0]))
    for note in formatted.notes:
        out.info(note)
    refused = find_refusals(formatted.document)
    _print_refusals({args.files[0]: refused}, out)
    _print_conf(formatted.document.data, out, {"notes": formatted.notes, "refused": refused})
    return exit_codes.FAILED if refused else exit_codes.DONE


def _print_conf(data: bytes, out: Output, extra: dict[str, object]) -> int:
    out.document({**extra, "conf": data.decode("utf-8", "replace")})
    out.file(data)
    return 0


def parse_names(texts: Iterable[str], document: Document) -> dict[str, str]:
    """Parse ADDRESS=NAME arguments into a mapping from address to node name.

    Raises UsageError if an address does not belong to any node.
    """
    first_addresses = {node.addresses.get(0) for node in conf_nodes(document)}.union(*member_addresses(document)[:1])
    names = {}
    for text in texts:
        address, _, name = text.partition("=")
        if not name:
            raise UsageError(f"{text!r} is not of the form ADDRESS=NAME.")
        if address not in first_addresses:
            raise UsageError(f"No node in the file has {address!r} as its first address.")
        names[address] = name
    return names
