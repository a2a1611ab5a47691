"""Leaves secrets out of text that is shown, logged or kept. Pure.

Every way out uses it: output of verbs, JSON, screens, the clipboard, logs, tracebacks, diffs, the facts and the journal
in state.db. Never a file for a node: that lands byte for byte. Nor the operator's own corosync.conf where they work on
it: the editor shows it as it is, and `conf new`, `convert` and `format` write it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

LEFT_OUT = "(left out)"
"""Stands where a secret was."""

_BLANKS = r"[ \t\r\f\v]*+"
_KEEP = (
    rf"(?!{_BLANKS}(?:$|{re.escape(LEFT_OUT)}))"  # not before an empty value, nor before one that was left out already
)
_REST = r"[^\n]*?(?=\r?$)"
_QUOTED = r"(?:\"[^\"\n]+\"|'[^'\n]+'|[^\s\"']+)"
# RFC 7468: a private key between its two lines, or up to the end of text that was cut off.
_PEM = re.compile(r"-----BEGIN ([A-Z0-9 ]*PRIVATE KEY)-----.*?(?:-----END \1-----|\Z)", re.DOTALL)
# A line of such a key by itself: 64 or 70 characters of base64. Checksums are of hexadecimal digits alone.
_BASE64_LINE = re.compile(
    r"^(?=[^\n]*[0-9])(?=[^\n]*[a-z])(?=[^\n]*[A-Z])(?![ \t]*[0-9a-fA-F]+[ \t\r]*$)"
    r"[ \t]*+[A-Za-z0-9+/]{64,}+={0,2}[ \t\r]*$",
    re.MULTILINE,
)
# A key wherever it stands, as the name of a section for instance: a key of corosync has at least 128 bytes
# (KNET_MIN_KEY_LEN), of which 96 characters are left where a line was cut at 100. Checksums and most paths have no
# letters of both cases with digits at that length.
_LONG_WORD = re.compile(
    r"(?<![A-Za-z0-9+/_-])(?=[A-Za-z+/_-]*+[0-9])(?=[A-Z0-9+/_-]*+[a-z])(?=[a-z0-9+/_-]*+[A-Z])"
    r"[A-Za-z0-9+/_-]{96,}+={0,2}"
)
# The same in hexadecimal, as xxd -p and od print it on long lines: no checksum has more than 64 bytes.
# It looks back, so that a match is tried only at the start of a run of digits: else the time would grow as its square.
# The group is not possessive: Python 3.11.2, which Debian 12 has, finds no match then.
_HEX_KEY = re.compile(
    r"[0-9a-fA-F](?<![0-9a-fA-F]{2})(?<![0-9a-fA-F]{2}[ :][0-9a-fA-F])"
    r"(?:[0-9a-fA-F]{191,}+|[0-9a-fA-F]([ :])(?:[0-9a-fA-F]{2}\1){94,}[0-9a-fA-F]{2})"
)
_SECRET_OPTIONS = frozenset({"totem.key"})
_AFTER_A_WORD = (
    # corosync.conf(5), totem: the key may stand in the file. A comment counts, too, and a line of a diff.
    re.compile(rf"(^[#+\- \t\r\f\v]*+(?:[\w.]+\.)?[kK][eE][yY]{_BLANKS}:){_KEEP}{_REST}", re.MULTILINE),
    # The same without its colon, perhaps cut off.
    re.compile(r"(\b[kK][eE][yY])[ \t]++[A-Za-z0-9+/_-]{32,}+={0,2}"),
    # The same where the lines of the file were joined.
    re.compile(rf"(\btotem\s*+\{{[^{{}}\n]*?\skey{_BLANKS}:){_KEEP}{_REST}", re.MULTILINE),
    # corosync-cmapctl: `totem.key (str) = …`.
    re.compile(rf"(\btotem\.key{_BLANKS}(?:\(\w+\){_BLANKS})?[=:]){_KEEP}{_REST}", re.MULTILINE),
    # Proxmox: an API token, a ticket, the token that goes with it.
    re.compile(r"(PVEAPIToken\s*+[=:]\s*+[^\s=:]+[=:])[\w-]{8,}"),
    re.compile(r"(\bPVE\w*:[^\s:]+:)[0-9A-Fa-f]{8}::[A-Za-z0-9+/=]+"),
    re.compile(r"(CSRFPreventionToken\W{1,4})[\w:+/=-]{8,}"),
    # pcs: the token of a node in known-hosts. The option totem.token is a number.
    re.compile(r"(\b[tT]oken[\"']?\s*+[=:]\s*+[\"']?)[0-9a-fA-F]{8}-[0-9a-fA-F-]{20,}"),
    re.compile(rf"(?i:(\b(?:password|passwd|passphrase)[\"']?\s*+=)){_KEEP}\s*+{_QUOTED}"),
    re.compile(rf"(?i:([\"'](?:password|passwd|passphrase)[\"']\s*+:)){_KEEP}\s*+{_QUOTED}"),
    # A URL with a login, such as that of a mirror. For HTTP the name alone may be a token.
    re.compile(r"((?i:https?)://|://[^\s/?#\"'<>:@]*:)[^\s/?#\"'<>]+(?=@)"),
)
"""What stands before a secret, and the secret. All take linear time."""
_SIGN = re.compile("key|token|pass|pve|://", re.IGNORECASE)
"""In a text of less than 64 characters, one of these stands before each secret."""


def redact(text: str) -> str:
    """The text without keys of corosync.conf and cmap, private keys, tokens, assigned passwords and logins of URLs."""
    if len(text) < 64 and not _SIGN.search(text):
        return text  # as most of the thousands of texts in the facts of a node
    text = _PEM.sub(r"(\1 left out)", text)
    for secret in _AFTER_A_WORD:
        text = secret.sub(rf"\1 {LEFT_OUT}", text)
    for secret in (_BASE64_LINE, _HEX_KEY, _LONG_WORD):
        text = secret.sub(LEFT_OUT, text)
    return text


def without_login(url: str) -> str:
    """The URL without user and password."""
    return re.sub(r"^((?:[\w+.-]+:)?//)[^/?#]*@", r"\1", url)


def redact_option(key: str, value: str) -> str:
    """What to show of the value of an option, which is named as in cmap ("totem.key")."""
    return LEFT_OUT if key in _SECRET_OPTIONS else redact(value)


def redact_json(value: object) -> object:
    """A JSON value with all its texts redacted; what JSON does not know becomes text."""
    if value is None or isinstance(value, (bool, int, float)):
        return value
    if isinstance(value, Mapping):
        return {
            redact(str(key)): LEFT_OUT if key in _SECRET_OPTIONS and each else redact_json(each)
            for key, each in value.items()
        }
    if isinstance(value, (list, tuple)):
        return [redact_json(each) for each in value]
    return redact(str(value))
