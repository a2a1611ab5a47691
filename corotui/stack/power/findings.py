"""Describes the problems of a power matrix as findings. Pure."""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Evidence, Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.stack.power.matrix import PowerCell, PowerMatrix, PowerProblem, PowerReason

_MOST_NAMES = 4
_MOST_EVIDENCE = 6
_FAILURE_EFFECT = "This can make the fencing of {targets} fail."


@dataclass(frozen=True, slots=True)
class _Wording:
    code: str
    what: str
    """A sentence with the fields devices, nodes, targets, agents and addresses."""
    advice: str = ""
    why: str = ""
    title: str = "correct the fence device"


_WORDINGS = {
    PowerReason.CREDENTIALS: _Wording(
        "fence-credentials",
        "The login to {devices} fails from {nodes}",
        "Correct the user name or the password, and check that the account is not locked.",
    ),
    PowerReason.PERMISSION: _Wording(
        "fence-credentials",
        "{devices} denies a request from {nodes}",
        "Allow the account to read and switch the power, or request a lower privilege level.",
    ),
    PowerReason.SECRET_MISSING: _Wording(
        "fence-credentials",
        "The password of {devices} cannot be read on {nodes}",
        "Restore the password script and its file there, or run `cibsecret sync` on a node that has the secret.",
    ),
    PowerReason.UNRESOLVED: _Wording(
        "fence-address",
        "The address of {devices} does not resolve on {nodes}",
        "Correct {addresses}. Prefer an IP address, so that fencing does not depend on DNS.",
    ),
    PowerReason.UNREACHABLE: _Wording(
        "fence-address",
        "{nodes} cannot reach {devices}",
        "Check the address {addresses}, the device's power and cable, and the routes and firewalls on the way.",
    ),
    PowerReason.REFUSED: _Wording(
        "fence-address",
        "The connection from {nodes} to {devices} is refused",
        "Check the address {addresses} and the port, and that the service is enabled on the device.",
    ),
    PowerReason.TIMEOUT: _Wording(
        "fence-timeout",
        "The query from {nodes} to {devices} timed out",
        "Check the address, port and protocol, and that no firewall drops the packets. Reset the device if it hangs.",
    ),
    PowerReason.TLS: _Wording(
        "fence-tls",
        "The TLS connection from {nodes} to {devices} fails",
        "Install the device's CA certificate on the nodes, and use the name in its certificate as the address.",
    ),
    PowerReason.PLUG: _Wording(
        "fence-plug",
        "{devices} reports no plug for {targets}",
        "Map each node to the device's name for it in pcmk_host_map, and check that the account may see it.",
    ),
    PowerReason.PARAMETERS: _Wording(
        "fence-parameters",
        "A parameter of {devices} is missing or not accepted",
        "Compare the parameters with the agent's manual page and the device's settings. With IPMI, try lanplus=1.",
    ),
    PowerReason.REGION: _Wording(
        "fence-parameters",
        "The region of {devices} is missing or wrong, or {nodes} cannot reach its API",
        "Set the region of the instances, such as region=eu-west-1, and not their availability zone. A private subnet "
        "needs a NAT gateway or a VPC endpoint for EC2.",
    ),
    PowerReason.AGENT_MISSING: _Wording(
        "fence-agent-missing", "{nodes} cannot find {agents}", "Install the package that contains {agents} on {nodes}."
    ),
    PowerReason.TOOL_MISSING: _Wording(
        "fence-agent-missing",
        "{agents} cannot run on {nodes}",
        "Install the program or library that the agent needs on {nodes}.",
    ),
    PowerReason.UNEXPLAINED: _Wording(
        "fence-query-failed",
        "The query from {nodes} to {devices} fails for an unknown reason",
        "Run the agent there with `-o status -v`. Its output can contain the password.",
    ),
    PowerReason.REPORTS_OFF: _Wording(
        "fence-reports-off",
        "According to {devices}, the power of {targets} is off",
        "Correct the address or the plug.",
        "A node that is running cannot be off, so the device probably controls another machine. Fencing would then"
        " report success while the node keeps running.",
    ),
    PowerReason.SHARED_PLUG: _Wording(
        "fence-plug-shared",
        "{targets} have the same address and plug in {devices}",
        "Give each node its own address or plug, and limit each device with pcmk_host_list or pcmk_host_map.",
        "Fencing one of these nodes can reset another machine, and report success.",
    ),
    PowerReason.NO_DEVICE: _Wording(
        "node-unfenceable",
        "No fence device covers {targets}",
        "Run `corotui fencing add`, or correct the host list, constraints and fencing levels of the node's device.",
        "If such a node fails, Pacemaker cannot fence it.",
        "add a fence device",
    ),
    PowerReason.NO_STATUS: _Wording(
        "fence-not-testable", "{devices} cannot be tested", why="{agents} cannot report a power state."
    ),
    PowerReason.ACTION_REPLACED: _Wording(
        "fence-not-testable",
        "{devices} cannot be tested",
        why="pcmk_status_action or pcmk_list_action selects an action that reports no power state. corotui sends only"
        " actions that are known to be read-only.",
    ),
    PowerReason.NOT_QUERIED: _Wording(
        "fence-not-queried", "The fence devices were not queried from {nodes}", why="corotui cannot run commands there."
    ),
    PowerReason.RULE: _Wording(
        "fence-not-queried",
        "{nodes} did not query {devices}",
        why="A parameter depends on a rule that corotui cannot evaluate.",
    ),
    PowerReason.SKIPPED: _Wording(
        "fence-not-queried",
        "Some queries to {devices} were skipped",
        why="corotui stops after rejected logins, so that the account is not locked, and after ten minutes.",
    ),
}
_PATH_REASONS = (PowerReason.UNREACHABLE, PowerReason.REFUSED, PowerReason.TIMEOUT)
_PATH_ADVICE = (
    "The device works. Check the outgoing firewall rules and the routes of {nodes}, and whether the device accepts "
    "only certain addresses."
)
_AWS_ROLE = (
    "Attach an instance role that allows ec2:DescribeInstances, ec2:StopInstances and ec2:StartInstances. The agent "
    "prints the same error for wrong keys and for a missing permission. See `corotui man ec2`."
)
_AGENT_ADVICE = {
    ("fence_aws", PowerReason.CREDENTIALS): _AWS_ROLE,
    ("fence_aws", PowerReason.PERMISSION): _AWS_ROLE,
    ("fence_aws", PowerReason.PLUG): "Check the region and the account, and map each node to its instance ID.",
    ("fence_aws", PowerReason.TIMEOUT): "Allow HTTPS to the EC2 API, through a NAT gateway or a VPC endpoint.",
    ("fence_aws", PowerReason.TOOL_MISSING): "Install the package python3-boto3 on {nodes}.",
}
"""Replaces the general advice, which is about a device with an address and a password."""
_UNUSED = {
    PowerReason.DISABLED: "It is disabled.",
    PowerReason.BANNED: "A constraint bans it from this node.",
    PowerReason.NOT_IN_LEVEL: "It is in no fencing level of the target.",
    PowerReason.NOT_LISTED: "It does not list the target.",
}


def power_findings(matrix: PowerMatrix) -> tuple[Finding, ...]:
    """Return one finding for each problem of the matrix, errors first."""
    return tuple(map(_finding, matrix.problems))


def not_queried(reason: str) -> Finding:
    """Return the finding for a cluster whose fence devices could not be queried at all."""
    return Finding(Severity.WARNING, "fence-not-queried", "The fence devices were not queried.", why=reason, basis=SEEN)


def _finding(problem: PowerProblem) -> Finding:
    wording = _WORDINGS[problem.reason]
    fields = {
        "devices": _names(problem.devices),
        "nodes": _names(problem.nodes),
        "targets": _names(problem.targets),
        "agents": _names(cell.agent for cell in problem.cells),
        "addresses": _names(cell.address for cell in problem.cells) or "of the device",
    }
    why = (wording.why or _FAILURE_EFFECT).format_map(fields)
    if problem.working_nodes:
        why += f" The same query succeeds from {_names(problem.working_nodes)}."
        if problem.reason in _PATH_REASONS:
            wording = replace(wording, title=f"let {fields['nodes']} reach the fence device", advice=_PATH_ADVICE)
    advice = _AGENT_ADVICE.get((fields["agents"], problem.reason), wording.advice)
    remedies = (Remedy(wording.title, manual=advice.format_map(fields)),) if advice else ()
    return Finding(
        problem.severity,
        wording.code,
        f"{wording.what.format_map(fields)}.",
        why=why,
        evidence=tuple(_evidence(problem.cells))[:_MOST_EVIDENCE],
        remedies=remedies,
        basis=REPORTED if any(cell.message for cell in problem.cells) else SEEN,
    )


def _names(names: Iterable[str]) -> str:
    in_order = sorted(set(filter(None, names)), key=lambda name: (len(name), name))
    return format_list(in_order, most=_MOST_NAMES)


def _evidence(cells: Iterable[PowerCell]) -> Iterator[Evidence]:
    """Yield each observation once, from the first node that made it."""
    seen = set()
    for cell in cells:
        details = [f'"{cell.message}"'] if cell.message else []
        if cell.reason in _UNUSED:
            details.append(_UNUSED[cell.reason])
        details += cell.observations
        place = ", ".join(filter(None, (cell.address, cell.plug and f"plug {cell.plug}")))
        subject = f"{cell.device} for {cell.target}" + (f" ({place})" if place else "")
        text = f"{subject}: {' '.join(details)}" if details else subject
        if (details or place) and text not in seen:
            seen.add(text)
            yield Evidence(text, cell.node, cell.agent)
