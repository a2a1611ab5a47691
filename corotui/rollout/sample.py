"""The state that was read from Pacemaker."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from corotui.pacemaker.cib_xml import CibCopy
from corotui.pacemaker.status import Pacemaker
from corotui.rollout.assumptions import Instance


@dataclass(frozen=True, slots=True)
class Sample:
    """One node's view of Pacemaker, while Pacemaker has a DC."""

    state: Pacemaker
    cib: CibCopy
    pacemaker_names: Mapping[str, str] = field(default_factory=dict)
    """Pacemaker's name for each node in cluster.toml. Only the sample that a plan is based on has them."""

    def has_result(self, instance: Instance) -> bool:
        """True if Pacemaker has probed the resource on the node since it last started there."""
        resource, node = instance
        return resource in self.cib.history.probed.get(node, ())
