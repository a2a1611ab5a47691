"""The stages that move links to other addresses without downtime. Pure.

corosync cannot change the addresses of a link by a reload, but it can add and remove links. So a temporary link on the
new addresses carries the traffic while the old link is removed and added again. The stages are:

0. the previous file;
1. with the temporary links;
2. without the old links;
3. with the new links;
4. without the temporary links, which is the new file.

A rollback goes through the same stages backwards. All files follow from the previous and the new file, so `recover` can
compute them again.
"""

from collections.abc import Collection
from enum import IntEnum

from corotui.classes import dataclass
from corotui.conf import edit
from corotui.conf.document import Document, conf_nodes, config_version, parse


class DetourStage(IntEnum):
    """A configuration on the way from the previous to the new file."""

    PREVIOUS = 0
    TEMPORARY_ADDED = 1
    OLD_REMOVED = 2
    NEW_ADDED = 3
    NEW = 4


@dataclass(frozen=True, slots=True)
class LinkDetour:
    """A move of links through temporary links. The journal stores it under these field names."""

    links: tuple[int, ...]
    """The links that get new addresses."""
    temporary: tuple[int, ...]
    """The number of the temporary link for each of `links`."""
    stage: int = 0
    """The last stage whose rollout has begun."""
    is_rollback: bool = False
    """True if that stage was part of a rollback."""


def stage_conf(detour: LinkDetour, previous: bytes, new: bytes, stage: int, *, is_rollback: bool = False) -> bytes:
    """Return the corosync.conf of a stage. Raises UsageError if a file cannot be edited.

    config_version rises with every rollout: up to the value of the new file, and beyond it during a rollback.
    """
    target = parse(new)
    document = target if stage >= DetourStage.NEW_ADDED else parse(previous)
    if DetourStage.PREVIOUS < stage < DetourStage.NEW:
        document = _with_temporary_links(document, target, detour)
    if stage == DetourStage.OLD_REMOVED:
        document = edit.remove_links(document, detour.links).document
    version = config_version(target) or 0
    distance = DetourStage.NEW - stage
    if distance and version > DetourStage.NEW:
        number = version + distance if is_rollback else version - distance
        document = edit.set_option(document, "totem.config_version", str(number)).document
    return document.data


def _with_temporary_links(document: Document, target: Document, detour: LinkDetour) -> Document:
    new_addresses = {node.nodeid: node.addresses for node in conf_nodes(target)}
    addresses = []
    for node in conf_nodes(document):
        new = new_addresses[node.nodeid]
        added = {temporary: new[link] for link, temporary in zip(detour.links, detour.temporary, strict=True)}
        addresses.append({**node.addresses, **added})
    return edit.set_links(document, addresses).document


def required_links(
    detour: LinkDetour, previous: bytes, stage: int, *, is_rollback: bool = False
) -> list[frozenset[int]]:
    """Return the links that must be up before a stage begins. Each set must connect all nodes on its own."""
    if is_rollback and stage == DetourStage.PREVIOUS:
        return [frozenset(link for node in conf_nodes(parse(previous)) for link in node.addresses)]
    if stage == DetourStage.OLD_REMOVED:
        return [frozenset({link}) for link in detour.temporary]
    if stage == DetourStage.NEW:
        return [frozenset({link}) for link in detour.links]
    return []


def describe_stage(detour: LinkDetour, stage: int, *, is_rollback: bool = False) -> str:
    """Return what the rollout of a stage does, in the imperative mood."""
    links = format_links(detour.links)
    temporary = f"temporary {format_links(detour.temporary)}"
    if is_rollback:
        actions = (f"Remove {temporary}", f"Add the old {links}", f"Remove the new {links}", f"Add {temporary}")
        return actions[stage]
    actions = (
        f"Add {temporary} on the new addresses",
        f"Remove the old {links}",
        f"Add {links} on the new addresses",
        f"Remove {temporary}",
    )
    return actions[stage - 1]


def format_links(links: Collection[int]) -> str:
    """Format link numbers as "link 1" or "links 1, 2"."""
    noun = "links" if len(links) > 1 else "link"
    numbers = ", ".join(map(str, sorted(links)))
    return f"{noun} {numbers}"
