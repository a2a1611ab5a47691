"""Builds small CIBs, and evaluates them with the real tools of one Pacemaker version."""

import subprocess
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from xml.etree import ElementTree as ET

from corotui.cluster.events import ignore_event
from corotui.cluster.finding import Finding, Severity
from corotui.diagnosis.doctor.collect.scheduler import analyze
from corotui.diagnosis.doctor.saved.cib import SavedCib, cib_findings
from corotui.diagnosis.review.from_file import review_file
from corotui.diagnosis.review.model import Review
from corotui.monitor.pacemaker_checks.obstacles import ObstacleKind
from corotui.monitor.pacemaker_checks.outages import find_outages
from corotui.monitor.pacemaker_checks.view import PacemakerView
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.files import CibFile
from corotui.stack.pacemaker.offline import OfflineCluster, load_cluster, local_shell
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.simulation import Simulation, simulate
from tests.support.pacemaker_tools import for_release, tools_folder

NODES = ("node1", "node2", "node3")
DUMMY = "ocf:pacemaker:Dummy"
STATEFUL = "ocf:pacemaker:Stateful"
REMOTE = "ocf:pacemaker:remote"
_ONLINE = 'in_ccm="true" crmd="online" join="member" expected="member"'
_OFFLINE = 'in_ccm="false" crmd="offline" join="down" expected="down"'
_IDS = count(1)

Values = Mapping[str, object]


def pairs(tag: str, values: Values | None, inner: str = "") -> str:
    """Return a set of name-value pairs. `inner` is XML that precedes the pairs, such as a rule."""
    if not values:
        return ""
    entries = "".join(f'<nvpair id="p{next(_IDS)}" name="{name}" value="{value}"/>' for name, value in values.items())
    return f'<{tag} id="s{next(_IDS)}">{inner}{entries}</{tag}>'


def _hyphenated(values: Values) -> Values:
    return {name.replace("_", "-"): value for name, value in values.items()}


def _attributes(values: Values) -> str:
    return " ".join(f'{name}="{value}"' for name, value in _hyphenated(values).items())


def primitive(name: str, agent: str = DUMMY, parameters: Values | None = None, inner: str = "", **meta: object) -> str:
    standard, *provider, kind = agent.split(":")
    names = f'class="{standard}" type="{kind}"' + "".join(f' provider="{word}"' for word in provider)
    sets = pairs("instance_attributes", parameters) + pairs("meta_attributes", _hyphenated(meta))
    return f'<primitive id="{name}" {names}>{sets}{inner}</primitive>'


def device(name: str, agent: str = "fence_ipmilan", parameters: Values | None = None, **meta: object) -> str:
    return primitive(name, f"stonith:{agent}", parameters, **meta)


def clone(name: str, child: str, **meta: object) -> str:
    return f'<clone id="{name}">{pairs("meta_attributes", _hyphenated(meta))}{child}</clone>'


def promotable(agent: str = STATEFUL, parameters: Values | None = None, **meta: object) -> str:
    """Return db-clone, a promotable clone of db."""
    return clone("db-clone", primitive("db", agent, parameters), promotable="true", **meta)


def bundle(name: str, child: str, **options: object) -> str:
    container = f'<podman image="localhost/{name}" {_attributes(options)}/>'
    return f'<bundle id="{name}">{container}<network control-port="3121"/>{child}</bundle>'


def element(tag: str, **attributes: object) -> str:
    """Return an empty element with a new ID, such as a constraint."""
    return f'<{tag} id="e{next(_IDS)}" {_attributes(attributes)}/>'


def prefer(resource: str, node: str, score: object = 100) -> str:
    return element("rsc_location", rsc=resource, node=node, score=score)


def ban(resource: str, *nodes: str) -> str:
    return "".join(prefer(resource, node, "-INFINITY") for node in nodes)


def scores(*values: object, name: str = "master-db") -> dict[str, Values]:
    """Return a promotion score for each node, as the `attributes` of `cib`."""
    return {node: {name: value} for node, value in zip(NODES, values, strict=False)}


POWER = device("power")
GUEST = primitive("vm", "ocf:heartbeat:VirtualDomain", remote_node="guest", target_role="Started") + primitive("db")
"""A virtual machine that is a guest node, and a resource for it."""
IN_GUEST = prefer("vm", "node2") + ban("db", *NODES)
PAF_CONSTRAINTS = (
    element("rsc_colocation", rsc="vip", with_rsc="db-clone", with_rsc_role="Promoted", score="INFINITY")
    + element("rsc_order", first="db-clone", first_action="promote", then="vip", then_action="start", symmetrical=0)
    + element("rsc_order", first="db-clone", first_action="demote", then="vip", then_action="stop", symmetrical=0)
)
"""The constraints that the manual of PAF recommends between a database and its address."""
PAF = promotable("ocf:heartbeat:pgsqlms", notify="true") + primitive("vip", "ocf:heartbeat:IPaddr2")


def cib(
    resources: str,
    constraints: str = "",
    *,
    nodes: int = 3,
    devices: str = POWER,
    options: Values | None = None,
    option_sets: str = "",
    attributes: Mapping[str, Values] | None = None,
    standby: str = "",
    offline: str = "",
    sections: str = "",
) -> str:
    """Return a CIB whose nodes are online and have run nothing yet. `attributes` are transient, by node."""
    members = []
    states = []
    for number, node in enumerate(NODES[:nodes], 1):
        permanent = pairs("instance_attributes", {"standby": "on"} if node == standby else None)
        members.append(f'<node id="{number}" uname="{node}">{permanent}</node>')
        values = pairs("instance_attributes", (attributes or {}).get(node))
        transient = f'<transient_attributes id="{number}">{values}</transient_attributes>'
        membership = _OFFLINE if node == offline else _ONLINE
        states.append(f'<node_state id="{number}" uname="{node}" {membership}>{transient}</node_state>')
    properties = option_sets + pairs("cluster_property_set", options)
    return (
        '<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" '
        f'have-quorum="1" dc-uuid="1"><configuration><crm_config>{properties}</crm_config>'
        f"<nodes>{''.join(members)}</nodes><resources>{devices}{resources}</resources>"
        f"<constraints>{constraints}</constraints>{sections}</configuration><status>{''.join(states)}</status></cib>"
    )


def edited(text: str, path: str, **attributes: object) -> str:
    """Return the CIB with new attributes on the elements that an XPath selects."""
    root = ET.fromstring(text)
    found = root.findall(path)
    assert found, path
    for item in found:
        item.attrib.update({name: str(value) for name, value in _hyphenated(attributes).items()})
    return ET.tostring(root, encoding="unicode")


def without(text: str, path: str) -> str:
    """Return the CIB without the elements that an XPath selects."""
    root = ET.fromstring(text)
    found = root.findall(path)
    assert found, path
    for parent in list(root.iter()):
        parent[:] = [child for child in parent if child not in found]
    return ET.tostring(root, encoding="unicode")


def monitored(text: str) -> str:
    """Return the CIB with monitor actions for the resources that have no actions, as pcs would add them."""
    root = ET.fromstring(text)
    for item in root.findall(".//primitive"):
        if item.find("operations") is None and item.get("class") != "stonith":
            usual = element("op", name="monitor", interval=30)
            promoted = element("op", name="monitor", interval=29, role="Promoted")
            item.append(ET.fromstring(f"<operations>{usual}{promoted}</operations>"))
    return ET.tostring(root, encoding="unicode")


def with_result(text: str, resource: str, node: str, task: str, code: int, call: int = 1000, **more: str) -> str:
    """Return the CIB with the result of a later action. `code` is the exit code of the agent."""
    root = ET.fromstring(text)
    history = root.find(f"status/node_state[@uname='{node}']//lrm_resource[@id='{resource}']")
    assert history is not None
    interval = "10000" if task == "monitor" else "0"
    name = f"{resource}_last_failure_0" if code else f"{resource}_last_0"
    entry = dict(history[0].attrib)
    key = "1:1:0:00000000-0000-0000-0000-000000000000"
    entry |= {"id": name, "operation": task, "operation_key": f"{resource}_{task}_{interval}", "interval": interval}
    entry |= {"call-id": str(call), "rc-code": str(code), "op-status": "0"}
    entry |= {"transition-key": key, "transition-magic": f"0:{code};{key}"}
    history[:] = [child for child in history if child.get("id") != name]
    ET.SubElement(history, "lrm_rsc_op", entry | more)
    return ET.tostring(root, encoding="unicode")


@dataclass(frozen=True)
class Tools:
    """Runs corotui's evaluation of a CIB. PATH must select the tools of `version`."""

    version: str
    folder: Path

    def started(self, text: str, transitions: int = 1) -> str:
        """Return the CIB after Pacemaker has started its resources. Remote nodes need a second transition."""
        path = self.folder / "started.xml"
        path.write_text(for_release(self.version, text))
        for _ in range(transitions):
            words = [tools_folder(self.version) / "crm_simulate", "-Q", "-S", "-x", path, "-O", path]
            subprocess.run(words, env={"CIB_shadow_dir": str(self.folder)}, stdout=subprocess.DEVNULL, check=True)
        return path.read_text()

    async def load(self, text: str) -> OfflineCluster:
        return await load_cluster(local_shell(), CibFile("cib.xml", CibCopy(for_release(self.version, text).encode())))

    async def simulate(self, text: str | CibCopy, **scenario: object) -> Simulation:
        copy = CibCopy(for_release(self.version, text).encode()) if isinstance(text, str) else text
        return await simulate(local_shell(), copy, Scenario(**scenario))

    async def review(self, text: str) -> Review:
        return await review_file(local_shell(), await self.load(text), ignore_event)

    async def diagnose(self, text: str) -> tuple[Finding, ...]:
        return await diagnose_cib(await self.load(monitored(text)))


@dataclass(frozen=True)
class Diagnosis:
    services: dict[str, ServiceState]
    findings: list[tuple[Severity, str, str]]
    """The severity, code and place of each finding."""
    causes: dict[str, tuple[str, set[ObstacleKind]]]
    """For each resource that is down, the resource that has the actual problem, and its obstacles."""
    explanations: list[str]


async def diagnose_cib(cluster: OfflineCluster) -> tuple[Finding, ...]:
    """Return the findings for the recorded state, before any action that the scheduler plans."""
    return cib_findings(SavedCib(cluster, await analyze(local_shell(), cluster.state, cluster.cib)))


async def examine(tools: Tools, text: str) -> Diagnosis:
    """Return what the doctor finds in a CIB. Fails if a finding is uncertain."""
    cluster = await tools.load(monitored(text))
    findings = await diagnose_cib(cluster)
    assert all(finding.certain for finding in findings)
    scheduler = await analyze(local_shell(), cluster.state, cluster.cib)
    causes = {}
    for outage in find_outages(PacemakerView(cluster.state, cluster.cib.config, scheduler, {}, cluster.state.taken_at)):
        kinds = {obstacle.kind for obstacle in outage.explanation.obstacles}
        causes |= {resource.name: (outage.explanation.root.name, kinds) for resource in outage.resources}
    return Diagnosis(
        {service.name: service.state for service in cluster.state.services},
        [(finding.severity, finding.code, finding.place) for finding in findings],
        causes,
        [finding.why for finding in findings],
    )
