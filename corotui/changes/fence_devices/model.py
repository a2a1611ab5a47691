"""The plan of a change to fencing."""

from collections.abc import Mapping
from dataclasses import field

from corotui.changes.fence_devices.requests import AddDevicesRequest, FencingRequest, InstallAgentRequest
from corotui.classes import dataclass
from corotui.cluster.dataclass_json import encode
from corotui.engine.approve.approval import Fingerprint, gate_json, refusals_of
from corotui.engine.approve.plan_text import PlanText, command_lines, describe_plan
from corotui.engine.approve.refusal import Refusal
from corotui.engine.predict.assumptions import NO_ASSUMPTIONS, Assumptions
from corotui.engine.predict.expectation import Expectation
from corotui.engine.predict.impact import NO_IMPACT, Impact
from corotui.monitor.expected import ExpectedRing
from corotui.stack.pacemaker.cib_xml import CibCopy
from corotui.stack.pacemaker.fence_edit import FenceEdit, read_device
from corotui.stack.pacemaker.graph import Action
from corotui.stack.power.matrix import PowerMatrix

INSTALL, SECRETS, POWER, DEVICES, ENABLE, CLEAN_UP = ("install", "secrets", "power", "devices", "enable", "clean-up")
"""The steps of a change to fencing, in order. The names are stored in the journal and appear in events."""
UNSTANDBY = "unstandby"
"""The step after ENABLE that lets new nodes run resources."""


@dataclass(frozen=True, slots=True)
class ScriptFile:
    """A password script that some nodes need."""

    path: str
    nodes: tuple[str, ...]
    content: bytes = field(compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class FencingStep:
    """One update of the CIB, and the wait for Pacemaker's reaction."""

    name: str
    edit: FenceEdit
    basis: object = field(default=None, repr=False)
    """The `fencing_basis` of the CIB that the step was planned for."""
    expectation: Expectation | None = None
    """The predicted state after the step, or None if it could not be simulated."""
    actions: tuple[Action, ...] = ()
    running: tuple[str, ...] = ()
    """The devices of the edit that are running after the step."""


def fencing_basis(cib: CibCopy) -> object:
    """Return the parts of a CIB that must not change between planning an edit and making it."""
    config = cib.config
    devices = {device.name: (device, read_device(cib, device.name)) for device in config.devices}
    return devices, config.levels, config.is_fencing_enabled


@dataclass(frozen=True, slots=True)
class ManualAdvice:
    """A set-up that corotui leaves to pcs or crmsh. Words in capitals are placeholders."""

    what: str
    pcs: tuple[str, ...]
    crmsh: tuple[str, ...]
    problem: str = ""
    """The reason for the advice, which a plan shows as a warning."""

    @property
    def lines(self) -> tuple[str, ...]:
        """The sentence and the commands of both tools."""
        commands = [*(f"  pcs:    {line}" for line in self.pcs), *(f"  crmsh:  {line}" for line in self.crmsh)]
        return (self.what, *commands)


@dataclass(frozen=True, slots=True)
class FencingPlan:
    """The plan that installs a fence agent, adds or changes its devices, or removes devices."""

    request: FencingRequest = field(compare=False)
    summary: tuple[str, ...] = ()
    """One sentence per planned change."""
    result: str = ""
    """A sentence that reports the completed change or, if there is nothing to do, the present state."""
    installations: Mapping[str, tuple[str, ...]] = frozendict()
    """The commands that install the agent, by node."""
    scripts: tuple[ScriptFile, ...] = ()
    steps: tuple[FencingStep, ...] = ()
    inverse: FenceEdit | None = None
    """The edit that restores the previous configuration, or None if there is no rollback."""
    unused_scripts: tuple[str, ...] = ()
    nodes: Mapping[str, str] = frozendict()
    """Pacemaker's name for each node in cluster.toml."""
    matrix: PowerMatrix | None = field(default=None, compare=False)
    """What the nodes read from the planned devices, or None if the plan has none."""
    warnings: tuple[str, ...] = ()
    advice: tuple[ManualAdvice, ...] = ()
    failed_checks: tuple[Refusal, ...] = ()
    """The plan's refusals that are not derived from its impact, such as that of a wrong password."""
    impact: Impact = NO_IMPACT
    assumed: Assumptions = field(default=NO_ASSUMPTIONS, compare=False, repr=False)
    """The state that the cluster is compared with while the plan runs."""
    expected_ring: ExpectedRing | None = field(default=None, compare=False, repr=False)

    @property
    def title(self) -> str:
        """The title for display and for the journal."""
        return self.request.title

    @property
    def step_names(self) -> tuple[str, ...]:
        """The steps that will run, in order."""
        names = [INSTALL] if self.installations else []
        if self.scripts:
            names += [SECRETS, POWER]
        names += [step.name for step in self.steps]
        if self.unused_scripts:
            names.append(CLEAN_UP)
        return tuple(names)

    @property
    def commands(self) -> tuple[tuple[str, str], ...]:
        """Each command of the installation, with its node."""
        return tuple((node, line) for node, lines in self.installations.items() for line in lines)

    @property
    def checks(self) -> tuple[str, ...]:
        """One sentence for each check that the planned devices have passed."""
        if self.matrix is None or not self.matrix.passed:
            return ()
        return ("Each reachable node has read the power state of each peer.",)

    @property
    def text(self) -> PlanText:
        """The plan as the operator reads it. The commands for pcs and crmsh are details."""
        advice = [line for item in self.advice for line in item.lines]
        if self.is_empty:
            return PlanText(risks=self.warnings, steps=(*self.checks, "Nothing to do.", *advice))
        if not self.step_names:  # after a refusal, the advice is the way forward
            return describe_plan(self, (*self.summary, *advice), self.warnings)
        warnings = (*self.warnings, *(item.problem for item in self.advice if item.problem))
        return describe_plan(self, (*self.checks, *self.summary), warnings, (*command_lines(self.commands), *advice))

    @property
    def next_step(self) -> str:
        """What the operator should do after the change, or ""."""
        if self.matrix is None or not any(step.edit.writes for step in self.steps):
            return ""
        return (
            "Only a real fencing shows that each address or plug belongs to its node. Run `corotui failover-test "
            "--case fence`."
        )

    @property
    def refusals(self) -> tuple[Refusal, ...]:
        """All reasons not to run the plan."""
        return refusals_of(self)

    @property
    def is_empty(self) -> bool:
        """True if the request is already in effect."""
        return not self.step_names and not self.refusals

    @property
    def fingerprint(self) -> Fingerprint:
        """A summary of the plan's inputs and actions. Comparing two summaries shows whether the plan is out of date."""
        return {
            "the installed agents": dict(self.installations),
            "the password scripts": (self.scripts, self.unused_scripts),
            "the state of Pacemaker": self.steps,
            "the impact": self.impact,
        }

    def to_json(self) -> dict[str, object]:
        """Return the plan as a JSON object. It holds no secret."""
        action = "remove"
        if isinstance(self.request, InstallAgentRequest | AddDevicesRequest):
            action = "install" if isinstance(self.request, InstallAgentRequest) else "add"
        edits = [step.edit for step in self.steps]
        commands = [{"node": node, "command": line} for node, line in self.commands]
        return {
            "action": action,
            "title": self.title,
            "empty": self.is_empty,
            "words": list(self.summary),
            "warnings": list(self.warnings),
            "advice": encode(self.advice),
            "commands": commands,
            "devices": [encode(device) for edit in edits for device in edit.writes],
            "removed_devices": [name for edit in edits for name in edit.removes],
            "enables_fencing": next((edit.enables for edit in edits if edit.enables is not None), None),
            "scripts": [{"path": script.path, "nodes": list(script.nodes)} for script in self.scripts],
            "unused_scripts": list(self.unused_scripts),
            "power": encode(self.matrix.cells) if self.matrix else [],
            **gate_json(self),
        }
