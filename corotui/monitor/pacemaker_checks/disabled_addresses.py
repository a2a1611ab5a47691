"""The steps for the symptoms of an address that an operator has disabled."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from corotui.cluster.finding import Finding, Remedy
from corotui.cluster.subject import Part, Subject
from corotui.monitor.model import Ring
from corotui.monitor.pacemaker_checks.obstacle_text import obstacle_remedies
from corotui.monitor.pacemaker_checks.reasons import explain
from corotui.monitor.pacemaker_checks.view import PacemakerView, brief_view
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.resource import Resource


def enabling_remedies(view: PacemakerView, address: Resource) -> tuple[Remedy, ...]:
    """Return the steps that start a disabled address."""
    return obstacle_remedies(view, address, explain(view, address).obstacles)


def with_disabled_address(view: PacemakerView, failed_test: Finding) -> Finding:
    """Return a failed probe or check. If its service has no address left, the first step is to enable one."""
    for service in view.state.services:
        if Subject(Part.SERVICE, service.name) not in failed_test.about:
            continue
        has_address = any(traits_of(resource.agent).is_address and resource.nodes for resource in service.resources)
        disabled = [address for address in service.disabled_addresses if address.is_off]
        if disabled and not has_address:
            why = f"{disabled[0].name} is disabled, so nothing can connect through it. {failed_test.why}"
            remedies = (*enabling_remedies(view, disabled[0]), *failed_test.remedies)
            return replace(failed_test, why=why, remedies=remedies)
    return failed_test


def with_disabled_addresses(ring: Ring, failed_tests: Iterable[Finding]) -> Iterator[Finding]:
    """Apply `with_disabled_address` with what the monitor knows."""
    for finding in failed_tests:
        if ring.pacemaker is None:
            yield finding
        else:
            yield with_disabled_address(brief_view(ring.pacemaker, ring.cib), finding)
