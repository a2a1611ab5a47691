"""The plan that removes a fake machine."""

from corotui.changes.config.members import MemberRecord, MemberRequest, MemberState
from corotui.changes.config.model import Plan
from corotui.changes.config.plan.planner import plan_rollout
from corotui.ssh.fanout import Shells
from tests.support.rollout.fixtures import Machines
from tests.support.rollout.plan_builder import CLUSTER, NAMES, facts, ring_conf


async def leaving_plan(machines: Machines, target: bytes = ring_conf(2)) -> Plan:
    """Return the plan that removes node3 from the running cluster."""
    known = {name: facts(name) for name in NAMES[:2]}
    members = MemberRequest(former=(MemberRecord(CLUSTER.node("node3"), 3, MemberState.MEMBER, 1.0),))
    return await plan_rollout(Shells(machines), CLUSTER.with_replaced("node3"), target, known, members=members)
