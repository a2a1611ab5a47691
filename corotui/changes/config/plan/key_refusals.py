"""Checks that the authkey can safely be read and distributed. Pure."""

import time
from collections.abc import Iterator, Sequence
from dataclasses import replace

from corotui.cluster.limits import joined
from corotui.conf.constants import CONF_PATH
from corotui.engine.approve.refusal import Override, Refusal
from corotui.engine.nodes.key_file import key_problem
from corotui.engine.nodes.node_plan import ABSENT, KeyAction
from corotui.engine.predict.inputs import PlanInputs

SHORT_DIGEST = 12
"""The number of hex digits of an authkey's sha256 to display, which is enough to tell authkeys apart."""


def find_key_refusals(inputs: PlanInputs) -> tuple[Refusal, ...]:
    """Return the refusals for an invalid authkey path, an unsafe authkey file, or nodes with different authkeys."""
    if not inputs.target_summary.needs_key:
        return ()
    path = inputs.target_summary.key_path
    source = inputs.options.key.source
    if not path.startswith("/") or path.endswith("/") or path == CONF_PATH:
        next_step = "Set `keyfile` to a file in /etc/corosync, or omit it to use /etc/corosync/authkey."
        return (Refusal("key-path", f"{path} is not a valid path for the authkey.", next_step=next_step),)
    if source and inputs.key_source != (source, False):
        return (
            Refusal("key-source", f"The node was selected as the key source, but has no key in {path}.", node=source),
        )
    refusals = [*_refuse_unsafe_files(inputs, path), *_refuse_different_keys(inputs, path)]
    if refusals:
        first = refusals[0]
        refusals[0] = replace(first, what=f"{first.what} {_describe_keys(inputs, path)}".rstrip())
    return tuple(refusals)


def _refuse_unsafe_files(inputs: PlanInputs, path: str) -> Iterator[Refusal]:
    """Refuse to read or replace a file that might not be an authkey."""
    source, creates = inputs.key_source
    replaced = [name for name in inputs.names if inputs.key_changes(name)]
    read = [source] if replaced and not creates else []
    problems: dict[str, list[str]] = {}
    for name in read + replaced:
        snapshot = inputs.snapshots[name]
        in_use = inputs.uses_key(name)
        if problem := key_problem(path, snapshot.key, in_use=in_use, open_directory=snapshot.key_open_directory):
            problems.setdefault(problem, []).append(name)
    for problem, names in problems.items():
        what = f"The key file {path} on {joined(names)} {problem}."
        files = [inputs.snapshots[name].key for name in names if name in replaced]
        if not all(file is None or file.is_regular for file in files):
            yield Refusal("key-file", what, next_step=f"Set `keyfile` to a regular file, or delete {path}.")
        elif path != inputs.options.key.accepted_path:
            yield Refusal(
                "key-file",
                what,
                next_step=f"Set `keyfile` to another path, or use --accept-key-file {path} if this file is the key.",
                override=Override.KEY_FILE,
            )


def _refuse_different_keys(inputs: PlanInputs, path: str) -> Iterator[Refusal]:
    """Refuse to overwrite a node's authkey with that of another node, unless the operator chose the source node."""
    source = inputs.key_source[0]
    replaced = [
        name
        for name in inputs.names
        if inputs.key_action(name) is KeyAction.COPY and inputs.snapshots[name].has_key(path)
    ]
    if replaced and not inputs.options.key.source:
        yield Refusal(
            "keys-differ",
            f"The nodes have different keys. The key from {source} would replace the key on {joined(replaced)}.",
            next_step=f"Select the key to use, for example with --key-from {source}.",
            override=Override.KEY_SOURCE,
        )


def _describe_keys(inputs: PlanInputs, path: str) -> str:
    """Return one sentence per distinct authkey, giving its nodes, shortened sha256 and modification time."""
    holders: dict[str, list[str]] = {}
    for name in inputs.names:
        if (digest := inputs.snapshots[name].sha256_of(path)) != ABSENT:
            holders.setdefault(digest, []).append(name)
    return " ".join(
        f"The key on {joined(names)} has sha256 {digest[:SHORT_DIGEST]}{_written(inputs, names)}."
        for digest, names in holders.items()
    )


def _written(inputs: PlanInputs, names: Sequence[str]) -> str:
    files = [inputs.snapshots[name].key for name in names]
    newest = max(file.mtime if file else 0 for file in files)
    return time.strftime(" (modified %Y-%m-%d %H:%M UTC)", time.gmtime(newest)) if newest else ""
