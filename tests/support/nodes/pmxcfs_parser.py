"""Read corosync.conf as pvecm does, as a stream of words. It shares no code with corotui's line-based checks."""

import re
from typing import Any


class RejectedError(Exception):
    """pvecm cannot use the file."""


def read_sections(text: str) -> dict[str, Any]:
    """Return the nested sections. `node` and `interface` are lists. Raises RejectedError."""
    words = re.findall(r"\S+", re.sub(r"#.*", "", text), re.ASCII)
    open_sections: list[dict[str, Any]] = [{}]
    while words:
        word = words.pop(0)
        current = open_sections[-1]
        if words[:1] == ["{"]:
            del words[0]
            open_sections.append({})
            if word in ("node", "interface"):
                current.setdefault(word, []).append(open_sections[-1])
            elif current.setdefault(word, open_sections[-1]) is not open_sections[-1]:
                raise RejectedError(f"repeated section {word}")
        elif word == "}" and len(open_sections) > 1:
            open_sections.pop()
        elif word.endswith(":") and words:
            current[word[:-1]] = words.pop(0)
        else:
            raise RejectedError(f"unexpected word {word}")
    return open_sections[0]


def verify_join(text: str) -> None:
    """Raise RejectedError if `pvecm add` would refuse to add a node to a cluster with this file."""
    sections = read_sections(text)
    if "nodelist" not in sections or "totem" not in sections:
        raise RejectedError("the nodelist or totem section is missing")
    nodes = sections["nodelist"].get("node", [])
    interfaces = sections["totem"].get("interface", [])
    declared = {interface.get("linknumber", interface.get("ringnumber")) for interface in interfaces}
    for link in map(str, range(8)):
        has_link = {f"ring{link}_addr" in node or f"link{link}_addr" in node for node in nodes}
        if interfaces:
            has_link.add(link in declared)
        if len(has_link) > 1:
            raise RejectedError(f"the nodes and interfaces disagree about link {link}")
