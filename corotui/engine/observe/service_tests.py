"""The checks and probes of cluster.toml that a change may run, and one run of each."""

from corotui.classes import dataclass
from corotui.cluster.events import EventSink, Note
from corotui.cluster.model import ClientProbe
from corotui.cluster.operator_commands import CommandKind, commands_in
from corotui.directory import approvals
from corotui.directory.directory import Directory
from corotui.engine.observe.deviations import Deviation, DeviationKind
from corotui.engine.observe.outages import Witness
from corotui.monitor.services import client_probe
from corotui.monitor.services.check_result import CheckOutcome
from corotui.monitor.services.check_run import run_check
from corotui.ssh.fanout import Shells
from corotui.ssh.shell import Shell

_MAX_FAILING_NODES = 3
"""After this many failures, a clone's check is not run on further nodes. Each failure can take 10 s."""


@dataclass(frozen=True, slots=True)
class ServiceTest:
    """An approved check or probe of cluster.toml."""

    service: str
    check: str = ""
    probe: ClientProbe | None = None

    @property
    def witness(self) -> Witness:
        return Witness.CHECK if self.probe is None else Witness.PROBE


def approved_tests(directory: Directory, report: EventSink) -> list[ServiceTest]:
    """Return the checks and probes that may run, and report each that the user has not approved."""
    tests = []
    for service in directory.read_cluster().services:
        withheld = set()
        for item in approvals.unapproved(directory.path, commands_in([service])):
            if item.kind in (CommandKind.CHECK, CommandKind.PROBE):
                withheld.add(item.kind)
                text = f"You have not approved the {item.name}, so the change does not wait for it."
                report(Note(text=text, is_warning=True))
        if service.check and CommandKind.CHECK not in withheld:
            tests.append(ServiceTest(service.name, service.check))
        probe = client_probe.configured_probe([service])
        if probe is not None and CommandKind.PROBE not in withheld:
            tests.append(ServiceTest(service.name, probe=probe))
    return tests


async def run_test(
    test: ServiceTest, nodes: tuple[str, ...], shells: Shells, *, stops_early: bool
) -> tuple[tuple[str, ...] | None, list[Deviation]]:
    """Run a test once. Return the nodes on which it has passed, or None, and its failures.

    A clone's check runs on all its nodes, because a change reaches each of them. With `stops_early`, one pass suffices.
    """
    if test.probe is not None:
        # One lost packet is not an outage.
        error = await client_probe.use_service(test.probe) and await client_probe.use_service(test.probe)
        if error:
            return None, [Deviation(DeviationKind.PROBE_FAILED, test.service, detail=error)]
        return nodes, []

    async def shell(node: str) -> Shell:
        return shells.shell(node)

    passed = []
    failed = []
    for node in nodes:
        result = await run_check(test.service, test.check, node, shell)
        if result.outcome is CheckOutcome.PASSED:
            passed.append(node)
        elif result.outcome is CheckOutcome.FAILED:
            failed.append(Deviation(DeviationKind.CHECK_FAILED, test.service, (node,), result.error))
        else:
            failed.append(Deviation(DeviationKind.CHECK_NOT_RUN, test.service, (node,), result.error))
        if (passed and stops_early) or len(failed) >= _MAX_FAILING_NODES:
            break
    return tuple(passed) or None, failed
