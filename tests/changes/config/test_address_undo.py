"""The plans that return a cluster to the addresses that it had before the doctor accepted others."""

from dataclasses import replace
from ipaddress import ip_address

from corotui.changes.config.model import Plan
from corotui.engine.predict.impact import QuorumEffect
from corotui.engine.requests import PlanOptions
from corotui.stack.facts.model import Address, Interface
from tests.support.rollout.plan_builder import CONF, NAMES, actions, codes, everywhere, facts, planned

OLD = "10.0.0."
OFFICE = "192.168.50."
ACCEPTED = CONF.replace(OLD.encode(), OFFICE.encode())


def plan_return(networks: tuple[str, ...], *, moves_link: bool) -> Plan:
    """Return the plan for the old file, if each node has an address in each of the networks."""
    hosts = {}
    for name in NAMES:
        addresses = tuple(Address(ip_address(network + name[-1]), 24) for network in networks)
        hosts[name] = replace(facts(name), interfaces=(Interface("eth0", up=True, addresses=addresses),))
    return planned(CONF, everywhere(ACCEPTED), hosts, options=PlanOptions(temporary_link=moves_link))


def test_link_move_returns_to_the_old_network_without_a_restart() -> None:
    plan = plan_return((OFFICE, OLD), moves_link=True)
    assert (actions(plan), codes(plan), plan.impact.quorum.effect) == (["reload"] * 3, [], QuorumEffect.KEPT)


def test_restore_of_the_only_link_restarts_all_nodes() -> None:
    plan = plan_return((OFFICE, OLD), moves_link=False)
    assert (actions(plan), plan.impact.quorum.effect) == (["restart"] * 3, QuorumEffect.INTERRUPTED)


def test_restore_is_refused_until_the_old_addresses_are_back() -> None:
    assert "address-absent" in codes(plan_return((OFFICE,), moves_link=False))
    assert "address-absent" not in codes(plan_return((OFFICE, OLD), moves_link=False))
