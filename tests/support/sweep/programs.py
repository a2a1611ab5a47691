"""The exceptions from the sweep's rules. A program that is not listed here is held to all of them."""

LOGIN = frozenset({"env", "sh", "timeout"})
"""Every command starts with these. If one is broken, the node cannot be queried, and cannot say why."""
NOT_SWEPT = frozenset({"sh"})
OPTIONAL = frozenset(
    {
        *("nft", "iptables", "iptables-save", "ip6tables-save", "ufw", "firewall-cmd"),
        *("timedatectl", "chronyc", "lldpctl", "dpkg-query", "rpm", "tc", "hostname", "unshare", "setpriv"),
        *("ldconfig", "sshd"),  # another C library or SSH server lacks them, and the set-up then has nothing to check
    }
)
"""Programs that a node need not have."""
MAY_FAIL = frozenset(
    {"chronyc", "crm_verify", "dpkg", "hostname", "id", "last", "mount", "readlink", "rm", "true", "unshare"}
)
"""Programs that also fail in normal use, or that a script can do without. Their failure need not be named."""
SHOW_THE_STATE = LOGIN | {"corosync-quorumtool", "crm_mon"}
"""Without these, a cluster is not known to be healthy."""
PROTECTING = SHOW_THE_STATE | {
    *("cibadmin", "crm_node", "crm_simulate", "systemctl", "sqlite3", "corosync", "corosync-cmapctl", "ip"),
    *("apt-cache", "dpkg-query", "cut"),  # the versions of an upgrade
    *("certutil", "corosync-qnetd-tool"),  # whether another cluster uses the name on the qnetd host
    *("date", "head", "sha256sum", "stat", "tr"),  # corosync.conf, the authkey, and the daemon that has loaded them
    "chroot",  # it runs the queries of the databases as their user
    "ping",  # whether a node that is declared dead still runs
    *("cat", "grep", "mktemp", "sed"),  # the simulation of Pacemaker
}
"""Programs whose answers protect data or quorum in a change."""
MEANS = {
    "failover-test": "nft",
    "apply": "apt-get",
    "upgrade": "apt-get",
    **dict.fromkeys(("link", "qdevice"), "corosync-cfgtool"),  # it reloads corosync
}
"""The program without which a command cannot do its work."""
ABOUT_THE_TOOL = frozenset(
    {
        "tool-hung",
        "pacemaker-unknown",
        "unknown",
        "quorum-unknown",
        "not-read",
        "replication-unknown",
        "addresses-unread",
        "review-incomplete",
        "corosync-broken",
        "pmxcfs-unreadable",
        "data-unread",
    }
)
"""The codes of findings and reasons that only say that something is not known."""
ABOUT_ONE_TOOL = {"corosync": "not-installed"}
"""The finding that reports each program as missing."""
SYMPTOMS = {"authkey-differs": "packets-undecrypted", "qdevice-not-running": "qdevice-no-vote"}
"""The symptom of each cause whose check runs only if that cause was not found. corosync itself reports it."""
PRINT_NOTHING = frozenset({"chmod", "ln", "mkdir"})
"""Programs that print nothing when they work, so that a silent one cannot be told from a working one."""
SOURCES = {
    "nft": ("no local firewall rule",),
    "tc": ("or queue drops",),
    "sha256sum": ("wrong authkey",),
    "ip": ("missing address",),
}
"""What only each program can rule out."""
