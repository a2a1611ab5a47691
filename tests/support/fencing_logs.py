"""Short logs of fencings, in the form that `tests.support.incident_logs.log_set` reads."""

_LOSS = """
    104 ac corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    108 ac corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2
    108 ac corosync [TOTEM ] Failed to receive the leave message. failed: 2
"""
FAILED_RESOURCE = f"""
    50 b corosync [QUORUM] Members[3]: 1 2 3
    99 b controld Result of stop operation for db on b: error
    100 a schedulerd Cluster node b will be fenced: db failed there
    101 a fenced Operation 'reboot' targeting b by a for pacemaker-controld.7@a: OK (complete)
    {_LOSS}
    110 c controld Result of promote operation for db on c: ok
    130 b kernel Linux version 6.1.0
"""
"""b is fenced because a resource failed to stop. Then b is lost, and boots."""
LOST_FIRST = f"""
    {_LOSS}
    109 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
    111 a fenced Operation 'reboot' targeting b by a for pacemaker-controld.7@a: OK (complete)
"""
"""b is lost, and then fenced."""
CRASHED = f"100 b systemd corosync.service: Main process exited, code=killed, status=9/KILL\n{LOST_FIRST}"
"""corosync is killed on b, which is then fenced."""
NOT_FENCED = LOST_FIRST.replace("OK (complete)", "Timer expired")
"""b is lost, and its fencing fails."""
PLANNED_STOP = """
    100 b sudo alice : TTY=pts/0 ; PWD=/ ; USER=root ; COMMAND=/usr/bin/systemctl stop corosync
    101 b corosync [SERV  ] Unloading all Corosync service engines.
    101.1 ac corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2
"""
"""alice stops corosync on b."""
ISOLATED = f"""
    104 b corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    108 b corosync [TOTEM ] A new membership (2.e) was formed. Members left: 1 3
    108 b corosync [QUORUM] This node is within the non-primary component and will NOT provide any services.
    {LOST_FIRST}
"""
"""b is cut off from its peers, and then fenced."""
REQUESTED = f"""
    100.2 a fenced Client stonith_admin.9 wants to fence (reboot) b using any device
    101 a fenced Operation 'reboot' targeting b by a for stonith_admin.9@a: OK (complete)
    {_LOSS}
"""
"""stonith_admin requests the fencing of b."""
RETURNED = """
    130 b kernel Linux version 6.1.0
    134 b corosync [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
    135 ac corosync [TOTEM ] A new membership (1.f) was formed. Members joined: 2
"""
"""b boots and rejoins."""


def announced(case: str, target: str = "b", at: float = 100, nodes: str = "a") -> str:
    """Return the line that a failover test logs before its fault."""
    return f"{at} {nodes} corotui corotui failover test: {case} on {target}, user alice"
