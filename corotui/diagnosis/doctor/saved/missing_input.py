"""Name the commands whose output was not understood, and those whose output would complete an input. Pure."""

from corotui.cluster.limits import bounded_conf
from corotui.cluster.phrasing import format_list
from corotui.conf.document import parse
from corotui.conf.proxmox import looks_like_proxmox
from corotui.logs.files.material import Material
from corotui.logs.pasted.parts import PartKind

_LOGS = "journalctl -o short-iso-precise --since -1d > $(hostname).log"
_QUORUM = "corosync-quorumtool -s > status.txt"
_CIB = "cibadmin --query > cib.xml"
_OF_PACEMAKER = (PartKind.PACEMAKER, PartKind.PACEMAKER_XML, PartKind.CIB_TEXT)


def collection_step(material: Material, *, has_cib: bool = False, lacks_logs: bool = False) -> str:
    """Return the next step as an imperative phrase. `lacks_logs` is True if the log of some node is missing."""
    kinds = {part.kind for part in material.parts}
    commands = []
    if lacks_logs or not material.logs or material.errors.is_excerpt:
        commands.append(_LOGS)
    if PartKind.QUORUM not in kinds and not has_cib:
        commands.append(_QUORUM)
    may_have_pacemaker = not _is_proxmox(material) or not kinds.isdisjoint(_OF_PACEMAKER)
    if may_have_pacemaker and not has_cib:
        commands.append(_CIB)
    if not commands:
        return "run `corotui doctor HOST`, which checks the nodes themselves"
    return f"run `{'; '.join(commands)}` on each node, and pass those files"


def _is_proxmox(material: Material) -> bool:
    confs = (parse(bounded_conf(part.text.encode())[0]) for part in material.parts if part.is_whole_conf)
    return material.mentions_proxmox or any(map(looks_like_proxmox, confs))


def unread_outputs(material: Material) -> list[str]:
    """Return a sentence about the pasted commands whose output was not understood, if there are any."""
    commands = [f"`{command}`" for command in dict.fromkeys(material.unread_commands)]
    return [f"corotui did not read the output of {format_list(commands, most=5)}."] if commands else []
