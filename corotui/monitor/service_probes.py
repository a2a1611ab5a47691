"""Tries each started service with its probe from cluster.toml."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.model import ClientProbe, ServiceChecks
from corotui.cluster.subject import Part, Subject
from corotui.monitor import client_probe
from corotui.monitor.model import ClientAttempt, Ring
from corotui.stack.pacemaker.status import Pacemaker

PROBE_FAILED = "service-probe-failed"
_PAUSE = 0.5  # seconds before the second attempt
_INTERVAL = 15.0  # seconds between two rounds of the monitor
_ADVICE = (
    "Try the service from its node, and from another client. If it works there, check the route and the firewalls "
    "between this machine and the service, and the probe in cluster.toml."
)


async def try_services(
    state: Pacemaker | None, services: Sequence[ServiceChecks], *, runs_commands: bool = False
) -> dict[str, ClientAttempt]:
    """Return the result for each started service that has a probe.

    A `probe_command` runs only with `runs_commands`, because it may write to the service.
    """
    started = _started(state)
    probes = {}
    for service in services:
        probe = client_probe.configured_probe([service])
        if probe is not None and service.name in started and (runs_commands or not probe.command):
            probes[service.name] = probe
    return dict(zip(probes, await asyncio.gather(*map(_attempt, probes.values())), strict=True))


def _started(state: Pacemaker | None) -> dict[str, Sequence[str]]:
    """Return the nodes of each started service. During a transition, a service may be moving."""
    if state is None or state.in_transition:
        return {}
    return {service.name: service.main.serving for service in state.services if service.is_working}


async def _attempt(probe: ClientProbe) -> ClientAttempt:
    """One lost packet is not an outage, so only a second failure counts."""
    error = await client_probe.use_service(probe)
    if error:
        await asyncio.sleep(_PAUSE)
        error = await client_probe.use_service(probe)
    return ClientAttempt(client_probe.describe_probe(probe), error)


def probe_findings(attempts: Mapping[str, ClientAttempt]) -> Iterator[Finding]:
    """`service-probe-failed`: Pacemaker has started a service, but this machine cannot use it."""
    for service, attempt in attempts.items():
        if attempt.error:
            yield Finding(
                Severity.WARNING,
                PROBE_FAILED,
                f"{service} is started, but its probe fails from this machine ({attempt.error}).",
                place=service,
                why="Pacemaker has not noticed a failure, so it does not recover the service.",
                evidence=(Evidence(f"{attempt.probe} has failed twice", source="cluster.toml"),),
                remedies=(Remedy(f"find out who can use {service}", privileged=False, manual=_ADVICE),),
                certain=False,  # the fault may be on this machine
                about=(Subject(Part.SERVICE, service),),
            )


def with_attempts(ring: Ring, attempts: Mapping[str, ClientAttempt]) -> Ring:
    """Return the cluster state with the results of the probes, and their findings."""
    if not attempts:
        return ring
    return replace(ring, clients=attempts, findings=by_severity([*ring.findings, *probe_findings(attempts)]))


class ProbeWatch:
    """Repeats the probes in the background while a cluster is monitored."""

    def __init__(self, services: Sequence[ServiceChecks]) -> None:
        self._services = [service for service in services if service.probe]
        self._attempts: Mapping[str, ClientAttempt] = {}
        self._tried: Mapping[str, Sequence[str]] = {}
        self._due = 0.0
        self._task: asyncio.Task[None] | None = None

    def added_to(self, ring: Ring) -> Ring:
        """Return the state with the last results, unless the services have moved since. Start the next round."""
        if not self._services:
            return ring
        started = _started(ring.pacemaker)
        is_current = started == self._tried
        if self._task is not None and self._task.done():
            self._task.result()  # it fails only because of a bug
            self._task = None
        if self._task is None and (not is_current or time.monotonic() >= self._due):
            self._task = asyncio.create_task(self._try(ring.pacemaker))
        return with_attempts(ring, self._attempts) if is_current else ring

    async def _try(self, state: Pacemaker | None) -> None:
        self._attempts = await try_services(state, self._services)
        self._tried = _started(state)
        self._due = time.monotonic() + _INTERVAL

    async def aclose(self) -> None:
        """End a round that is running."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
