"""Checks the rules that vendors give for SAP, shared file systems and the addresses of databases."""

from collections.abc import Iterator

from corotui.cluster.basis import REPORTED, SEEN
from corotui.cluster.finding import Finding, Remedy, Severity
from corotui.cluster.phrasing import format_list
from corotui.diagnosis.review.evidence import ReviewEvidence
from corotui.patterns import regex
from corotui.stack.pacemaker.addresses import ADDRESS_STAYS, address_ties
from corotui.stack.pacemaker.agent_replicas import lacks_hana_hook
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import is_true

_SAP_INSTANCE = regex(r"([A-Z0-9]{3})_(A?SCS|ERS)\d\d_.*")
"""The parameter InstanceName of SAPInstance: the system, the kind of instance, its number and its host."""


def workload_findings(evidence: ReviewEvidence) -> Iterator[Finding]:
    """Yield the findings about the resources' own rules."""
    cib = evidence.cib
    state = evidence.stack.status
    if cib is None or state is None:
        return
    yield from _staying_addresses(state, cib)
    yield from _enqueue_servers(state, cib)
    yield from _hana_hooks(state, cib)
    yield from _gfs2_policy(cib)


def _staying_addresses(state: Pacemaker, cib: Cib) -> Iterator[Finding]:
    for tie in address_ties(state, cib):
        if tie.is_outweighed(cib):
            yield Finding(
                Severity.WARNING,
                ADDRESS_STAYS,
                f"{tie.name} may not follow a takeover of {tie.primary.name}, because {tie.reason(cib)}.",
                place=tie.name,
                why="If the former primary's node keeps running, the address stays there, and clients reach a standby.",
                remedies=(Remedy(f"let {tie.name} follow the primary", manual=tie.advice(cib)),),
                basis=SEEN,
            )


def _enqueue_servers(state: Pacemaker, cib: Cib) -> Iterator[Finding]:
    """ERS holds the copy of the lock table of ASCS (SUSE and Red Hat, guides for enqueue replication)."""
    servers: dict[str, list[Resource]] = {}
    copies: list[tuple[str, Resource]] = []
    for resource in state.service_resources:
        parameters = cib.config(resource.name).parameters
        instance = _SAP_INSTANCE.fullmatch(parameters.get("InstanceName", ""))
        if instance is None or not resource.agent.endswith(":SAPInstance") or resource.is_clone:
            continue
        if instance[2] == "ERS" or is_true(parameters.get("IS_ERS", "")):
            copies.append((instance[1], resource))
        else:
            servers.setdefault(instance[1], []).append(resource)
    for system, copy in copies:
        for server in servers.get(system, ()):
            if shared := [node for node in server.working if node in copy.working]:
                service = state.service_of(copy).name
                manual = (
                    f"Run `corotui move {service}`. If that is refused, check the fail counts, and the negative "
                    "colocation between the two."
                )
                yield Finding(
                    Severity.WARNING,
                    "sap-ers-beside-ascs",
                    f"{copy.name} is running on {shared[0]}, together with the enqueue server {server.name}.",
                    place=copy.name,
                    why="If that node fails, SAP loses its lock table, and all open transactions are aborted.",
                    remedies=(Remedy(f"move {copy.name} to another node", manual=manual),),
                    basis=REPORTED,
                )


def _hana_hooks(state: Pacemaker, cib: Cib) -> Iterator[Finding]:
    for resource in state.service_resources:
        if resource.promoted and lacks_hana_hook(cib, resource):
            manual = (
                "Configure the HA/DR provider (SAPHanaSR or susHanaSR) in global.ini, and its rule in sudoers. See "
                "SAPHanaSR.py(7) or susHanaSR.py(7)."
            )
            yield Finding(
                Severity.WARNING,
                "hana-hook-missing",
                f"{resource.name} has no report from HANA's srHook in the CIB.",
                place=resource.name,
                why="Pacemaker then learns of a lost synchronization only at the next monitor, and can promote a "
                "secondary that lacks committed data.",
                remedies=(Remedy("set up HANA's hook", manual=manual),),
                basis=SEEN,
            )


def _gfs2_policy(cib: Cib) -> Iterator[Finding]:
    """An unmount of GFS2 needs quorum (Red Hat, Configuring GFS2 file systems)."""
    mounts = [name for name, config in cib.resources.items() if config.parameters.get("fstype") == "gfs2"]
    if mounts and cib.no_quorum_policy in ("stop", "demote"):
        manual = "Run `crm_attribute -n no-quorum-policy -v freeze` on one node."
        yield Finding(
            Severity.WARNING,
            "quorum-policy",
            f"no-quorum-policy is {cib.no_quorum_policy}, but {format_list(mounts, most=3)} mounts GFS2.",
            why="Without quorum, Pacemaker tries to unmount GFS2, which fails. All remaining nodes are then fenced.",
            remedies=(Remedy("set no-quorum-policy to freeze", manual=manual),),
            basis=SEEN,
        )
