"""The value of a service's `check` in cluster.toml: a URL or a shell command."""

from urllib.parse import urlsplit

from corotui.cluster.redaction import password_spans

_MAX_LENGTH = 800
"""The operator must be able to read the whole check on an 80x24 screen before approving it."""


def is_url(check: str) -> bool:
    return check.lower().startswith(("http://", "https://"))


def check_fault(check: str) -> str:
    """Return why a check is not accepted, as a clause that does not quote it, or "" if it is accepted."""
    if not check.strip() or len(check) > _MAX_LENGTH or not check.isprintable():
        return f"must be a URL or a command on one line, of at most {_MAX_LENGTH} characters; use a script for more"
    if password_spans(check):
        return "seems to contain a password; use a password file on the nodes"
    if is_url(check) and not _is_valid_url(check):
        return "is not a valid URL; it needs a host, and must not contain a login, spaces, quotes or backslashes"
    return ""


def _is_valid_url(url: str) -> bool:
    try:
        parts = urlsplit(url)
        has_address = bool(parts.hostname) and parts.port != 0
    except ValueError:
        return False
    return has_address and url.isascii() and "@" not in parts.netloc and set(url).isdisjoint(' "\\')


def public_url(url: str) -> str:
    """Return a URL without its query, which may be a token."""
    address, _, query = url.partition("?")
    return f"{address}?…" if query else address
