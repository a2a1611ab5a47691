"""The state of Proxmox VE's HA stack on one node."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from corotui.ssh.remote_script import OutputSection

SECTIONS = """\
if [ -d /etc/pve ] && grep -q " /etc/pve fuse" "$PROC/mounts"; then
  section proxmox-ha limit 2 grep -q '^[a-z]' /etc/pve/ha/resources.cfg
fi
"""
"""Shell code that prints the output sections for `parse_proxmox`."""


@dataclass(frozen=True, slots=True)
class ProxmoxHa:
    """The state of Proxmox VE's HA stack on one node."""

    is_armed: bool = False
    """True if the node's watchdog resets it after one minute without quorum."""


def parse_proxmox(sections: Mapping[str, OutputSection]) -> ProxmoxHa | None:
    """Return the state of Proxmox HA, or None if the node does not run Proxmox VE."""
    section = sections.get("proxmox-ha")
    return None if section is None else ProxmoxHa(is_armed=section.exit_code == 0)
