"""Whether the addresses of a replicated service are on its primary, and whether they would follow it. Pure.

The guides for SAP HANA tie the address to the primary with a finite score. Pacemaker then weighs that score against the
stickiness, and can leave the address on a standby.
"""

from collections.abc import Iterator
from dataclasses import replace

from corotui.classes import dataclass
from corotui.cluster.commands import command
from corotui.cluster.phrasing import format_list
from corotui.stack.pacemaker.agents import traits_of
from corotui.stack.pacemaker.cib import Cib
from corotui.stack.pacemaker.resource import Resource
from corotui.stack.pacemaker.resource_config import Dependency, DependencyKind
from corotui.stack.pacemaker.status import Pacemaker
from corotui.stack.pacemaker.values import parse_score

ADDRESS_STAYS = "address-stays"
"""The code of the refusal, risk and finding that an address would not follow its primary."""
_STICKINESS = "resource-stickiness"


@dataclass(frozen=True, slots=True)
class AddressTie:
    """A colocation that keeps addresses with the promoted instance of their service."""

    colocation: Dependency
    addresses: tuple[Resource, ...]
    """One address, or the members of a group."""
    primary: Resource

    @property
    def name(self) -> str:
        """The ID of the address or its group."""
        colocation = self.colocation
        return colocation.dependent if colocation.needs_promoted else colocation.needed

    def stickiness(self, cib: Cib) -> int:
        """Return the score with which the addresses stay on their node. A group has the sum of its members."""
        return sum(parse_score(cib.config(item.name).meta_value(_STICKINESS)) for item in self.addresses)

    def is_outweighed(self, cib: Cib) -> bool:
        """True if the addresses stay on a former primary. With equal scores, Pacemaker prefers the present node."""
        colocation = self.colocation
        return colocation.needs_promoted and not colocation.is_mandatory and self.stickiness(cib) >= colocation.score

    def reason(self, cib: Cib) -> str:
        """Return a clause that says why the addresses do not follow the primary."""
        if not self.is_outweighed(cib):
            return f"Pacemaker ranks another rule above the colocation {self.colocation.name}"
        return (
            f"its {_STICKINESS} ({self.stickiness(cib)}) outweighs the colocation {self.colocation.name} "
            f"({self.colocation.score})"
        )

    def advice(self, cib: Cib) -> str:
        """Return how to make the addresses follow. A higher score of the colocation would also hold the primary."""
        if not self.is_outweighed(cib):
            return f"Check the constraints and the fail counts of {self.name} with `crm_mon -1 -rfL`."
        owners = []
        for address in self.addresses:
            setting = cib.config(address.name).meta.get(_STICKINESS)
            owners.append(address.name if setting is not None and setting.owner == address.name else self.name)
        lines = [command("crm_resource", "--meta", "-r", name, "-p", _STICKINESS, "-v", "0") for name in owners]
        return f"Run `{'; '.join(dict.fromkeys(lines))}` on one node."


def address_ties(state: Pacemaker, cib: Cib) -> Iterator[AddressTie]:
    """Yield the ties of all services. An address that also follows a standby is meant for reading, and has none."""
    promotable = {resource.service: resource for resource in state.resources if resource.needs_promotion}
    if not promotable:
        return
    members: dict[str, list[Resource]] = {}
    for resource in state.resources:
        for name in (resource.name, *resource.parents):
            members.setdefault(name, []).append(resource)
    for relation in (*cib.dependencies, *cib.preferences):
        if relation.kind is not DependencyKind.COLOCATION or relation.needs_promoted == relation.for_promotion:
            continue
        own, other = relation.dependent, relation.needed
        if relation.for_promotion:
            own, other = other, own
        addresses = members.get(own, [])
        if not addresses or not all(traits_of(item.agent).is_address for item in addresses):
            continue
        primary = next((item for item in members.get(other, ()) if item.needs_promotion), None)
        is_for_reading = not set(cib.standby_followers).isdisjoint((own, *addresses[0].parents))
        if primary is not None and primary.service == addresses[0].service and not is_for_reading:
            yield AddressTie(relation, tuple(addresses), primary)


def with_misplaced_addresses(state: Pacemaker, cib: Cib | None) -> Pacemaker:
    """Return the state with `Resource.is_misplaced` set. The role of an unmanaged resource may be outdated."""
    misplaced = set()
    for tie in address_ties(state, cib) if cib is not None else ():
        if not tie.primary.managed or not tie.primary.is_serving:
            continue
        hosts = {*tie.primary.serving, *primary_hosts(tie, state)}
        misplaced |= {item.name for item in tie.addresses if item.is_serving and hosts.isdisjoint(item.serving)}
    if not misplaced:
        return state
    resources = (replace(item, is_misplaced=True) if item.name in misplaced else item for item in state.resources)
    return replace(state, resources=tuple(resources))


def primary_hosts(tie: AddressTie, state: Pacemaker) -> list[str]:
    """Return the nodes of the primary. In a bundle, the address belongs on the host of the container."""
    hosts = state.container_hosts
    return [hosts.get(node) or node for node in tie.primary.serving]


def broken_ties(state: Pacemaker, cib: Cib) -> list[AddressTie]:
    """Return one tie for each address or group that is running away from its primary."""
    if not any(resource.is_misplaced for resource in state.resources):
        return []
    ties = {tie.name: tie for tie in address_ties(state, cib) if any(item.is_misplaced for item in tie.addresses)}
    return list(ties.values())


def describe_staying(tie: AddressTie, state: Pacemaker, cib: Cib) -> str:
    """Return a sentence for a plan after which this tie is broken."""
    return (
        f"{tie.name} would stay on {format_list(tie.addresses[0].nodes)} while {tie.primary.name} is promoted on "
        f"{format_list(primary_hosts(tie, state))}, because {tie.reason(cib)}. Clients would not reach the primary."
    )
