"""The outage and the next step, as both interfaces show them."""

from __future__ import annotations

from collections.abc import Sequence

from corotui.classes import dataclass
from corotui.cluster.finding import Finding, PacemakerChange, Remedy
from corotui.cluster.phrasing import format_list


@dataclass(frozen=True, slots=True)
class Guidance:
    """What the doctor says first and last."""

    outage: str = ""
    """The sentences about what clients lack, and about what Pacemaker is waiting for."""
    finding: Finding | None = None
    """The finding whose first remedy is the next step. Its other remedies are alternatives."""
    awaited: str = ""
    """What will probably happen without help, if the next step is to wait for that."""

    @property
    def remedy(self) -> Remedy | None:
        return None if self.finding is None else self.finding.remedies[0]

    @property
    def title(self) -> str:
        """The next step as an imperative phrase. A fix for several nodes runs on all of them."""
        if self.finding is None:
            return f"wait for {self.awaited}" if self.awaited else ""
        first = self.finding.remedies[0]
        others = [remedy.node for remedy in self.finding.chosen_remedies[1:] if remedy.node and first.is_automatic]
        return f"{first.title}, and likewise on {format_list(others, most=4)}" if others else first.title

    @property
    def is_automatic(self) -> bool:
        """True if corotui can take the next step."""
        return self.remedy is not None and self.remedy.is_automatic

    @property
    def alternative(self) -> Remedy | None:
        """The declaration of dead nodes, if the next step is to bring those nodes or their fencing back."""
        remedies = self.finding.remedies if self.finding else ()
        return next((item for item in remedies[1:] if item.pacemaker_change is PacemakerChange.CONFIRM_DEAD), None)

    def in_order(self, findings: Sequence[Finding]) -> list[Finding]:
        """Return the findings with that of the next step first."""
        return sorted(findings, key=lambda finding: finding != self.finding)

    def to_json(self) -> dict[str, object] | None:
        if self.finding is None:
            return {"wait_for": self.awaited} if self.awaited else None
        finding = self.finding
        return {
            "code": finding.code,
            "node": finding.node,
            "automatic": self.is_automatic,
            "has_alternative": self.alternative is not None,
            "remedies": [remedy.to_json() for remedy in finding.remedies],
        }


NO_GUIDANCE = Guidance()
