"""Which resource agents the doctor runs on the nodes. A monitor action can change a node."""

import shlex

from tests.support.fake_shell import Reply, Request
from tests.support.pacemaker_replay import load, replay
from tests.support.recorded_evidence import findings, recorded_nodes

UNMANAGED = ('managed="true"', 'managed="false"')


async def monitored_resources(*, runs_agents: bool) -> set[str]:
    """Return the resources whose agents the doctor runs in a cluster in which no resource is managed."""
    recording = load("many-faults", UNMANAGED)
    nodes = recorded_nodes()
    resources = set()
    for node in nodes.values():
        replay(node, recording)

        def record(request: Request, answer=node.pacemaker_details) -> Reply:
            words = shlex.split(request.command)[3:]
            for start in range(0, len(words) - 2, 6):
                query, resource, unit = words[start : start + 3]
                if query == "runs_too" or (query == "is_running" and not unit):
                    resources.add(resource)
            return answer(request)

        node.pacemaker_details = record
    await findings(nodes, runs_agents=runs_agents)
    return resources


async def test_doctor_without_the_option_runs_no_agent() -> None:
    assert await monitored_resources(runs_agents=False) == set()


async def test_doctor_with_the_option_runs_agents_of_primitives_but_not_of_a_clone() -> None:
    resources = await monitored_resources(runs_agents=True)
    assert "vip" in resources
    assert "pg" not in resources
