"""Judges the nodes' firewalls for exactly the selected links, from their rules and the probe together. No I/O."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from corotui.cluster.basis import inferred
from corotui.cluster.finding import HOST_FIREWALL, Finding
from corotui.cluster.subject import Part, Subject
from corotui.conf.constants import BASE_PORT
from corotui.diagnosis.doctor.assess.assessment import assess_findings
from corotui.setup.network.probe_report import ProbeReport
from corotui.setup.network.probing.observations import ProbePath
from corotui.setup.prerequisites import firewalls
from corotui.stack.facts.model import NodeFacts


def network_test_findings(
    facts: Mapping[str, NodeFacts], paths: Sequence[ProbePath], transport: str, probe: ProbeReport | None
) -> list[Finding]:
    """Return the probe's findings and those of the firewalls. Lost packets are an effect of the firewall's finding."""
    ports = tuple(dict.fromkeys(path.port for path in paths)) or (BASE_PORT,)
    predicted = list(firewalls.findings(_on_links(facts, paths), ports, transport))
    if probe is None:
        return predicted
    if not paths or not probe.tested_links >= {path.link for path in paths}:
        return [*predicted, *probe.findings]  # this probe did not send what corosync sends
    stopped = [finding for finding in probe.findings if finding.about and finding.about[0].part is Part.PATH]
    causes = {finding.node: _as_cause(finding, predicted, probe) for finding in reversed(stopped)}
    # The probe has refuted the other predictions, except that of a firewall which passes only replies, and those about
    # the ports of running members.
    untested = {end.node for path in paths for end in path.ends if path.port_of(end.node) != path.port}
    standing = [finding for finding in predicted if finding.is_dormant or finding.node in untested]
    risks = [finding for finding in standing if finding.node not in causes]
    linked = assess_findings([*reversed(causes.values()), *stopped], keeps_all=True)
    return [*linked, *risks, *(finding for finding in probe.findings if finding not in stopped)]


def _on_links(facts: Mapping[str, NodeFacts], paths: Sequence[ProbePath]) -> Mapping[str, NodeFacts]:
    """Return the facts with only the addresses of the links. A node that has none of them keeps its addresses."""
    used = {end.address for path in paths for end in path.ends}
    restricted = dict(facts)
    for name, node in facts.items():
        own = node.with_only(used)
        if own.interfaces:
            restricted[name] = own
    return restricted


def _as_cause(lost: Finding, predicted: Sequence[Finding], probe: ProbeReport) -> Finding:
    """Return the finding about the firewall at which the probe's packets were lost."""
    node = lost.node or ""
    place = next((finding.place for finding in predicted if finding.node == node), "")
    basis = lost.basis
    # An error of the kernel, or an ICMP error, can also come from IPsec, a cgroup or a host with the same address.
    if lost.certain and not any(cause.node == node and cause.rule for cause in probe.causes):
        basis = inferred(
            f"Run `nft list ruleset` or `iptables-save` on {node}. The firewall is the cause if a rule drops or "
            "rejects the cluster's UDP ports."
        )
    what = f"The firewall on {node} probably drops corosync's packets on {lost.place}."
    if basis.is_certain:
        what = f"The firewall on {node} drops corosync's packets on {lost.place}."
    return replace(
        lost,
        code=HOST_FIREWALL,
        what=what,
        place=place,
        why=lost.what,
        basis=basis,
        about=(Subject(Part.FILTER, node),),
        links=(),  # one finding stands for all links of the node
    )
