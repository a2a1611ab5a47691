"""Command lines that both rollouts and the fixes of the doctor use."""

HAS_REJOINED = (
    "timeout 10 crm_mon -1 -n 2>/dev/null | "
    'grep -Eq "Node $(timeout 5 crm_node -n)( \\(.*\\))?: (online|standby|maintenance)"'
)
"""A command that exits with 0 if the local node is a Pacemaker member. Standby counts, because an operator may have put
the node in standby beforehand."""
RELOAD = "corosync-cfgtool -R"
"""The command that reloads corosync.conf on all members. Running it on any one member is enough."""
