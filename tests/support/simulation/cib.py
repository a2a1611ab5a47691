"""The simulated CIB. Operations are recorded as Pacemaker 2.1 does it (pcmk__create_history_xml)."""

import hashlib
from dataclasses import dataclass, field
from functools import lru_cache
from xml.etree import ElementTree as ET
from xml.sax.saxutils import quoteattr

from tests.support.simulation.tools import SCHEMA

PENDING = 193
_UUID = "00000000-0000-0000-0000-000000000000"


@dataclass(frozen=True)
class Action:
    """One action of a transition graph."""

    number: str
    kind: str
    task: str
    inputs: frozenset[str]
    node: str
    resource: str
    agent: tuple[tuple[str, str], ...]
    interval: int
    """In milliseconds."""
    timeout: float
    expected_code: int
    digest: str
    transition: int = 0

    @property
    def agent_type(self) -> str:
        return dict(self.agent)["type"]


@lru_cache(5000)
def read_graph(xml: str) -> tuple[Action, ...]:
    actions = []
    for synapse in ET.fromstring(xml):
        (element,) = synapse.find("action_set")
        values = element.find("attributes").attrib
        primitive = next((item.attrib for item in element.iter("primitive")), {})
        interval = int(values.get("CRM_meta_interval", 0))
        actions.append(
            Action(
                element.get("id"),
                element.tag,
                element.get("operation"),
                frozenset(item.get("id") for item in synapse.iterfind("inputs/trigger/*")),
                element.get("on_node", ""),
                primitive.get("id", "").partition(":")[0],
                tuple((name, primitive[name]) for name in ("class", "provider", "type") if name in primitive),
                interval,
                int(values.get("CRM_meta_timeout", 20_000)) / 1000,
                int(values.get("CRM_meta_op_target_rc", 0)),
                _digest(values, interval),
            )
        )
    return tuple(actions)


def _digest(values: dict[str, str], interval: int) -> str:
    """Without the right digest of its parameters, the scheduler restarts a resource (pcmk__filter_op_for_digest)."""
    kept = {name: value for name, value in values.items() if not name.lower().startswith("crm_")}
    if interval:
        kept["CRM_meta_timeout"] = values["CRM_meta_timeout"]
    return hashlib.md5(f" <parameters{_attributes(sorted(kept.items()))}/>\n".encode()).hexdigest()


def _attributes(pairs: list | tuple) -> str:
    return "".join(f" {name}={quoteattr(value)}" for name, value in pairs)


def _pairs(name: str, values: dict[str, str], ids: dict[str, str] | None = None) -> str:
    entries = ""
    for key, value in sorted(values.items()):
        pair_id = (ids or {}).get(key, f"{name}-{key.replace('#', '.')}")
        entries += f'<nvpair id="{pair_id}" name="{key}" value="{value}"/>'
    return f'<instance_attributes id="{name}">{entries}</instance_attributes>' if values else ""


@dataclass
class History:
    """The recorded operations of one resource on one node."""

    agent: str
    entries: dict[str, str] = field(default_factory=dict)


@dataclass
class NodeRecord:
    """What the CIB says about one node."""

    number: int
    is_seen: bool = False
    in_ccm: bool = False
    runs_controller: bool = False
    has_joined: bool = False
    expected: str = "down"
    permanent: dict[str, str] = field(default_factory=dict)
    transient: dict[str, str] = field(default_factory=dict)
    pair_ids: dict[str, str] = field(default_factory=dict)
    """The IDs that cibadmin has given to permanent attributes."""
    histories: dict[str, History] = field(default_factory=dict)
    calls: dict[str, int] = field(default_factory=dict)

    def record(
        self, action: Action, code: int, now: float, *, seconds: float = 0.0, keeps_pending_monitor: bool = False
    ) -> None:
        """Record the start or the result of an operation. Like Pacemaker's, a result has the time of the start."""
        resource = action.resource
        key = f"{resource}_{action.task}_{action.interval}"
        names = [key if action.interval else f"{resource}_last_0"]
        call = status = -1
        if code != PENDING:
            status = 0
            call = self.calls[resource] = self.calls.get(resource, 0) + 1
        if code not in (PENDING, action.expected_code):
            if action.interval and keeps_pending_monitor:
                names.clear()
            names.append(f"{resource}_last_failure_0")
        transition = f"{action.number}:{action.transition}:{action.expected_code}:{_UUID}"
        history = self.histories.setdefault(resource, History(_attributes(action.agent)))
        for name in names:
            history.entries[name] = (
                f'<lrm_rsc_op id="{name}" operation_key="{key}" operation="{action.task}" crm_feature_set="3.16.1" '
                f'transition-key="{transition}" transition-magic="{status}:{code};{transition}" '
                f'on_node="{action.node}" call-id="{call}" rc-code="{code}" op-status="{status}" '
                f'interval="{action.interval}" last-rc-change="{int(now - seconds)}" exec-time="{seconds * 1000:.0f}" '
                f'op-digest="{action.digest}"/>'
            )

    def state_xml(self, name: str) -> str:
        if not self.is_seen:
            return ""
        resources = ""
        for resource, history in sorted(self.histories.items()):
            entries = "".join(sorted(history.entries.values()))
            resources += f'<lrm_resource id="{resource}"{history.agent}>{entries}</lrm_resource>'
        number = self.number
        return (
            f'<node_state id="{number}" uname="{name}" in_ccm="{str(self.in_ccm).lower()}" '
            f'crmd="{"online" if self.runs_controller else "offline"}" '
            f'join="{"member" if self.has_joined else "down"}" expected="{self.expected}">'
            f'<transient_attributes id="{number}">{_pairs(f"status-{number}", self.transient)}</transient_attributes>'
            f'<lrm id="{number}"><lrm_resources>{resources}</lrm_resources></lrm></node_state>'
        )


class SimulatedCib:
    def __init__(self, configuration: ET.Element) -> None:
        self.nodes = {node.get("uname"): NodeRecord(int(node.get("id"))) for node in configuration.iter("node")}
        self.dc = ""
        self.has_quorum = False
        self.status_order: list[str] = []
        """The nodes that the status section lists first. That order numbers the clone instances, and so breaks ties."""
        self._epoch = 0
        self._versioned = ""
        self.configure(configuration)

    def configure(self, configuration: ET.Element) -> None:
        """Replace all sections but the nodes."""
        configuration.find("nodes").clear()
        self.sections = ET.tostring(configuration, encoding="unicode")

    def configure_nodes(self, configuration: ET.Element) -> None:
        """Take over the permanent attributes that a tool has written."""
        for element in configuration.iterfind("nodes/node"):
            node = self.nodes.setdefault(element.get("uname"), NodeRecord(int(element.get("id"))))
            pairs = element.findall("instance_attributes/nvpair")
            node.permanent = {pair.get("name"): pair.get("value") for pair in pairs}
            node.pair_ids = {pair.get("name"): pair.get("id") for pair in pairs}

    def configuration(self) -> ET.Element:
        return ET.fromstring(self.sections)

    def option(self, name: str) -> str | None:
        pair = self.configuration().find(f"crm_config//nvpair[@name='{name}']")
        return None if pair is None else pair.get("value")

    def constraints(self, prefix: str = "") -> list[str]:
        names = [item.get("id") for item in self.configuration().iter("rsc_location")]
        return [name for name in names if name.startswith(prefix)]

    def remove_constraints(self, prefix: str) -> None:
        configuration = self.configuration()
        section = configuration.find("constraints")
        section[:] = [item for item in section if not item.get("id").startswith(prefix)]
        self.configure(configuration)

    def devices(self) -> list[str]:
        return [item.get("id") for item in self.configuration().iterfind(".//primitive[@class='stonith']")]

    def xml(self, *, with_status: bool = True) -> str:
        nodes = ""
        for name, node in self.nodes.items():
            node.pair_ids = {key: value for key, value in node.pair_ids.items() if key in node.permanent}
            pairs = _pairs(f"nodes-{node.number}", node.permanent, node.pair_ids)
            nodes += f'<node id="{node.number}" uname="{name}">{pairs}</node>'
        configuration = self.sections.replace("<nodes />", f"<nodes>{nodes}</nodes>")
        if configuration != self._versioned:
            self._versioned = configuration
            self._epoch += 1
        header = status = ""
        if with_status and self.dc:
            header = f' have-quorum="{int(self.has_quorum)}" dc-uuid="{self.nodes[self.dc].number}"'
            names = dict.fromkeys((*self.status_order, *self.nodes))
            status = "".join(self.nodes[name].state_xml(name) for name in names if name in self.nodes)
        return (
            f'<cib crm_feature_set="3.16.1" validate-with="{SCHEMA}" admin_epoch="0" epoch="{self._epoch}" '
            f'num_updates="0"{header}>{configuration}<status>{status}</status></cib>'
        )
