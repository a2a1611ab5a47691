"""The logs of a node that a firewall has cut off, and their incidents with a diagnosis from that time."""

from dataclasses import replace

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Severity
from corotui.diagnosis.doctor.assess.stored.for_incidents import with_kept_causes
from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import Incident
from corotui.workflow.diagnosis.announcements import diagnosed_event
from tests.support.incident_logs import START, log_set

RULE = '"udp dport 5405 drop" has dropped 183 packets'
FIREWALL = Finding(
    Severity.ERROR, "host-firewall", "The firewall on b drops it.", "b", evidence=(Evidence(RULE),), basis=SEEN
)
CUT_OFF = """
    102 ac corosync [KNET  ] link: host: 2 link: 0 is down
    102 b corosync [KNET  ] link: host: 1 link: 0 is down
    102 b corosync [KNET  ] link: host: 3 link: 0 is down
    104 abc corosync [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms)
    108 ac corosync [TOTEM ] A new membership (1.e) was formed. Members left: 2
    108 b corosync [TOTEM ] A new membership (2.e) was formed. Members left: 1 3
    108 b corosync [QUORUM] This node is within the non-primary component and will NOT provide any services.
"""
REJOINED = """
    140 ac corosync [TOTEM ] A new membership (1.12) was formed. Members joined: 2
    140 b corosync [TOTEM ] A new membership (1.12) was formed. Members joined: 1 3
    140 b corosync [QUORUM] This node is within the primary component and will provide service.
"""


def diagnosed_incidents(log: str, finding: Finding | None = None, at: float = 106) -> tuple[Incident, ...]:
    events = [] if finding is None else [replace(diagnosed_event(finding, ""), at=START + at)]
    return with_kept_causes(analyse(log_set(log)), events).incidents
