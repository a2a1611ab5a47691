"""Removal of secrets from text that is displayed, logged or stored.

All output is redacted: command output, JSON, screens, the clipboard, logs, tracebacks, diffs, and the facts and journal
in state.db. There are two exceptions. Files sent to a node are copied byte for byte. The operator's own corosync.conf
is not redacted in the editor, or when `conf new`, `convert` or `format` writes it.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

REDACTED = "(left out)"
"""The placeholder for a redacted secret."""

_BLANKS = r"[ \t\r\f\v]*+"
_HAS_VALUE = rf"(?!{_BLANKS}(?:$|{re.escape(REDACTED)}))"  # skips a value that is empty or already redacted
_REST = r"[^\n]*?(?=\r?$)"
_QUOTED = r"(?:\"[^\"\n]+\"|'[^'\n]+'|[^\s\"']+)"
# A PEM private key (RFC 7468), from its BEGIN line to its END line or to the end of truncated text.
_PEM = re.compile(r"-----BEGIN ([A-Z0-9 ]*PRIVATE KEY)-----.*?(?:-----END \1-----|\Z)", re.DOTALL)
# A single line of such a key: 64 or 70 base64 characters. Lines with only hexadecimal digits are checksums.
_BASE64_LINE = re.compile(
    r"^(?=[^\n]*[0-9])(?=[^\n]*[a-z])(?=[^\n]*[A-Z])(?![ \t]*[0-9a-fA-F]+[ \t\r]*$)"
    r"[ \t]*+[A-Za-z0-9+/]{64,}+={0,2}[ \t\r]*$",
    re.MULTILINE,
)
# A key in any position, for example as a section name. A corosync key has at least 128 bytes (KNET_MIN_KEY_LEN), and 96
# characters of it remain if the line was truncated at 100. Checksums and most paths do not mix digits with both letter
# cases at that length.
_LONG_WORD = re.compile(
    r"(?<![A-Za-z0-9+/_-])(?=[A-Za-z+/_-]*+[0-9])(?=[A-Z0-9+/_-]*+[a-z])(?=[a-z0-9+/_-]*+[A-Z])"
    r"[A-Za-z0-9+/_-]{96,}+={0,2}"
)
# A key in hexadecimal, as `xxd -p` and od print it on long lines. No checksum is longer than 64 bytes. The lookbehinds
# restrict matching to the start of a run of digits, which avoids quadratic time. The group must not be possessive, or
# Python 3.11.2 (Debian 12) fails to match.
_HEX_KEY = re.compile(
    r"[0-9a-fA-F](?<![0-9a-fA-F]{2})(?<![0-9a-fA-F]{2}[ :][0-9a-fA-F])"
    r"(?:[0-9a-fA-F]{191,}+|[0-9a-fA-F]([ :])(?:[0-9a-fA-F]{2}\1){94,}[0-9a-fA-F]{2})"
)
_SECRET_OPTIONS = frozenset({"totem.key"})
_PREFIXED_SECRETS = (
    # The key option of the totem section (corosync.conf(5)), also in a comment or a line of a diff.
    re.compile(rf"(^[#+\- \t\r\f\v]*+(?:[\w.]+\.)?[kK][eE][yY]{_BLANKS}:){_HAS_VALUE}{_REST}", re.MULTILINE),
    # The key option without its colon, possibly truncated.
    re.compile(r"(\b[kK][eE][yY])[ \t]++[A-Za-z0-9+/_-]{32,}+={0,2}"),
    # The key option in a file whose lines were joined.
    re.compile(rf"(\btotem\s*+\{{[^{{}}\n]*?\skey{_BLANKS}:){_HAS_VALUE}{_REST}", re.MULTILINE),
    # corosync-cmapctl: `totem.key (str) = …`.
    re.compile(rf"(\btotem\.key{_BLANKS}(?:\(\w+\){_BLANKS})?[=:]){_HAS_VALUE}{_REST}", re.MULTILINE),
    # Proxmox VE: API tokens, tickets and their CSRF tokens.
    re.compile(r"(PVEAPIToken\s*+[=:]\s*+[^\s=:]+[=:])[\w-]{8,}"),
    re.compile(r"(\bPVE\w*:[^\s:]+:)[0-9A-Fa-f]{8}::[A-Za-z0-9+/=]+"),
    re.compile(r"(CSRFPreventionToken\W{1,4})[\w:+/=-]{8,}"),
    # pcs: a node token in known-hosts. The totem.token option is a number and does not match.
    re.compile(r"(\b[tT]oken[\"']?\s*+[=:]\s*+[\"']?)[0-9a-fA-F]{8}-[0-9a-fA-F-]{20,}"),
    re.compile(rf"(?i:(\b(?:password|passwd|passphrase)[\"']?\s*+=)){_HAS_VALUE}\s*+{_QUOTED}"),
    re.compile(rf"(?i:([\"'](?:password|passwd|passphrase)[\"']\s*+:)){_HAS_VALUE}\s*+{_QUOTED}"),
    # Credentials in a URL, such as a mirror URL. With HTTP, the user name alone may be a token.
    re.compile(r"((?i:https?)://|://[^\s/?#\"'<>:@]*:)[^\s/?#\"'<>]+(?=@)"),
)
"""Patterns that match a prefix (group 1) followed by a secret. All run in linear time."""
_SECRET_KEYWORD = re.compile("key|token|pass|pve|://", re.IGNORECASE)
"""Matches the keywords that can precede a secret.

Text shorter than 64 characters cannot contain a secret unless it contains one of these keywords.
"""


def redact(text: str) -> str:
    """Remove corosync authkeys, private keys, tokens, password assignments and URL credentials from a text."""
    if len(text) < 64 and not _SECRET_KEYWORD.search(text):
        return text  # fast path for most of the thousands of strings in a node's facts
    text = _PEM.sub(r"(\1 left out)", text)
    for secret in _PREFIXED_SECRETS:
        text = secret.sub(rf"\1 {REDACTED}", text)
    for secret in (_BASE64_LINE, _HEX_KEY, _LONG_WORD):
        text = secret.sub(REDACTED, text)
    return text


def without_login(url: str) -> str:
    """Remove the user name and password from a URL."""
    return re.sub(r"^((?:[\w+.-]+:)?//)[^/?#]*@", r"\1", url)


def redact_option(key: str, value: str) -> str:
    """Return the value of a corosync option for display, redacted if secret.

    `key` is the option's cmap name, such as "totem.key".
    """
    return REDACTED if key in _SECRET_OPTIONS else redact(value)


def redact_json(value: object) -> object:
    """Redact all strings in a JSON value. Objects of other types are converted to strings first."""
    if value is None or isinstance(value, (bool, int, float)):
        return value
    if isinstance(value, Mapping):
        return {
            redact(str(key)): REDACTED if key in _SECRET_OPTIONS and item else redact_json(item)
            for key, item in value.items()
        }
    if isinstance(value, (list, tuple)):
        return [redact_json(item) for item in value]
    return redact(str(value))
