"""Outputs of the shell function `pmxcfs_state`, in the form that pve-cluster 9.1 produces."""

import json
from collections.abc import Sequence

NODES = ("node1", "node2", "node3")
LOCAL = f"local {'a' * 64} 3"
STOPPED = f"proxmox\n{LOCAL}\nunmounted"
KILLED = f"proxmox\n{LOCAL}\nfailed 1\nerror head: cannot open '/etc/pve/.members': Transport endpoint is not connected"
FROZEN = f"proxmox\n{LOCAL}\nfailed 124\nerror "
NO_CLUSTER = 'members {"nodename": "node1","version": 0}'
SHARED = f"shared {'a' * 64} 3"


def mounted(
    *extra: str, quorate: bool = True, offline: Sequence[str] = (), nodes: Sequence[str] = NODES, local: str = LOCAL
) -> str:
    """Return the output of a node whose /etc/pve is readable, followed by the `extra` lines."""
    nodelist = {
        name: {"id": number, "online": int(name not in offline), "ip": f"192.0.2.{number}"}
        for number, name in enumerate(nodes, 1)
    }
    members = {"cluster": {"name": "lab", "quorate": int(quorate)}, "nodelist": nodelist}
    return "\n".join(("proxmox", local, f"members {json.dumps(members)}", SHARED, *extra))
