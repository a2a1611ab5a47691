"""Chooses the config_version of a new corosync.conf. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import replace

from corotui.conf import edit
from corotui.conf.document import config_version, parse
from corotui.conf.version import Version
from corotui.errors import UsageError
from corotui.ring.tools import parse_int
from corotui.rollout.model import (
    VersionRaise,
)
from corotui.rollout.plan.inputs import (
    PlanInputs,
)

_CONFIG_VERSION = "totem.config_version"
_KNOWN_SINCE = Version(2, 1)
"""The first release that knows config_version."""


def with_raised_version(inputs: PlanInputs, rollouts: int = 1) -> tuple[PlanInputs, VersionRaise | None]:
    """Returns the inputs with a config_version in the file that is above all others, and what was changed in the file.

    `rollouts`: how many files are rolled out one after another; the given one is the last.

    A node that joins a ring of another number exits: "Received config version (9) is different than my config version
    (2)! Exiting" (exec/cmap.c, 3.1.7). A number that is 0 or missing is never compared. The file keeps its number if
    every running daemon has this very configuration, if no daemon and no other file has a number, and if the file
    cannot be edited: corosync refuses such a file in any case.
    """
    own = config_version(parse(inputs.conf)) or 0
    held, where = max(_held_versions(inputs), default=(0, ""), key=lambda each: each[0])
    # A file of the same number with other content is a hand edit that no daemon has read; it is only replaced.
    differences = map(inputs.running_diff, inputs.in_ring)
    is_in_force = own >= held and all(each is not None and not each.changes for each in differences)
    if inputs.target_release < _KNOWN_SINCE or is_in_force:
        return inputs, None
    new = held + rollouts
    if own >= new or held == 0:
        return inputs, None
    try:
        raised = edit.set_option(parse(inputs.conf), _CONFIG_VERSION, str(new)).document
    except UsageError:
        return inputs, None
    given_sha256 = inputs.conf_sha256
    return replace(inputs, conf=raised.data, given_sha256=given_sha256), VersionRaise(own, new, f"{where} {held}")


def _held_versions(inputs: PlanInputs) -> Iterator[tuple[int, str]]:
    """The numbers that daemons and files have, each with who has it. The file that is rolled out does not count."""
    for name in inputs.in_ring:
        yield parse_int(inputs.snapshots[name].cmap.get(_CONFIG_VERSION)) or 0, f"corosync on {name} runs with"
    for name in inputs.names:
        if (conf := inputs.ring_file(name)) and conf != inputs.conf:
            yield config_version(parse(conf)) or 0, f"corosync.conf on {name} has"


def conf_without_links(conf: bytes, links: Collection[int]) -> bytes:
    """Returns the file that is rolled out before `conf`: without these links, and with a config_version one below.

    Raises UsageError for a file that cannot be edited.
    """
    document = edit.remove_links(parse(conf), links).document
    own = config_version(document) or 0
    return edit.set_option(document, _CONFIG_VERSION, str(own - 1)).document.data if own > 1 else document.data
