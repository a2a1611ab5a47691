"""Chooses the config_version of a new corosync.conf. Pure."""

from collections.abc import Collection, Iterator
from dataclasses import replace

from corotui.changes.config.model import (
    VersionRaise,
)
from corotui.changes.config.proxmox.refusals import PVE_CONF, pmxcfs_of
from corotui.cluster.text import parse_int
from corotui.conf import edit
from corotui.conf.document import Document, config_version, parse
from corotui.conf.version import Version
from corotui.engine.predict.inputs import (
    PlanInputs,
)
from corotui.errors import UsageError

_CONFIG_VERSION = "totem.config_version"
_SUPPORTED_SINCE = Version(2, 1)
"""The first corosync release that supports config_version."""


def with_raised_version(inputs: PlanInputs, rollouts: int = 1) -> tuple[PlanInputs, VersionRaise | None]:
    """Return the inputs with a config_version above all values in use, and a description of the increase.

    `rollouts` is the number of consecutive rollouts, of which the given file is the last.

    A node that joins a cluster with another config_version exits: "Received config version (9) is different than my
    config version (2)! Exiting" (exec/cmap.c, 3.1.7). A value that is 0 or missing is never compared. The value is left
    unchanged if every running daemon already has this configuration, if no daemon or other file sets a value, or if the
    file cannot be edited (corosync rejects such a file anyway).
    """
    own = config_version(parse(inputs.conf)) or 0
    highest, where = max(_versions_in_use(inputs), default=(0, ""), key=lambda version: version[0])
    # A file with the same value but other content is a manual edit that no daemon has loaded. Replacing it is enough.
    differences = map(inputs.running_diff, inputs.in_ring)
    is_active = own >= highest and all(difference is not None and not difference.changes for difference in differences)
    if inputs.target_release < _SUPPORTED_SINCE or is_active:
        return inputs, None
    new = highest + rollouts
    if own >= new or highest == 0:
        return inputs, None
    try:
        raised = edit.set_option(parse(inputs.conf), _CONFIG_VERSION, str(new)).document
    except UsageError:
        return inputs, None
    given_sha256 = inputs.conf_sha256
    return replace(inputs, conf=raised.data, given_sha256=given_sha256), VersionRaise(own, new, f"{where} {highest}")


def _versions_in_use(inputs: PlanInputs) -> Iterator[tuple[int, str]]:
    """Yield the config_version of each running daemon and each existing corosync.conf, with its location.

    The location is a phrase for messages. The file to roll out is skipped.
    """
    for name in inputs.in_ring:
        yield (
            parse_int(inputs.snapshots[name].cmap.get(_CONFIG_VERSION)) or 0,
            f"corosync on {name} is running with version",
        )
    for name in inputs.names:
        if (conf := inputs.ring_file(name)) and conf != inputs.conf:
            yield config_version(parse(conf)) or 0, f"corosync.conf on {name} has version"
    for name in inputs.names:
        pmxcfs = pmxcfs_of(inputs, name)
        if pmxcfs is not None and pmxcfs.conf_sha256 != inputs.conf_sha256:
            yield pmxcfs.conf_version or 0, f"{PVE_CONF} has version"


def conf_without_links(conf: bytes, links: Collection[int]) -> bytes:
    """Return `conf` without these links and with config_version one lower, as the first step of a link change.

    Raises UsageError if the file cannot be edited.
    """
    return one_version_earlier(edit.remove_links(parse(conf), links).document)


def one_version_earlier(document: Document) -> bytes:
    """Return the file for the first of two rollouts."""
    own = config_version(document) or 0
    if own > 1:
        document = edit.set_option(document, _CONFIG_VERSION, str(own - 1)).document
    return document.data
