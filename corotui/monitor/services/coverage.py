"""Says which services a real request has tested. "Started" is only Pacemaker's word. Pure."""

from collections.abc import Sequence

from corotui.cluster.phrasing import conjugate, format_list
from corotui.monitor.model import Ring
from corotui.monitor.services.check_result import CheckOutcome

HOW_TO_ADD = "To add a check, see `corotui man checks`."
_MAX_NAMES = 3


def untested_services(ring: Ring) -> list[str]:
    """Return the started services without a check. An open TCP port is no test: a proxy has one without a backend."""
    checked = {result.service for result in ring.checks}
    return [service.name for service in ring.services if service.is_working and service.name not in checked]


def passing_services(ring: Ring) -> list[str]:
    return [result.service for result in ring.checks if result.outcome is CheckOutcome.PASSED]


def describe_coverage(ring: Ring) -> str:
    """Return the sentences about the checks that pass and the services that have none, or "" if there are neither."""
    return f"{_describe_passing(passing_services(ring))} {describe_untested_clients(ring)}".strip()


def _describe_passing(names: Sequence[str]) -> str:
    if len(names) > 1:
        return f"The checks of {format_list(names, most=_MAX_NAMES)} pass on their nodes."
    return f"The check of {names[0]} passes on its node." if names else ""


def describe_untested_clients(ring: Ring) -> str:
    untested = untested_services(ring)
    if untested and ring.checks:
        return f"Clients of {format_list(untested, most=_MAX_NAMES)} are not tested."
    has_guests = ring.ha is not None and bool(ring.ha.guests)
    return "Clients are not tested." if untested or has_guests else ""


def describe_disabled_addresses(ring: Ring) -> str:
    """Return the sentence about the disabled addresses of started services, or "". A check on the node misses them."""
    working = [service for service in ring.services if service.is_working]
    addresses = [address.name for service in working for address in service.disabled_addresses]
    if not addresses:
        return ""
    names = format_list(addresses, most=_MAX_NAMES)
    return f"Clients cannot connect through {names}, which {conjugate('is', addresses)} disabled."


def describe_tested_clients(ring: Ring) -> str:
    """Return what a diagnosis without a problem knows about the clients, or "" if there are no services."""
    if disabled := describe_disabled_addresses(ring):
        return disabled
    advice = HOW_TO_ADD if untested_services(ring) else ""
    return f"{describe_coverage(ring)} {advice}".strip()


def describe_no_failure(ring: Ring) -> str:
    """Return the sentence for a cluster without troubles. It names the program whose word that is."""
    if ring.services:
        return "Pacemaker reports no failure."
    if ring.ha is not None and ring.ha.guests:
        return "Proxmox HA reports no failure."
    return "corosync reports no failure."
