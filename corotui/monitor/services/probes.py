"""Tries each started service with its probe from cluster.toml.

This machine may be the only one that cannot reach a service. So a failure counts only if nodes confirm it.
"""

import asyncio
import time
from collections.abc import Container, Iterator, Mapping, Sequence
from dataclasses import replace

from corotui.cluster.basis import SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity, by_severity
from corotui.cluster.model import ClientProbe, ServiceChecks
from corotui.cluster.phrasing import format_list
from corotui.cluster.reading import Unread
from corotui.cluster.subject import Part, Subject
from corotui.conf.host import parse_address
from corotui.monitor.bug_log import BugLog
from corotui.monitor.model import ClientAttempt, Ring
from corotui.monitor.overview.nodes import overview_nodes
from corotui.monitor.pacemaker_checks.disabled_addresses import with_disabled_addresses
from corotui.monitor.services import client_probe, port_check
from corotui.monitor.services.query import OpenShell
from corotui.patterns import regex
from corotui.stack.pacemaker.status import Pacemaker

PROBE_FAILED = "service-probe-failed"
_PAUSE = 0.5  # seconds before the second attempt
_INTERVAL = 15.0  # seconds between two rounds of the monitor
_MYSQL_PORT = 3306
_MYSQL_AGENT = regex(r"(?i)mysql|mariadb|galera")
_NOT_COUNTED = "This does not count as an outage, because the fault may be between this machine and the service."
_ADVICE = (
    "Try the service from its node, and from another client. If it works there, check the route and the firewalls "
    "between this machine and the service, and the probe in cluster.toml."
)


async def try_services(
    ring: Ring, services: Sequence[ServiceChecks], shell: OpenShell, *, runs_commands_of: Container[str] = ()
) -> dict[str, ClientAttempt]:
    """Return the result for each started service that has a probe.

    A `probe_command` runs only for the services in `runs_commands_of`. It needs approval, and may write to the service.
    """
    started = _started(ring.pacemaker)
    attempts = {}
    for service in services:
        probe = client_probe.configured_probe([service])
        if probe is None or service.name not in started or not service.is_probe_monitored:
            continue
        if probe.command and service.name not in runs_commands_of:
            continue
        if not _could_block_this_machine(ring, service.name, probe):
            attempts[service.name] = _confirmed_attempt(probe, _witnesses(ring, started[service.name]), shell)
    return dict(zip(attempts, await asyncio.gather(*attempts.values()), strict=True))


def _started(state: Pacemaker | None) -> dict[str, Sequence[str]]:
    """Return the nodes of each started service. During a transition, a service may be moving."""
    if state is None or state.in_transition:
        return {}
    return {service.name: service.main.serving for service in state.services if service.is_working}


def _could_block_this_machine(ring: Ring, name: str, probe: ClientProbe) -> bool:
    """True if the server would notice the probe, and may be MySQL or MariaDB."""
    if probe.command or port_check.is_unnoticed():
        return False
    agents = [resource.agent for service in ring.services if service.name == name for resource in service.resources]
    return probe.port == _MYSQL_PORT or any(map(_MYSQL_AGENT.search, agents))


def _witnesses(ring: Ring, serving: Sequence[str]) -> list[str]:
    """Return a member that runs the service, and one that does not."""
    members = [node for node in overview_nodes(ring) if node.name in ring.members and not node.is_unreachable]
    hosts = [node.name for node in members if node.pacemaker_name in serving]
    others = [node.name for node in members if node.pacemaker_name not in serving]
    return [*hosts[:1], *others[:1]]


async def _attempt(probe: ClientProbe) -> ClientAttempt:
    """One lost packet is not an outage, so only a second failure counts."""
    error = await client_probe.use_service(probe)
    if error:
        await asyncio.sleep(_PAUSE)
        error = await client_probe.use_service(probe)
    return ClientAttempt(client_probe.describe_probe(probe), error, is_command=bool(probe.command))


async def _confirmed_attempt(probe: ClientProbe, witnesses: Sequence[str], shell: OpenShell) -> ClientAttempt:
    attempt = await _attempt(probe)
    if not attempt.error:
        return attempt
    return replace(attempt, doubt=await _doubt(probe, witnesses, shell))


async def _doubt(probe: ClientProbe, witnesses: Sequence[str], shell: OpenShell) -> str:
    """Return why a failure may concern only this machine, or "" if all of the nodes confirm it."""
    if probe.command:
        return "The command runs only on this machine, so no node has confirmed the failure."
    address = parse_address(probe.host)
    if probe.host == "localhost" or (address is not None and address.is_loopback):
        return "The address belongs to this machine, so no node can confirm the failure."
    if not witnesses:
        return "No node could be queried to confirm the failure."
    checks = (port_check.is_open_for_node(shell, node, probe.host, probe.port) for node in witnesses)
    answers = dict(zip(witnesses, await asyncio.gather(*checks), strict=True))
    if reaching := [node for node, answer in answers.items() if answer is True]:
        closed = [node for node, answer in answers.items() if answer is False]
        but = f", but not for {format_list(closed)}" if closed else ""
        return f"The port is open for {format_list(reaching)}{but}."
    for node, answer in answers.items():
        if isinstance(answer, Unread):
            return f"{node} could not check the port ({answer.reason.rstrip('.')})."
    return ""


def probe_findings(attempts: Mapping[str, ClientAttempt]) -> Iterator[Finding]:
    """`service-probe-failed`: Pacemaker has started a service, but this machine cannot use it."""
    for service, attempt in attempts.items():
        if not attempt.error:
            continue
        finding = Finding(
            Severity.WARNING,
            PROBE_FAILED,
            f"{service} is started, but its probe fails from this machine ({attempt.error}).",
            place=service,
            why="Pacemaker does not use this probe, so it does not recover the service because of it.",
            evidence=(Evidence(f"{attempt.probe} has failed twice", source="cluster.toml"),),
            remedies=(Remedy(f"find out who can use {service}", privileged=False, manual=_ADVICE),),
            basis=SEEN,
            about=(Subject(Part.SERVICE, service),),
        )
        if attempt.doubt:
            finding = replace(finding, what=f"{finding.what} {attempt.doubt}", why=_NOT_COUNTED)
        # The operator has asked for the command to run, so its failure remains a warning.
        if attempt.doubt and not attempt.is_command:
            finding = replace(finding, severity=Severity.INFO)
        yield finding


def with_attempts(ring: Ring, attempts: Mapping[str, ClientAttempt]) -> Ring:
    """Return the cluster state with the results of the probes, and their findings."""
    if not attempts:
        return ring
    found = with_disabled_addresses(ring, probe_findings(attempts))
    return replace(ring, clients=attempts, findings=by_severity([*ring.findings, *found]))


class ProbeWatch:
    """Repeats the probes in the background while a cluster is monitored."""

    def __init__(self, services: Sequence[ServiceChecks], shell: OpenShell, bugs: BugLog) -> None:
        self._shell = shell
        self._bugs = bugs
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
            self._task = None
        if self._task is None and (not is_current or time.monotonic() >= self._due):
            self._task = asyncio.create_task(self._try(ring))
        return with_attempts(ring, self._attempts) if is_current else ring

    async def _try(self, ring: Ring) -> None:
        attempts: Mapping[str, ClientAttempt] = {}
        with self._bugs.contained("the probes of the services"):
            attempts = await try_services(ring, self._services, self._shell)
        self._attempts = attempts
        self._tried = _started(ring.pacemaker)
        self._due = time.monotonic() + _INTERVAL

    async def aclose(self) -> None:
        """End a round that is running."""
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])
