"""The resource agents. Promotion scores follow PAF 2.3 (pgsqlms) and Pacemaker's Stateful."""

from dataclasses import dataclass

from tests.support.simulation.cib import Action, SimulatedCib
from tests.support.simulation.data import CRASHED, RUNNING, STOPPED, SimulatedData
from tests.support.simulation.node import PROMOTED, STARTED, SimulatedNode

MONITOR_CODES = {STARTED: 0, None: 7, PROMOTED: 8}
_ERROR = 1


@dataclass
class AgentFault:
    """Makes an operation of the services fail or take long."""

    task: str
    node: str
    """Empty for the first node that runs the operation."""
    is_lasting: bool = False
    is_slow: bool = False
    resource: str = ""
    """Empty until the fault has struck."""

    def strikes(self, action: Action) -> bool:
        is_probe = action.task == "monitor" and not action.interval
        if action.task != self.task or is_probe or self.node not in ("", action.node):
            return False
        if ("class", "stonith") in action.agent and action.task == "stop":  # that stop runs no agent
            return False
        if self.resource and (not self.is_lasting or self.resource != action.resource):
            return False
        self.node = action.node
        self.resource = action.resource
        return True


def run_agent(action: Action, nodes: dict[str, SimulatedNode], cib: SimulatedCib, *, fails: bool) -> int:
    """Finish an operation, and return its exit code."""
    node = nodes[action.node]
    resource = action.resource
    data = node.data if action.agent_type == "pgsqlms" else None
    code = 0
    if fails:
        code = _ERROR
    elif data is not None and data.state == CRASHED:  # PAF can neither start nor stop it (pgsql_stop, 2.3)
        return _ERROR
    elif data is not None and action.task == "promote" and _loses_election(node, nodes, cib):
        code = _ERROR
    elif action.task == "monitor":
        code = MONITOR_CODES[node.roles.get(resource)]
    elif action.agent_type == "Stateful" and action.task in ("start", "stop") and node.roles.get(resource) == PROMOTED:
        code = MONITOR_CODES[PROMOTED]
    elif action.task == "stop":
        node.roles.pop(resource, None)
    elif action.task == "start":
        node.roles.setdefault(resource, STARTED)
    elif resource not in node.roles:
        code = MONITOR_CODES[None]
    else:
        node.roles[resource] = PROMOTED if action.task == "promote" else STARTED
    if action.task != "monitor" and not fails:
        node.leaving.discard(resource)
        if data is not None and code == 0:
            _change_data(data, action.task)
    if action.agent_type == "pgsqlms":
        _set_paf_scores(action, code, nodes, cib)
    elif action.agent_type == "Stateful" and not fails and not action.interval:
        _set_stateful_score(action, node, cib)
    return code


def _loses_election(node: SimulatedNode, nodes: dict[str, SimulatedNode], cib: SimulatedCib) -> bool:
    """PAF refuses a promotion if a running standby has a later timeline or position, and gives that one its score."""
    standbys = [other for other in nodes.values() if other.site == node.site and other.roles.get("db") == STARTED]
    best = max((node, *standbys), key=lambda other: (other.data.timeline, other.data.position))
    if best is not node:
        cib.nodes[best.name].permanent["master-db"] = "1000"
    return best is not node


def _change_data(data: SimulatedData, task: str) -> None:
    if task == "stop":
        data.state = STOPPED if data.state == RUNNING else data.state
    elif task == "promote":
        data.promote()
    else:  # PAF starts every instance as a standby
        data.state = RUNNING
        data.is_primary = False


def _set_paf_scores(action: Action, code: int, nodes: dict[str, SimulatedNode], cib: SimulatedCib) -> None:
    name = f"master-{action.resource}"
    if action.task == "promote" and code == _ERROR:  # as if the instance had lost the election
        cib.nodes[action.node].permanent[name] = "1"
    if not action.interval or code != MONITOR_CODES[PROMOTED]:
        return
    score = 1000
    for other, record in cib.nodes.items():
        if other == action.node:
            record.permanent[name] = "1001"
        elif action.resource in nodes[other].roles:
            record.permanent[name] = str(score)
            score -= 10
        elif record.in_ccm:
            record.permanent[name] = "-1000"


def _set_stateful_score(action: Action, node: SimulatedNode, cib: SimulatedCib) -> None:
    attributes = cib.nodes[node.name].transient
    name = f"master-{action.resource}"
    if action.task == "stop":
        attributes.pop(name, None)
    elif role := node.roles.get(action.resource):
        attributes[name] = "10" if role == PROMOTED else "5"
