"""Convert a corosync.conf so that corosync 3.2 can run it."""

from collections.abc import Mapping

from corotui.conf.constants import DEFAULT_RELEASE
from corotui.conf.convert import convert
from corotui.conf.document import Document, conf_nodes, option_value
from corotui.conf.edit import remove_option, set_option
from corotui.conf.summary import summarize
from corotui.monitor.ready import CRYPTO, Need, find_need


def make_ready(document: Document, names: Mapping[str, str] | None = None) -> Document:
    """Return the configuration with the knet transport, a cipher and a hash. All other settings are unchanged.

    `names` maps addresses to host names. knet requires node names if nodes have several links, and Pacemaker uses those
    names. Raises UsageError if the file cannot be converted.
    """
    if find_need(_values(document)) is Need.KNET:
        nodes = conf_nodes(document)
        needs_names = not nodes or any(len(node.addresses) > 1 for node in nodes)
        converted = convert(document, names=names if needs_names else None).document
        document = set_option(converted, "totem.transport", "knet").document
    if find_need(_values(document)) is Need.ENCRYPTION:
        document = remove_option(document, "totem.secauth").document
        for key, value in CRYPTO.items():
            if (option_value(document, key) or "none") == "none":
                document = set_option(document, key, value).document
    return document


def _values(document: Document) -> Mapping[str, str]:
    return summarize(document.data, DEFAULT_RELEASE).cmap
