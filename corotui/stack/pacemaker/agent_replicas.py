"""Reads what an agent has recorded in the CIB about the replication of a standby. Pure."""

from corotui.cluster.text import parse_int
from corotui.stack.pacemaker.agents import Software, traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.replica import Rating, Replica, ReplicaState
from corotui.stack.pacemaker.resource import PendingAction, Resource
from corotui.stack.pacemaker.values import INFINITY

_DRBD_CONNECTED = 3
"""The position in adjust_master_score of the score that drbd.ocf sets only while the disks of all peers are known."""


def is_scale_out(cib: Cib, resource: Resource) -> bool:
    """True for SAP HANA with more than two instances. They form sites, which Pacemaker's scheduler does not know."""
    if traits_of(resource.agent).software is not Software.HANA:
        return False
    configured = parse_int(cib.config(resource.name).meta_value("clone-max")) or 0
    return max(len(resource.nodes), configured) > 2


def lacks_hana_hook(cib: Cib, resource: Resource) -> bool:
    """True for SAP HANA whose hook has never reported. A lost synchronization then shows only at the next monitor."""
    if traits_of(resource.agent).software is not Software.HANA or resource.is_scale_out:
        return False
    prefix = f"{_hana_prefix(cib, resource)}_site_srHook_"
    return not any(name.startswith(prefix) for name in cib.options)


def _hana_prefix(cib: Cib, resource: Resource) -> str:
    return f"hana_{cib.config(resource.name).parameters.get('SID', '').lower()}"


def runs_server(resource: Resource, node: str) -> bool:
    """False for a member of Galera that is not promoted. Its promotion starts the server and copies the data."""
    return not resource.has_members or node in resource.promoted


def recorded_replica(cib: Cib, resource: Resource, node: str, rating: Rating) -> Replica:
    """Return the replica of a standby whose promotion score gives `rating`. Most scores say nothing about the data."""
    match traits_of(resource.agent).software:
        case Software.PGSQL:
            return _pgsql(cib, resource, node, rating)
        case Software.DRBD:
            return _drbd(cib, resource, node, rating)
        case Software.HANA:
            return _hana(cib, resource, node, rating)
        case Software.GALERA:
            return _galera(resource, node, rating)
        case Software.SQL_SERVER if cib.promotion_score(resource.name, node) == -INFINITY:
            return Replica(ReplicaState.NOT_A_CANDIDATE, "asynchronous or configuration-only", rating=Rating.RESERVE)
        case _:
            return Replica(rating=rating)


def _pgsql(cib: Cib, resource: Resource, node: str, rating: Rating) -> Replica:
    """The primary's monitor copies the state and sync_state of pg_stat_replication to an attribute."""
    attributes = cib.attributes.get(node, {})
    parameters = cib.config(resource.name).parameters
    status = attributes.get(f"{resource.name}-data-status", "")
    if traits_of(resource.agent).is_electable(resource.name, parameters, attributes):
        rating = Rating.ACCEPTED
    elif status.startswith("STREAMING|") and rating is Rating.REJECTED:
        rating = Rating.RESERVE
    if status.startswith("STREAMING|"):
        return Replica(ReplicaState.IN_SYNC, commits_wait=status == "STREAMING|SYNC", spares=0, rating=rating)
    if status.startswith("CATCHUP|"):
        return Replica(ReplicaState.CATCHING_UP, rating=rating)
    if status == "DISCONNECT":
        return Replica(ReplicaState.DISCONNECTED, rating=rating)
    return Replica(rating=rating)


def _drbd(cib: Cib, resource: Resource, node: str, rating: Rating) -> Replica:
    score = cib.promotion_score(resource.name, node)
    traits = traits_of(resource.agent)
    parameters = cib.config(resource.name).parameters
    if score is None or traits.score_levels is None:
        return Replica(rating=rating)
    if not traits.is_safe_score(score, parameters):
        # Pacemaker can promote with this score, which outlasts a resync until the next monitor.
        return Replica(ReplicaState.BEHIND, f"the promotion score is {score}", rating=rating)
    if traits.score_levels.reaches(_DRBD_CONNECTED, score, parameters):
        return Replica(ReplicaState.IN_SYNC, rating=rating)
    if len(resource.nodes) + resource.stopped_instances > 2:
        return Replica(rating=rating)  # the unknown disk may be that of a third node
    return Replica(ReplicaState.DISCONNECTED, f"the promotion score is {score}", rating=rating)


def _galera(resource: Resource, node: str, rating: Rating) -> Replica:
    """A demotion stops the server and removes the score. The next start or monitor sets the score again."""
    if rating is Rating.ACCEPTED and resource.transitions.get(node) is not PendingAction.DEMOTING:
        return Replica(ReplicaState.CATCHING_UP)
    return Replica(ReplicaState.NOT_A_CANDIDATE, "its server is stopped", rating=Rating.RESERVE)


def _hana(cib: Cib, resource: Resource, node: str, rating: Rating) -> Replica:
    """As `get_SRHOOK` in SAPHanaSR does, prefer the report of HANA's hook to the agent's own poll."""
    prefix = _hana_prefix(cib, resource)
    attributes = cib.attributes.get(node, {})
    site = attributes.get(f"{prefix}_site", "")
    status = cib.options.get(f"{prefix}_site_srHook_{site}", "").upper()
    if status in ("", "SWAIT"):
        status = cib.options.get(f"{prefix}_site_srPoll_{site}", attributes.get(f"{prefix}_sync_state", "")).upper()
    mode = cib.options.get(f"{prefix}_site_srMode_{site}", attributes.get(f"{prefix}_srmode", ""))
    if is_scale_out(cib, resource) and rating is Rating.REJECTED:
        rating = Rating.RESERVE  # a healthy worker of the secondary site has a negative score
    if status == "SOK":
        return Replica(ReplicaState.IN_SYNC, commits_wait=mode.startswith("sync") if mode else None, rating=rating)
    if status == "SFAIL":  # HANA reports that during a first copy as well as without a connection
        return Replica(ReplicaState.BEHIND, "HANA reports SFAIL", rating=rating)
    return Replica(rating=rating)
