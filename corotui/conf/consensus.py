"""Keeps totem.consensus consistent with a changed token timeout."""

from corotui.conf.document import Document
from corotui.conf.edit import set_key
from corotui.conf.effects import compute_effects
from corotui.conf.version import Version


def with_matching_consensus(old: Document, new: Document, release: Version) -> Document:
    """Return `new` with consensus raised to 1.2 times the token timeout, if the edit has raised token above it.

    corosync.conf(5) requires that ratio. A consensus that the file does not set follows the token automatically.
    """
    before = compute_effects(old, release=release)
    after = compute_effects(new, release=release)
    if after.token_ms <= before.token_ms or after.consensus_ms >= after.token_ms:
        return new
    return set_key(new, "totem.consensus", str(after.token_ms * 12 // 10), release).document
