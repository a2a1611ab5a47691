"""corosync paths and limits that several packages use."""

from typing import Final

from corotui.conf.version import Version

CONF_DIR: Final = "/etc/corosync"
"""The directory that holds the configuration and the authkey."""

CONF_PATH: Final = "/etc/corosync/corosync.conf"
"""The default configuration file (man corosync, all releases)."""

AUTHKEY_PATH: Final = "/etc/corosync/authkey"
"""The default of `totem.keyfile` (man corosync.conf, all releases)."""

STATE_DIR: Final = "/var/lib/corosync"
"""The default of `system.state_dir` (man corosync.conf, all releases)."""

BASE_PORT: Final = 5405
"""The UDP port of link 0 (man corosync.conf, `mcastport`, all releases). knet link N uses BASE_PORT + N."""

QNETD_PORT: Final = 5403
"""TCP port of corosync-qnetd (corosync-qnetd(8))."""

MIN_KEY_SIZE: Final = 128
"""The minimum size of the authkey in bytes. corosync requires 1024 bits (exec/totemconfig.c)."""

DEFAULT_RELEASE: Final = Version(3, 1, 7)
"""The corosync release to assume if the actual release is unknown. Current stable distributions ship this release."""

MAX_NODES: Final = 384
"""The maximum cluster size. Vendors support 16 to 32 nodes.

This is PROCESSOR_COUNT_MAX (include/corosync/totem/totem.h, 2.4 and 3.1; exec/coroapi.h, 1.4).
"""

MAX_LINKS: Final = 8
"""The maximum number of links: INTERFACE_MAX (include/corosync/totem/totem.h, 3.1). It is 2 in 1.4 and 2.4."""

MAX_CMAP_KEY: Final = 255
"""The maximum length of a cmap key: ICMAP_KEYNAME_MAXLEN (include/corosync/icmap.h, 2.4 and 3.1)."""
