"""`corotui conf set` and `conf unset`: change an option in a file or in a cluster directory."""

import argparse
from contextlib import nullcontext
from pathlib import Path

from corotui.cli import exit_codes
from corotui.cli.conf_files import (
    chosen_release,
    conf_path,
    print_changes,
    read_conf,
    require_files,
    unknown_option,
)
from corotui.cli.output import Output
from corotui.conf.check import new_diagnostics, older_release
from corotui.conf.consensus import with_matching_consensus
from corotui.conf.edit import set_key, unset_key
from corotui.conf.options import find_by_map_key
from corotui.conf.semantic_diff import diff_documents
from corotui.conf.severity import Severity
from corotui.directory.directory import Directory
from corotui.directory.files import write_atomic
from corotui.errors import RefusedError


def conf(args: argparse.Namespace, out: Output) -> int:
    """Set or remove an option in corosync.conf. A change that would introduce a new error is not written."""
    require_files([args.file])
    directory = Directory.open(args.file) if Path(args.file).is_dir() else None
    release = chosen_release(args)
    with nullcontext() if directory is None else directory.lock("conf"):
        old = read_conf(conf_path(args.file))
        if args.what == "unset":
            new = unset_key(old, args.key, release).document
            if new == old and find_by_map_key(args.key) is None:
                raise unknown_option(args.key)
        elif find_by_map_key(args.key) is None:
            raise unknown_option(args.key)
        else:
            new = set_key(old, args.key, args.value, release).document
        # Most checks do not run on a file for an older corosync, unless that release is specified.
        older = older_release(old) if args.corosync is None else None
        releases = [release] if older is None else [release, older]
        if args.what == "set":
            new = with_matching_consensus(old, new, releases[-1])
        introduced = new_diagnostics(old, new, releases)
        for diagnostic in introduced:
            if diagnostic.severity is Severity.ERROR:
                raise RefusedError(diagnostic.message, next_step=diagnostic.why)
        if new != old:
            if directory is None:
                write_atomic(Path(args.file), new.data)
            else:
                directory.write_conf(new.data)
    diff = diff_documents(old, new, release=release)
    out.document({**diff.to_json(), "refused": {}})
    print_changes(diff, out)
    for diagnostic in introduced:
        out.important(f"{out.mark(diagnostic.severity)} {diagnostic.message} {diagnostic.why}".rstrip())
    if diff.changes and directory is not None:
        out.info(f"Run `corotui apply {args.file}` to apply the change to the nodes.")
    return exit_codes.DONE
