"""Examines the qnetd host for the doctor, if that is possible without a prompt."""

import asyncio

from corotui.cluster.model import Cluster, Node, host_fault
from corotui.directory.directory import Directory
from corotui.engine.record.qnetd_login import recorded_login
from corotui.errors import CorotuiError
from corotui.monitor.quorum_device.qnetd import QnetdReport, query_qnetd
from corotui.ssh.connections import Connections
from corotui.ssh.openssh import known_keys, resolve_target
from corotui.ssh.prompts import NonInteractive

_TIMEOUT = 12.0  # seconds for the login and the queries together


async def examine_qnetd(directory: Directory, cluster: Cluster, host: str, cluster_name: str) -> QnetdReport:
    """Return the state of the qnetd host, or a report with the reason why it was not examined.

    The login is the one that `corotui qdevice add` used, or else the [ssh] defaults. A node supplies `host`, so no
    connection is made unless the host's key is already known.
    """
    if host_fault(host):
        return QnetdReport(host, "this is not a valid host name")
    node = Node(host, host, recorded_login(directory, host) or cluster.ssh)
    connections = Connections(
        Cluster(cluster.name, (node,)), known_hosts=directory.known_hosts, prompter=NonInteractive()
    )
    try:
        async with connections, asyncio.timeout(_TIMEOUT):
            keys = await known_keys(await resolve_target(host, node.ssh, None), directory.known_hosts)
            if not keys.lines:
                return QnetdReport(host, "its SSH host key is unknown; log in to it once with ssh")
            return await query_qnetd(await connections.shell(host), cluster_name)
    except CorotuiError as error:
        return QnetdReport(host, error.what)
    except TimeoutError:
        return QnetdReport(host, f"it did not respond within {_TIMEOUT:g} s")
