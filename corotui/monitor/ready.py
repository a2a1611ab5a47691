"""Check whether a cluster is compatible with corosync 3.2.

A default build of 3.2 supports neither udp nor udpu, and always encrypts. It accepts a file without a cipher but
encrypts anyway, so the upgraded node is isolated and the other nodes log nothing. Such a file is therefore not ready.
"""

from collections.abc import Mapping
from enum import StrEnum

from corotui.conf.cmap import Cmap
from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.effects import effective_crypto, effective_transport
from corotui.conf.version import Version, version_or_none
from corotui.monitor.model import Ring

CRYPTO = {"totem.crypto_cipher": "aes256", "totem.crypto_hash": "sha256"}
"""The options that enable encryption, with the values that corotui sets."""


class Need(StrEnum):
    """The change that a cluster needs before it can run corosync 3.2, from least to most disruptive."""

    NOTHING = ""
    ENCRYPTION = "encryption"
    KNET = "knet"
    COROSYNC_3 = "corosync-3"

    @property
    def words(self) -> str:
        """A short description of the configuration change that corosync 3.2 requires, and of its impact."""
        return {
            Need.NOTHING: "ready for corosync 3.2",
            Need.ENCRYPTION: "needs encryption for corosync 3.2 (no downtime)",
            Need.KNET: "needs knet for corosync 3.2 (brief loss of quorum)",
            Need.COROSYNC_3: "needs corosync 3 for an upgrade to 3.2 (all nodes stop)",
        }[self]


def find_need(values: Mapping[str, str], release: Version = DEFAULT_RELEASE) -> Need:
    """Return the change that a corosync 3 cluster with these cmap values needs before it can run corosync 3.2."""
    cmap = Cmap(values)
    if effective_transport(cmap, release) != "knet":
        return Need.KNET
    return Need.ENCRYPTION if "none" in effective_crypto(cmap, release) else Need.NOTHING


def ring_need(ring: Ring) -> Need | None:
    """Return the change that the running cluster needs for corosync 3.2; None if no node reports its configuration."""
    needs = []
    for node in ring.nodes:
        release = version_or_none(node.corosync_version)
        if node.running and release is not None and release.major < 3:
            return Need.COROSYNC_3
        if node.settings:
            needs.append(find_need(node.settings, release or DEFAULT_RELEASE))
    return max(needs, key=list(Need).index, default=None)
