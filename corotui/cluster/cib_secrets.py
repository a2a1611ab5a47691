"""Finds the passwords in a CIB, so that they are removed from all output."""

import html
from collections.abc import Iterator
from functools import lru_cache

from corotui.cluster.known_secrets import KNOWN_SECRETS
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.redaction import password_spans
from corotui.patterns import regex

_ELEMENT = regex(r"<(nvpair|node|primitive|template|group|clone|master|bundle)\s([^<]*)")
_ATTRIBUTE = regex(r"""\b(name|value|id|uname|type)=(?:"([^"]*)"|'([^']*)')""")
_TEXT_PAIR = regex(r"""(?<![\w-])([\w-]{1,100})=(?:"([^"\n]*)"|(\S+))""")
_TEXT_NAME = regex(r"(?:primitive|Resource:|pcmk_host_list=) ?(\S+)")
_NAMING_PARAMETERS = ("cluster-name", "remote-node", "pcmk_host_list")
_REFERENCE = regex(r"(?i)file|path|dir|script|command|cmd|name|user|id|type|method|mode|url|timeout|encryption")
"""Matches the last word of a name whose value only describes a secret, such as password_file."""
_LOGIN = regex(r"[\w.-]+[:/]([^\s/]+)@(?!sha256:)")
"""Matches USER:PASSWORD@HOST and Oracle's USER/PASSWORD@SERVICE. In a log, too many other words have this form."""
_NEXT_OPTION = regex(r"[,;&](?=[\w ]{1,40}(?:[=,;]|$))")
_USER = regex(r"\A[\w.-]+[:%]")
STORED_ELSEWHERE = "lrm://"
"""The value of a parameter that cibsecret manages."""


def remember_secrets(xml: str) -> None:
    """Add the passwords in a CIB to those that `redact` removes. `xml` may also be single lines of several CIBs.

    A password is the value of a parameter with a secret name, or a part of a value such as a connection string.
    """
    KNOWN_SECRETS.add(*_passwords_and_names(xml))


def remember_secrets_in_text(text: str) -> None:
    """Do the same for the output of `pcs config` or `crm configure show`."""
    pairs = [(name, quoted or bare) for name, quoted, bare in _TEXT_PAIR.findall(text)]
    passwords = [found for name, value in pairs if value != STORED_ELSEWHERE for found in _passwords_in(name, value)]
    KNOWN_SECRETS.add(passwords, _TEXT_NAME.findall(text))


@lru_cache(maxsize=1)  # monitoring and simulations read the same configuration many times
def _passwords_and_names(xml: str) -> tuple[list[str], list[str]]:
    passwords: list[str] = []
    names: list[str] = []
    for tag, text in _ELEMENT.findall(xml):
        attributes = {key: html.unescape(double or single) for key, double, single in _ATTRIBUTE.findall(text)}
        name = attributes.get("name", "")
        value = attributes.get("value", "")
        if tag != "nvpair":
            names += attributes.values()
        elif name in _NAMING_PARAMETERS:
            names.append(value)
        elif value != STORED_ELSEWHERE:
            passwords += _passwords_in(name, value)
    return passwords, names


def _passwords_in(name: str, value: str) -> Iterator[str]:
    """Yield each part of a parameter that an agent may use as a password. A password can contain any separator."""
    if _is_secret(name, value):
        yield value
        yield _USER.sub("", value)
    if login := _LOGIN.match(value):
        yield login[1]
    for start, end in password_spans(value):
        yield value[start:end]
        yield _NEXT_OPTION.split(value[start:end], maxsplit=1)[0]


def _is_secret(name: str, value: str) -> bool:
    if value.startswith("/"):
        return is_secret_name(name) and not name.endswith("credentials")
    # Attributes such as master-RESOURCE have hyphens, and are not split.
    *words, last = name.split("_")
    return is_secret_name(name) or (any(map(is_secret_name, words)) and not _REFERENCE.fullmatch(last))
