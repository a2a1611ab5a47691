"""The host that corosync runs on, as far as the verdict on a file depends on it: addresses, names, files, users."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import lru_cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from posixpath import dirname, join, normpath
from typing import Any, Final

from corotui.conf.constants import AUTHKEY_PATH, CONF_DIR, STATE_DIR
from corotui.conf.syntax import to_display
from corotui.errors import FileError

_DIRECTORIES = frozenset(
    {
        *("/", "/dev", "/etc", "/home", "/opt", "/root", "/run", "/srv", "/tmp", "/usr", "/var"),  # noqa: S108 - only named
        *("/var/lib", "/var/log", "/var/log/corosync", "/var/tmp", CONF_DIR, STATE_DIR),  # noqa: S108 - only named
    }
)
"""Directories that every host with corosync has."""

Address = IPv4Address | IPv6Address


@dataclass(frozen=True, slots=True)
class Host:
    """A host, as far as corosync depends on it while it reads its configuration."""

    hostname: str | None = None
    """What `uname -n` prints, None if not known."""
    addresses: tuple[str, ...] | None = None
    """Addresses on its interfaces, with or without a prefix, loopback included or not; None if not known."""
    hosts: Mapping[str, tuple[str, ...]] | None = None
    """Addresses that the host's resolver returns, by name. A name without an entry does not resolve. None if not known.
    """
    authkey_bytes: int | None = None
    """Size of /etc/corosync/authkey in bytes, None if there is none."""
    files: Mapping[str, int] | None = None
    """Path -> size in bytes of other files, None if not known."""
    directories: tuple[str, ...] | None = None
    """Directories that exist beside the standard ones, None if not known."""
    users: Mapping[str, int] | None = None
    """Name -> number, None if not known."""
    groups: Mapping[str, int] | None = None
    """Name -> number, None if not known."""
    reverse_dns: Mapping[str, str] = field(default_factory=dict)
    """Address -> the name that its resolver answers."""
    authkey_known: bool = True
    """Whether `authkey_bytes` is known."""
    assumed: tuple[str, ...] = ()
    """Facts about the host that were not provided and are assumed true; phrases without a final period."""
    crypto_models: tuple[str, ...] = ("nss", "openssl")
    """Crypto models that its kronosnet has."""
    compression_models: tuple[str, ...] = ("zlib", "lz4", "lz4hc", "lzo2", "lzma", "bzip2", "zstd")
    """Compression models that its kronosnet has."""

    def file_size(self, path: str) -> int | None:
        """Bytes of a file, None if there is none."""
        if path == AUTHKEY_PATH and path not in (self.files or {}):
            return self.authkey_bytes
        return (self.files or {}).get(normpath(join(STATE_DIR, path)))

    def has_directory(self, path: str) -> bool:
        """Whether there is a directory of that path."""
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
_NUMBERS = ("an object with numbers of 0 or more", _object_of(_is_number))
_FORMS = {
    "hostname": ("a string", _is_text),
    "addresses": _TEXTS,
    "hosts": ("an object with lists of strings", _object_of(_are_texts)),
    "authkey_bytes": ("a number of 0 or more, or null,", _is_number),
    "files": _NUMBERS,
    "directories": _TEXTS,
    "users": _NUMBERS,
    "groups": _NUMBERS,
    "reverse": ("an object with strings", _object_of(_is_text)),
    "crypto_models": _TEXTS,
    "compression_models": _TEXTS,
}
HOST_KEYS: Final = tuple(_FORMS)
"""Keys of a facts file."""


def host_from_json(value: object, path: str) -> Host:
    """A host from the JSON of a facts file.

    Every key is optional. What is missing, or null (except for `authkey_bytes`), is assumed to be fine. FileError names
    the key that is wrong.
    """
    if not isinstance(value, dict):
        raise FileError(path, "a JSON object was expected")
    given: dict[str, Any] = {key: item for key, item in value.items() if item is not None and key in _FORMS}
    for key, item in given.items():
        form, fits = _FORMS[key]
        if not fits(item):
            raise FileError(path, f"{form} was expected", key=key)
        given[key] = tuple(item) if isinstance(item, list) else item
    return Host(reverse_dns=given.pop("reverse", {}), authkey_known="authkey_bytes" in value, **given)


@lru_cache(maxsize=8192)
def parse_address(text: str) -> Address | None:
    """An address as getaddrinfo reads it: IPv6, or IPv4 in any of inet_aton's forms ("127.1", "0x7f000001", octal)."""
    with suppress(ValueError):
        return ip_address(text)
    *head, last = (_octet(part) for part in text.split("."))
    if len(head) > 3 or last is None or last >= 256 ** (4 - len(head)):
        return None
    value = last  # it fills all bytes that the others leave: 127.1 is 127.0.0.1
    for index, number in enumerate(head):
        if number is None or number > 255:
            return None
        value += number << (24 - 8 * index)
    return IPv4Address(value)


_OCTET = re.compile(r"0[xX][0-9a-fA-F]{1,16}|0[0-7]{0,16}|[1-9][0-9]{0,16}").fullmatch


def _octet(text: str) -> int | None:
    """A part of an IPv4 address as strtoul reads it."""
    if not _OCTET(text):
        return None
    if text[1:2] in ("x", "X"):
        return int(text, 16)
    return int(text, 8 if text[0] == "0" else 10)


_HOST_NAME = re.compile(r"(?:[\w-]+\.)*[\w-]*[A-Za-z_-][\w-]*\.?", re.ASCII).fullmatch
"""The last part of a host name is no number."""
_TYPED_IPV4 = re.compile(
    r"(?:https?:)?[^\w-]*" + r"[^\w-]+".join([r"([\dOoQlI]{1,5})"] * 4) + r"(?:[:/]\d+)?[^\w-]*"
).fullmatch
_DIGITS = str.maketrans("OoQlI", "00011")


def meant_address(text: str) -> str:
    """The IP address that somebody probably meant with a text, "" for none.

    Quotes, brackets, a port, a prefix, commas for dots, letters that look like digits, and zeros in front are mended.
    """
    if match := _TYPED_IPV4(text):
        numbers = [int(part.translate(_DIGITS)) for part in match.groups()]
        return ".".join(map(str, numbers)) if max(numbers) < 256 else ""
    address = parse_address(re.sub(r"^\W*?(?=:*\w)|/\d+$|[^\w:]+$", "", text))
    return str(address) if address is not None and address.version == 6 else ""


def address_fault(text: str) -> str:
    """Why a text is no address or host name that somebody means, as the end of a sentence; "" for a good one."""
    address = parse_address(text)
    if address is None:
        hint = f"; {meant}?" if (meant := meant_address(text)) else ""
        return "" if is_host_name(text) else f"is neither an address nor a host name{hint}"
    is_short = address.version == 4 and text != str(address)
    return f"means {address}" if is_short else ""


def is_host_name(text: str) -> bool:
    """Whether a text can be a host name, and does not look like an address."""
    return len(text) <= 253 and _HOST_NAME(text) is not None and not meant_address(text)


class UnresolvedError(ValueError):
    """A text of the file that is no address, and no name that the host can resolve."""


class Resolver:
    """Resolves names as the given host would. `assumed` collects what had to be assumed because it is not known of the
    host.
    """

    def __init__(self, host: Host | None) -> None:
        self.host = host or Host(authkey_known=False)
        self.assumed: list[str] = list(self.host.assumed)
        names = self.host.hosts
        self._hosts = None if names is None else {name.lower(): addresses for name, addresses in names.items()}

    def assume(self, assumption: str) -> None:
        """Notes a fact about the host that is assumed true."""
        self.assumed.append(assumption)

    def resolve(self, text: str, ip_version: str) -> Address | None:
        """The address that the daemon finds for a text of the file; None where the host's names are not known.

        Raises UnresolvedError if it finds none. `ip_version` says which families count, the preferred one first.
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
        """All addresses of a text; empty if there are none, None if the host's names are not known."""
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
