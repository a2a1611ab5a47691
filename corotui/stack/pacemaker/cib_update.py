"""Changes Pacemaker's configuration in one update, which fails if anyone else has changed the configuration since."""

from collections.abc import Iterator
from xml.etree import ElementTree as ET

from corotui.errors import RefusedError, WorkError
from corotui.ssh.shell import Shell
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.query import fetch_cib

PATCH_COMMAND = "cibadmin --patch --xml-pipe"
UNCONFIRMED_CODES = (None, 102, 124)
"""The results of cibadmin after which the update may have been made: a signal, CRM_EX_DISCONNECT and CRM_EX_TIMEOUT."""
_VERSION = ("admin_epoch", "epoch", "num_updates")
_OLD_VERSION = 103  # CRM_EX_OLD
_TRIES = 10
_LIMIT = 120.0


class CibChangedError(RefusedError):
    """The update was not made, because the configuration is no longer the one that it was prepared for."""


async def update_configuration(shell: Shell, before: CibCopy, after: CibCopy) -> None:
    """Change the live configuration from `before` to `after`. The added elements must hold no secret.

    Raises CibChangedError, CommandError if Pacemaker rejects the update, and the errors of `Shell.run`.
    """
    if not _configuration_changes(before, after):
        return
    for _ in range(_TRIES):  # Pacemaker also rejects the patch if only the status has changed
        version = (await fetch_cib(shell, live_only=True)).config.version
        if version[:2] != before.config.version[:2]:
            raise CibChangedError("Pacemaker's configuration was changed at the same time.", node=shell.node)
        patch = make_patch(before, after, version)
        result = await shell.run(PATCH_COMMAND, stdin=patch, privileged=True, timeout=_LIMIT)
        if result.expect(0, _OLD_VERSION).ok:
            return
    raise WorkError("Pacemaker's state changes too often for a safe update.", node=shell.node)


def make_patch(before: CibCopy, after: CibCopy, version: tuple[int, ...]) -> bytes:
    """Return a patch in Pacemaker's format 2, which applies only to the CIB of this version. Pure."""
    patch = ET.Element("diff", format="2")
    versions = ET.SubElement(patch, "version")
    admin_epoch, epoch, _ = version
    for tag, numbers in (("source", version), ("target", (admin_epoch, epoch + 1, 0))):
        ET.SubElement(versions, tag, dict(zip(_VERSION, map(str, numbers), strict=True)))
    patch.extend(_configuration_changes(before, after))
    return ET.tostring(patch)


def _configuration_changes(before: CibCopy, after: CibCopy) -> list[ET.Element]:
    (old,) = before.root.findall("configuration")
    (new,) = after.root.findall("configuration")
    return list(_changes(old, new, "/cib/configuration"))


def _changes(old: ET.Element, new: ET.Element, path: str) -> Iterator[ET.Element]:
    """Yield the deletions and creations below an element. A child whose attributes differ is replaced."""
    old_children = {_path_of(child, path): child for child in old}
    new_children = {_path_of(child, path): child for child in new}
    for child_path, child in old_children.items():
        if child_path not in new_children or new_children[child_path].attrib != child.attrib:
            yield ET.Element("change", operation="delete", path=child_path)
    for position, (child_path, child) in enumerate(new_children.items()):
        if child_path in old_children and old_children[child_path].attrib == child.attrib:
            yield from _changes(old_children[child_path], child, child_path)
        else:
            creation = ET.Element("change", operation="create", path=path, position=str(position))
            creation.append(child)
            yield creation


def _path_of(element: ET.Element, parent: str) -> str:
    name = element.get("id")
    return f"{parent}/{element.tag}" if name is None else f"{parent}/{element.tag}[@id='{name}']"
