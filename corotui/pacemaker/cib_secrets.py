"""Finds the passwords in a CIB, so that they are removed from all output."""

from __future__ import annotations

import html
import re
from functools import lru_cache

from corotui.cluster.known_secrets import KNOWN_SECRETS
from corotui.cluster.password_syntax import is_secret_name
from corotui.cluster.redaction import password_spans

_ELEMENT = re.compile(r"<(nvpair|node|primitive|template|group|clone|master|bundle)\s([^<]*)")
_ATTRIBUTE = re.compile(r"""\b(name|value|id|uname|type)=(?:"([^"]*)"|'([^']*)')""")
_NAMING_PARAMETERS = ("cluster-name", "remote-node", "pcmk_host_list")
STORED_ELSEWHERE = "lrm://"
"""The value of a parameter that cibsecret manages."""


def remember_secrets(xml: str) -> None:
    """Add the passwords in a CIB to those that `redact` removes. `xml` may also be single lines of several CIBs.

    A password is the value of a parameter with a secret name, or a part of a value such as a connection string.
    """
    KNOWN_SECRETS.add(*_passwords_and_names(xml))


@lru_cache(maxsize=1)  # monitoring and simulations read the same configuration many times
def _passwords_and_names(xml: str) -> tuple[list[str], list[str]]:
    passwords = []
    names: list[str] = []
    for tag, text in _ELEMENT.findall(xml):
        attributes = {key: html.unescape(double or single) for key, double, single in _ATTRIBUTE.findall(text)}
        name = attributes.get("name", "")
        value = attributes.get("value", "")
        if tag != "nvpair":
            names += attributes.values()
        elif name in _NAMING_PARAMETERS:
            names.append(value)
        elif not is_secret_name(name):
            passwords += [value[start:end] for start, end in password_spans(value)]
        elif value != STORED_ELSEWHERE:
            passwords.append(value)
    return passwords, names
