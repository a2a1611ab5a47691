"""Removal of secrets from text that is displayed, logged or stored.

All output passes through `redact`: command output, JSON, screens, the clipboard, reports, hook payloads, logs,
tracebacks, diffs, state.db and history.db. There are two exceptions. Files sent to a node are copied byte for byte. The
operator's own corosync.conf is not redacted in the editor, or when `conf new`, `convert` or `format` writes it.

A password is recognized by the text around it, so redact a text before you truncate, wrap or split it. `excerpt`,
`last_part` and `one_line` do that. Redacting a text again does not change it.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache

from corotui.cluster.known_secrets import KNOWN_SECRETS
from corotui.cluster.password_syntax import Span, find_passwords
from corotui.patterns import regex

REDACTED = "(left out)"
"""The placeholder for a redacted secret."""
SECRET_CONTEXT = 4096
"""How many characters beyond a cut are searched for the rest of a secret, or for the name that marks it."""

_BLANKS = r"[ \t\r\f\v]*+"
_HAS_VALUE = rf"(?!{_BLANKS}(?:$|{re.escape(REDACTED)}))"  # skips a value that is empty or already redacted
_REST = r"[^\n]*?(?=\r?$)"
# A PEM private key (RFC 7468), from its BEGIN line to its END line or to the end of truncated text.
_PEM = regex(r"-----BEGIN ([A-Z0-9 ]*PRIVATE KEY)-----.*?(?:-----END \1-----|\Z)", re.DOTALL)
# A single line of such a key: 64 or 70 base64 characters. Lines with only hexadecimal digits are checksums.
_BASE64_LINE = regex(
    r"^(?=[^\n]*[0-9])(?=[^\n]*[a-z])(?=[^\n]*[A-Z])(?![ \t]*[0-9a-fA-F]+[ \t\r]*$)"
    r"[ \t]*+[A-Za-z0-9+/]{64,}+={0,2}[ \t\r]*$",
    re.MULTILINE,
)
# A key in any position, for example as a section name. A corosync key has at least 128 bytes (KNET_MIN_KEY_LEN), and 96
# characters of it remain if the line was truncated at 100. Checksums and most paths do not mix digits with both letter
# cases at that length.
_LONG_WORD = regex(
    r"(?<![A-Za-z0-9+/_-])(?=[A-Za-z+/_-]*+[0-9])(?=[A-Z0-9+/_-]*+[a-z])(?=[a-z0-9+/_-]*+[A-Z])"
    r"[A-Za-z0-9+/_-]{96,}+={0,2}"
)
# A key in hexadecimal, as `xxd -p` and od print it on long lines. No checksum is longer than 64 bytes. The lookbehinds
# restrict matching to the start of a run of digits, which avoids quadratic time.
_HEX_KEY = regex(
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
    # A ticket of Proxmox VE.
    re.compile(r"(\bPVE\w*:[^\s:]+:)[0-9A-Fa-f]{8}::[A-Za-z0-9+/=]+"),
)
"""Patterns that match a prefix (group 1) followed by a key or ticket. All run in linear time."""
# With HTTP, the user name alone may be a token. People also write "/", "?" and "#" in a password without encoding them.
_URL_LOGIN = regex(
    r"(?i:https?)://([^\s/?#\"'<>]+)(?=@)"
    r"|//[^\s/?#\"'<>:\[]{0,200}:([^\s/?#\"'<>]+(?=@)|(?![0-9]{1,5}\b)[^\s\"'<>@]{1,200}(?=@))"
)
# systemd-run describes a unit by its command line. systemd logs that description, before version 250 without the unit.
_UNIT_COMMAND = regex(
    r"((?:\.(?:service|scope|timer|path|socket) - "
    r"|(?:^|: )(?:Start(?:ed|ing)|Stopp(?:ed|ing)|Finished|Failed to start) )"
    rf'(?:\[[\w-]+\] )?(?:/[\w.+@/-]++(?<!\.)|"/[^"\n]{{1,300}}")) {_HAS_VALUE}{_REST}',
    re.MULTILINE,
)


_SCRIPT_LENGTHS = range(2000, 1 << 16)


def redact(text: str) -> str:
    """Remove keys, tokens, passwords and the values of the CIB's secret parameters from a text."""
    if " /" in text or ' "/' in text:  # the arguments of an unknown program can hold a password in any form
        text = _UNIT_COMMAND.sub(rf"\1 {REDACTED}", text)
    lower = text.lower()
    if "key" in lower or "pve" in lower:
        text = _PEM.sub(r"(\1 left out)", text)
        for secret in _PREFIXED_SECRETS:
            text = secret.sub(rf"\1 {REDACTED}", text)
    find_spans = _script_password_spans if len(text) in _SCRIPT_LENGTHS else password_spans
    text = _without(text, [*find_spans(text), *KNOWN_SECRETS.find(text)])
    if _can_hold_encoded_key(text):
        for secret in (_BASE64_LINE, _HEX_KEY, _LONG_WORD):
            text = secret.sub(REDACTED, text)
    return text


@lru_cache(maxsize=4)
def _script_password_spans(text: str) -> Sequence[Span]:
    """With --json, the same script is printed for each node."""
    return password_spans(text)


def password_spans(text: str) -> list[Span]:
    """Return the positions of the passwords that the text itself marks as such, including those in URLs."""
    spans = list(find_passwords(text))
    if "//" in text and "@" in text:
        spans += [login.span(login.lastindex or 0) for login in _URL_LOGIN.finditer(text)]
    return spans


def _can_hold_encoded_key(text: str) -> bool:
    """True if a text has a long word or very many words. Few log lines do, and the search for keys is slow."""
    if len(text) < 64:
        return False
    words = text.split(maxsplit=64)
    return len(words) > 64 or max(map(len, words), default=0) >= 64


def _without(text: str, spans: Iterable[Span]) -> str:
    """Replace parts of a text with the placeholder. Parts that overlap get one placeholder."""
    kept: list[str] = []
    position = 0
    for start, end in sorted(spans):
        if start > position or not kept:
            kept.append(text[position:start])
        position = max(position, end)
    return REDACTED.join([*kept, text[position:]])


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
