"""Clusters in which many Dummy resources have failed."""

from dataclasses import replace

from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks.findings import with_pacemaker
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import AgentAction, ResourceConfig
from corotui.stack.pacemaker.status import Failure, Pacemaker, PacemakerNode, PacemakerStatus
from corotui.stack.pacemaker.values import INFINITY
from tests.support.ring_logs import NOW, RING

DUMMY = "ocf:pacemaker:Dummy"


def failed(names, *, task="start", count=INFINITY, age=600, nodes=(), ring=RING) -> Ring:
    """Return a cluster whose resources have failed, and now run on `nodes`. A start has failed on all nodes."""
    members = [view.name for view in ring.nodes]
    failed_on = members if task == "start" and not nodes else members[:1]
    at = int(NOW - age)
    state = Pacemaker(
        PacemakerStatus.KNOWN,
        members[0],
        NOW,
        quorate=True,
        dc=members[0],
        nodes=tuple(PacemakerNode(name, number, online=True) for number, name in enumerate(members, 1)),
        resources=tuple(Resource(name, DUMMY, nodes) for name in names),
        failures=tuple(Failure(name, node, task, "", at=at) for name in names for node in failed_on),
    )
    cib = Cib(
        is_fencing_enabled=False,
        resources={name: ResourceConfig(agent=DUMMY, parameters={"state": f"/gone/{name}.state"}) for name in names},
        failures=tuple(AgentAction(name, node, task, at, exit_code=1) for name in names for node in failed_on),
        fail_counts={name: dict.fromkeys(failed_on, count) for name in names},
    )
    return with_pacemaker(replace(ring, findings=()), state, cib)
