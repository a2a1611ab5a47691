"""The files on a node that hold secrets of the cluster, besides corosync's authkey.

`member add` looks for these files on the members, and copies them or lists a manual step. `member remove` deletes them.
"""

from collections.abc import Iterable
from fnmatch import fnmatchcase
from typing import Final

from corotui.classes import dataclass
from corotui.engine.nodes.fence_secrets import SECRET_DIRECTORY
from corotui.stack.power.calls import CIBSECRET_DIRECTORY

PACEMAKER_KEY: Final = "/etc/pacemaker/authkey"
CIB_DIRECTORY: Final = "/var/lib/pacemaker/cib"
DEVICE_DATABASE: Final = "/etc/corosync/qdevice/net/nssdb"
"""The quorum device's database of certificates and keys (corosync-qdevice-net-certutil(8), 3.0.3)."""
PCS_HOSTS: Final = "/var/lib/pcsd/known-hosts"
PCS_TOKENS: Final = "/var/lib/pcsd/tokens"
"""The file in which pcs 0.9 keeps what later releases keep in PCS_HOSTS."""
CSYNC2_KEY: Final = "/etc/csync2/key_hagroup"
"""The key with which crmsh synchronizes files between the nodes."""


@dataclass(frozen=True, slots=True)
class NodeSecret:
    """A kind of secret, and the shell patterns of its files."""

    what: str
    shared: tuple[str, ...] = ()
    """The files that every member needs."""
    copies: tuple[str, ...] = ()
    """Other files and directories that contain the secret. A new node does not need them."""

    @property
    def patterns(self) -> tuple[str, ...]:
        return (*self.shared, *self.copies)

    def select(self, paths: Iterable[str]) -> list[str]:
        """Return the paths that belong to this secret, sorted."""
        return sorted({path for path in paths if any(fnmatchcase(path, pattern) for pattern in self.patterns)})


REMOTE_KEY: Final = NodeSecret("Pacemaker's authkey", (PACEMAKER_KEY,), (f"{PACEMAKER_KEY}.corotui-*",))
FENCE_PASSWORDS: Final = NodeSecret(
    "the passwords of the fence devices", (f"{SECRET_DIRECTORY}/*.sh",), (f"{SECRET_DIRECTORY}/*.sh.corotui-*",)
)
CIBSECRET_VALUES: Final = NodeSecret(
    "the values of cibsecret", (f"{CIBSECRET_DIRECTORY}/*/*",), (f"{CIBSECRET_DIRECTORY}/*",)
)
DEVICE_CERTIFICATES: Final = NodeSecret(
    "the quorum device's certificates",
    (f"{DEVICE_DATABASE}/*.db", f"{DEVICE_DATABASE}/*.txt"),
    (DEVICE_DATABASE, f"{DEVICE_DATABASE}.corotui-*"),
)
NODE_SECRETS: Final = (
    REMOTE_KEY,
    # The parameters of resources and fence devices can be passwords. Pacemaker sends the CIB to a node that joins.
    NodeSecret(
        "the copies of the CIB",
        copies=(f"{CIB_DIRECTORY}/*", f"{CIB_DIRECTORY}.corotui-*", "/var/lib/pacemaker/pengine/pe-*"),
    ),
    FENCE_PASSWORDS,
    CIBSECRET_VALUES,
    DEVICE_CERTIFICATES,
    NodeSecret("the tokens of pcs", (PCS_HOSTS, PCS_TOKENS)),
    NodeSecret("the key of csync2", (CSYNC2_KEY,)),
)


def deletion_sentence(node: str) -> str:
    """Return what a plan says about the secrets on a node that it removes."""
    return (
        f"When the removal is verified, delete the cluster's secrets on {node}: its authkeys, the copies of the CIB, "
        "and the passwords, certificates and tokens of the cluster's tools."
    )
