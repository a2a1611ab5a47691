"""Facts about a host that affect whether corosync accepts a file: addresses, names, files and users."""

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from posixpath import dirname, join, normpath
from typing import Any, Final

from corotui.classes import dataclass
from corotui.conf.constants import AUTHKEY_PATH, CONF_DIR, STATE_DIR
from corotui.conf.syntax import to_display
from corotui.errors import FileError
from corotui.patterns import regex

_DIRECTORIES = frozenset(
    {
        *("/", "/dev", "/etc", "/home", "/opt", "/root", "/run", "/srv", "/tmp", "/usr", "/var"),  # noqa: S108 - not opened
        *("/var/lib", "/var/log", "/var/log/corosync", "/var/tmp", CONF_DIR, STATE_DIR),  # noqa: S108 - not opened
    }
)
"""Directories that exist on every host with corosync."""

Address = IPv4Address | IPv6Address


@dataclass(frozen=True, slots=True)
class Host:
    """The facts about a host that corosync uses while it reads its configuration."""

    hostname: str | None = None
    """The output of `uname -n`, or None if unknown."""
    addresses: tuple[str, ...] | None = None
    """The interface addresses, or None if unknown. Prefix lengths and loopback addresses are optional."""
    hosts: Mapping[str, tuple[str, ...]] | None = None
    """The addresses that each name resolves to, or None if unknown. A name without an entry does not resolve."""
    authkey_bytes: int | None = None
    """The size of /etc/corosync/authkey in bytes, or None if the file does not exist."""
    files: Mapping[str, int] | None = None
    """The sizes in bytes of the host's files other than the authkey, by path, or None if unknown."""
    directories: tuple[str, ...] | None = None
    """Directories that exist on the host in addition to the standard directories, or None if unknown."""
    users: Mapping[str, int] | None = None
    """User IDs by name, or None if unknown."""
    groups: Mapping[str, int] | None = None
    """Group IDs by name, or None if unknown."""
    reverse_dns: Mapping[str, str] = frozendict()
    """The result of a reverse lookup for each address."""
    authkey_known: bool = True
    """True if the size of the host's authkey is known, or the authkey is known to be missing."""
    assumed: tuple[str, ...] = ()
    """The assumptions made about host facts that were not provided, each as a phrase without a final period."""
    crypto_models: tuple[str, ...] = ("nss", "openssl")
    """The crypto models that the host's kronosnet supports."""
    compression_models: tuple[str, ...] = ("zlib", "lz4", "lz4hc", "lzo2", "lzma", "bzip2", "zstd")
    """The compression models that the host's kronosnet supports."""

    def file_size(self, path: str) -> int | None:
        """Return the size of a file in bytes, or None if it does not exist."""
        if path == AUTHKEY_PATH and path not in (self.files or {}):
            return self.authkey_bytes
        return (self.files or {}).get(normpath(join(STATE_DIR, path)))

    def has_directory(self, path: str) -> bool:
        """True if the directory exists."""
        known = {*_DIRECTORIES, *(self.directories or ()), *map(dirname, self.files or ())}
        return normpath(join(STATE_DIR, path)) in known


def _is_text(item: object) -> bool:
    return isinstance(item, str)


def _is_number(item: object) -> bool:
    return type(item) is int and item >= 0


def _are_texts(item: object) -> bool:
    return isinstance(item, list) and all(map(_is_text, item))


def _object_of(is_value: Callable[[object], bool]) -> Callable[[object], bool]:
    return lambda item: isinstance(item, dict) and all(map(is_value, item.values()))


_TEXTS = ("a list of strings", _are_texts)
_NUMBERS = ("an object with non-negative integers", _object_of(_is_number))
_FORMS = {
    "hostname": ("a string", _is_text),
    "addresses": _TEXTS,
    "hosts": ("an object with lists of strings", _object_of(_are_texts)),
    "authkey_bytes": ("a non-negative integer or null", _is_number),
    "files": _NUMBERS,
    "directories": _TEXTS,
    "users": _NUMBERS,
    "groups": _NUMBERS,
    "reverse": ("an object with strings", _object_of(_is_text)),
    "crypto_models": _TEXTS,
    "compression_models": _TEXTS,
}
HOST_KEYS: Final = tuple(_FORMS)
"""The JSON keys that are allowed in the file that describes a host (`--facts`)."""


def host_from_json(value: object, path: str) -> Host:
    """Build a host from the JSON of a facts file. Raises FileError if a value is invalid.

    Every key is optional. A fact that is missing or null is assumed to cause no error, except that a null
    `authkey_bytes` means that there is no authkey.
    """
    if not isinstance(value, dict):
        raise FileError(path, "expected a JSON object")
    given: dict[str, Any] = {key: item for key, item in value.items() if item is not None and key in _FORMS}
    for key, item in given.items():
        form, fits = _FORMS[key]
        if not fits(item):
            raise FileError(path, f"expected {form}", key=key)
        given[key] = tuple(item) if isinstance(item, list) else item
    return Host(reverse_dns=given.pop("reverse", {}), authkey_known="authkey_bytes" in value, **given)


@lru_cache(maxsize=8192)
def parse_address(text: str) -> Address | None:
    """Parse an IP address like getaddrinfo: IPv6, or IPv4 in any inet_aton form ("127.1", "0x7f000001", octal)."""
    with suppress(ValueError):
        return ip_address(text)
    *head, last = (_octet(part) for part in text.split("."))
    if len(head) > 3 or last is None or last >= 256 ** (4 - len(head)):
        return None
    value = last  # the last part fills all remaining bytes: 127.1 is 127.0.0.1
    for index, number in enumerate(head):
        if number is None or number > 255:
            return None
        value += number << (24 - 8 * index)
    return IPv4Address(value)


def network_of(address: Address) -> tuple[int, int]:
    """Return an identifier of an address's probable network, assuming /24 for IPv4 and /64 for IPv6."""
    return address.version, int(address) >> (8 if address.version == 4 else 64)


_OCTET = regex(r"0[xX][0-9a-fA-F]{1,16}|0[0-7]{0,16}|[1-9][0-9]{0,16}")


def _octet(text: str) -> int | None:
    """Parse one part of an IPv4 address like strtoul."""
    if not _OCTET.fullmatch(text):
        return None
    if text[1:2] in ("x", "X"):
        return int(text, 16)
    return int(text, 8 if text[0] == "0" else 10)


_HOST_NAME = regex(r"(?:[\w-]+\.)*[\w-]*[A-Za-z_-][\w-]*\.?", re.ASCII)
"""Matches a host name. The last label must not be a number."""
_TYPED_IPV4 = regex(r"(?:https?:)?[^\w-]*" + r"[^\w-]+".join([r"([\dOoQlI]{1,5})"] * 4) + r"(?:[:/]\d+)?[^\w-]*")
_DIGITS = str.maketrans("OoQlI", "00011")


def intended_address(text: str) -> str:
    """Return the IP address that a mistyped text probably stands for, or "".

    This corrects quotes, brackets, a port, a prefix length, commas instead of dots, letters that look like digits, and
    leading zeros.
    """
    if match := _TYPED_IPV4.fullmatch(text):
        numbers = [int(part.translate(_DIGITS)) for part in match.groups()]
        return ".".join(map(str, numbers)) if max(numbers) < 256 else ""
    address = parse_address(re.sub(r"^\W*?(?=:*\w)|/\d+$|[^\w:]+$", "", text))
    return str(address) if address is not None and address.version == 6 else ""


@lru_cache(maxsize=8192)
def address_problem(text: str) -> str:
    """Describe what is wrong with an address or host name. Return "" if the text is valid.

    The result completes a sentence that begins with the text.
    """
    address = parse_address(text)
    if address is None:
        hint = f" (did you mean {intended}?)" if (intended := intended_address(text)) else ""
        return "" if is_host_name(text) else f"is neither an address nor a host name{hint}"
    is_short = address.version == 4 and text != str(address)
    return f"is interpreted as {address}" if is_short else ""


def is_host_name(text: str) -> bool:
    """True if the text is a valid host name and does not look like a mistyped IP address."""
    return len(text) <= 253 and _HOST_NAME.fullmatch(text) is not None and not intended_address(text)


class UnresolvedError(ValueError):
    """A value is neither an IP address nor a name that the host can resolve."""


class Resolver:
    """Resolves names as the given host would. `assumed` collects the assumptions made about unknown facts."""

    def __init__(self, host: Host | None) -> None:
        self.host = host or Host(authkey_known=False)
        self.assumed: list[str] = list(self.host.assumed)
        names = self.host.hosts
        self._hosts = None if names is None else {name.lower(): addresses for name, addresses in names.items()}

    def assume(self, assumption: str) -> None:
        """Record a fact about the host that is assumed to be true."""
        self.assumed.append(assumption)

    def resolve(self, text: str, ip_version: str) -> Address | None:
        """Return the address that the daemon would use, or None if the host's name resolution is unknown.

        `ip_version` lists the allowed IP families in order of preference. Raises UnresolvedError if no address matches.
        """
        addresses = self.lookup(text)
        if addresses is None:
            return None
        for family in ip_version.removeprefix("ipv").split("-"):
            for address in addresses:
                if address.version == int(family):
                    return address
        raise UnresolvedError(text)

    def lookup(self, text: str) -> tuple[Address, ...] | None:
        """Return all addresses that a text resolves to, or None if the host's name resolution is unknown."""
        literal = parse_address(text)
        if literal is not None:
            return (literal,)
        name = to_display(text).lower()
        if not is_host_name(name):
            return ()
        if self._hosts is not None and name in self._hosts:
            return tuple(filter(None, map(parse_address, self._hosts[name])))
        if name == "localhost":
            return (IPv4Address("127.0.0.1"), IPv6Address("::1"))
        if self._hosts is None:
            self.assume(f"the name {to_display(text)} resolves")
        return None if self._hosts is None else ()
