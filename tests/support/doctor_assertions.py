"""Helpers that let the doctor's tests check the values in a finding without depending on its wording."""

import re
from collections.abc import Mapping

from corotui.cluster.finding import Finding
from corotui.diagnosis.doctor.collect.context import DiagnosisContext, build_context
from corotui.diagnosis.doctor.collect.gather import gather
from corotui.monitor.membership import MAJORITY_LOST
from corotui.ssh.fanout import Shells
from tests.support.recorded_evidence import CLUSTER, RecordedNode, conf_of


def numbers_in(text: str) -> list[int]:
    """Return the integers in a text, except those that are part of a name, an address or a decimal number."""
    return [int(number) for number in re.findall(r"(?<![\w.])\d+(?!\w|\.\d)", text)]


def nodes_in(text: str) -> list[str]:
    """Return the node names in a text, in order."""
    return re.findall(r"\bnode\d\b", text)


def in_order(text: str, *values: str) -> bool:
    """True if the text contains all values in the given order."""
    return re.search(".*".join(map(re.escape, values)), text) is not None


async def context_of(nodes: Mapping[str, RecordedNode]) -> DiagnosisContext:
    """Return the diagnosis context of the recorded nodes, with node1's corosync.conf in the cluster directory."""
    conf = conf_of(nodes["node1"])
    return build_context(CLUSTER, await gather(Shells(nodes), cluster=CLUSTER, conf=conf), conf)


def costs_quorum(cause: Finding, lost: Finding) -> bool:
    """True if the second finding is the loss of quorum, as an effect of the first one."""
    return (lost.code, lost.cause) == (MAJORITY_LOST, cause.key)
