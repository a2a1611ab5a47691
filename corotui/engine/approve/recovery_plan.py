"""The plan of a recovery, for a change of any kind. Pure."""

from dataclasses import field
from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.phrasing import format_list
from corotui.engine.approve.approval import ChangePlan, Fingerprint, gate_json
from corotui.engine.approve.harms import Harm
from corotui.engine.approve.overrides import NO_OVERRIDES, Overrides
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.expectation import Expectation
from corotui.engine.predict.impact import NO_IMPACT, Impact
from corotui.engine.record.takeover import Takeover
from corotui.stack.facts.pmxcfs import COPY_DAYS


class RecoveryAction(StrEnum):
    """What `recover` does with the interrupted change."""

    NONE = "none"
    """No change was interrupted."""
    CLEAN_UP = "clean-up"
    """The change was interrupted before any file was replaced, so only staged files have to be removed."""
    FINISH = "finish"
    ROLL_BACK = "roll-back"


_SUMMARY = {
    RecoveryAction.CLEAN_UP: "It had not changed any node yet. Close it, and remove any staged files.",
    RecoveryAction.FINISH: "Run the remaining steps.",
    RecoveryAction.ROLL_BACK: "Roll back what it has changed on all nodes.",
}
_SET_MAINTENANCE = "Set Pacemaker's maintenance mode again, so that the resources keep running during the restarts."
_END_MAINTENANCE = "End Pacemaker's maintenance mode, unless that would cause an action that this plan does not list."


@dataclass(frozen=True, slots=True)
class RecoveryPlan:
    """The plan that `corotui recover` follows to finish or roll back an interrupted change."""

    action: RecoveryAction = RecoveryAction.NONE
    run_id: int = 0
    """The journal's ID of the interrupted change."""
    title: str = ""
    """The title of the interrupted change."""
    undo: bool = False
    """True if the operator requested a rollback."""
    impact: Impact = NO_IMPACT
    inherited: Overrides = NO_OVERRIDES
    """The overrides that need not be given again, because all their harms were accepted and are unused."""
    observed: Fingerprint = frozendict()
    """The state of the cluster directory and of the nodes when the plan was made."""
    failed_checks: tuple[Refusal, ...] = ()
    expectation: Expectation | None = None
    """The predicted state of Pacemaker's resources after the recovery, or None if it is unknown."""
    ends_maintenance: bool = False
    """True if the change has left Pacemaker in maintenance mode."""
    sets_maintenance: bool = False
    """True if the change's maintenance mode has ended, and is set again for the remaining restarts."""
    failed_resources: tuple[str, ...] = ()
    """The resources that have lost an instance in the change's maintenance mode, which halts the remaining restarts."""
    stranded: frozenset[str] = frozenset()
    """The nodes that the rollback restarts, whether or not the change has restarted them."""
    assumed: Assumptions = field(default=NO_ASSUMPTIONS, compare=False, repr=False)
    """The state that the cluster is compared with during the recovery."""
    rest: ChangePlan | None = None
    """The plan of the change's own kind that the recovery runs, if that kind has one."""
    takeover: Takeover | None = None
    """The change as the nodes have it, if another directory has last worked on it."""
    sentences: tuple[str, ...] = ()
    """What the recovery will do. Empty for a rollout, whose summary follows from the other fields."""
    unused: tuple[Harm, ...] = ()
    """The harms that the recovery inherits."""
    backups: tuple[str, ...] = ()
    """The nodes on which the database of Proxmox VE's /etc/pve is copied first."""
    merge_warnings: tuple[str, ...] = ()
    """What the nodes lose when their /etc/pve merges."""

    @property
    def warnings(self) -> tuple[str, ...]:
        """The sentences of the summary that the prompt must keep in view."""
        return (*(self.takeover.warnings if self.takeover else ()), *self.merge_warnings)

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        # The fingerprint of the continued plan takes precedence, because it may ignore a part of the impact.
        journal = (self.run_id, self.action)
        return {"the impact": self.impact, **self.observed, "the journal": journal, "the backups": self.backups}

    @property
    def summary(self) -> tuple[str, ...]:
        """Sentences that describe the recovery plan to the operator."""
        if self.action is RecoveryAction.NONE:
            return ()
        if self.sentences or self.rest is not None:
            return (f"{self.title} was interrupted.", *self.sentences)
        sentence = f"{self.title} was interrupted. {_SUMMARY[self.action]}"
        if self.backups:
            nodes = format_list(self.backups, most=4)
            sentence += f" First save the database of /etc/pve for {COPY_DAYS} days on {nodes}."
        if self.failed_resources:
            halt = (
                f"An instance of {format_list(self.failed_resources)} has stopped or was demoted since then. corotui "
                "will therefore take no further node down, and will end maintenance mode so that Pacemaker can recover "
                "it. Repeat this command afterwards if steps remain."
            )
            return (f"{self.title} was interrupted.", halt)
        if self.sets_maintenance:
            return (sentence, _SET_MAINTENANCE, _END_MAINTENANCE)
        return (sentence, _END_MAINTENANCE) if self.ends_maintenance else (sentence,)

    def to_json(self) -> dict[str, object]:
        return {"action": self.action.value, "words": list(self.summary), **gate_json(self)}
