"""Derive the possible links and the findings for each step from the facts of the nodes. No I/O."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from corotui.changes.config.model import Plan
from corotui.cluster.basis import SEEN
from corotui.cluster.finding import (
    CLONED_NODE,
    MACHINE_TWICE,
    NAME_OF_OTHER_NODE,
    NAMES_ALIKE,
    NOT_ROOT,
    RUNNING_CLUSTER,
    SIMILAR_NAMES_EXPLANATION,
    Finding,
    Remedy,
    Severity,
    by_severity,
)
from corotui.cluster.gaps import Topic
from corotui.cluster.lookalikes import lookalike_messages
from corotui.cluster.model import Install
from corotui.conf.constants import BASE_PORT
from corotui.conf.document import conf_nodes, parse, ring_addresses
from corotui.conf.effects import effective_ip_version, effective_transport
from corotui.conf.summary import ring_ports, summarize
from corotui.engine.approve.refusal import Override, Refusal
from corotui.setup.network import findings as network
from corotui.setup.network.own_entry import own_entry_findings
from corotui.setup.network.proposals import propose_links
from corotui.setup.network.shared_interfaces import shared_interface_findings
from corotui.setup.prerequisites import checks as prerequisites
from corotui.setup.prerequisites import other_clusters
from corotui.setup.prerequisites.bonds import bond_findings
from corotui.setup.prerequisites.corosync import conf_diagnostics, has_cluster_conf
from corotui.setup.prerequisites.table import PREREQUISITE_CODES
from corotui.setup.source.oldest_release import release_for
from corotui.stack.facts.model import NodeFacts
from corotui.workflow.setup.draft_conf import is_draft_outdated, listed_machines, lists_other_machines
from corotui.workflow.setup.link_firewalls import network_test_findings
from corotui.workflow.setup.link_selection import (
    chosen_link_findings,
    link_addresses,
    links_of_conf,
    old_release_findings,
)
from corotui.workflow.setup.probe_paths import current_probe, paths_to_probe
from corotui.workflow.state import StateChanges, Step, WorkflowState


def evaluate_state(state: WorkflowState, known_digests: Collection[str] = ()) -> StateChanges:
    """Return the possible links and the findings, derived from the node facts, the cluster directory's files, the
    operator's choices and the last network probe. `known_digests` are the checksums of the generations."""
    facts = state.facts
    conf = state.conf
    install = state.cluster.install
    if not facts and conf is None:
        return {
            "links": (),
            "chosen_links": (),
            "conf_links": {},
            "findings_by_step": {},
            "probe": None,
            "new_nodes": (),
        }
    of_other_clusters = list(other_clusters.findings(facts, state.cluster.name, conf, known_digests))
    of_other_clusters += list(clone_findings(state, [finding.node or "" for finding in of_other_clusters]))
    unconfigured = unconfigured_nodes(state, [finding.node or "" for finding in of_other_clusters])
    links = propose_links(facts, state.chosen_links) if facts else ()
    conf_links = links_of_conf(conf, facts, links, release_for(facts, install))
    known = {link.network for link in (*links, *conf_links.values())}
    chosen = tuple(network for network in state.chosen_links if network in known)
    state = replace(state, links=links, chosen_links=chosen, conf_links=conf_links)
    state = replace(state, new_nodes=new_nodes(state, unconfigured))
    paths = paths_to_probe(state)
    probe = current_probe(state.probe, paths)
    is_complete = all(node.facts is not None and node.facts.has_read(Topic.ADDRESSES) for node in state.nodes)
    # A node without facts seems to have no address, which would make every link unusable.
    unusable = (chosen_link_findings(links, chosen) or old_release_findings(state)) if is_complete else ()
    release = release_for(facts, install)
    transport = effective_transport(parse(conf or b"").cmap(release), release)
    findings = collect_findings(
        facts,
        install,
        conf,
        (*network_test_findings(facts, paths, transport, probe), *unusable),
        latency_ms=probe.latency_ms if probe is not None else None,
        is_complete=is_complete,
        proposed_ports=tuple(path.port for path in paths),
        new=unconfigured,
    )
    for finding in of_other_clusters:
        step = _step_of(finding)
        findings[step] = by_severity([*findings[step], finding])
    return {
        "links": links,
        "chosen_links": chosen,
        "conf_links": conf_links,
        "findings_by_step": findings,
        "probe": probe,
        "new_nodes": state.new_nodes,
        "has_outdated_nodelist": is_draft_outdated(state) and lists_other_machines(state),
    }


def _step_of(finding: Finding) -> Step:
    """Return the step that handles a finding about a node."""
    # These need another login, name or node.
    if finding.code in (NOT_ROOT, RUNNING_CLUSTER, CLONED_NODE, MACHINE_TWICE, NAME_OF_OTHER_NODE):
        return Step.NODES
    return Step.PREREQUISITES if finding.code in PREREQUISITE_CODES else Step.SOFTWARE


def collect_findings(
    facts: Mapping[str, NodeFacts],
    install: Install,
    conf: bytes | None,
    probe_findings: tuple[Finding, ...] = (),
    *,
    latency_ms: float | None = None,
    is_complete: bool = True,
    proposed_ports: tuple[int, ...] = (),
    new: Collection[str] = (),
) -> dict[Step, tuple[Finding, ...]]:
    """Return all findings, grouped by step. Within each step, the most severe findings come first.

    `probe_findings` come from the firewalls, the last UDP probe and the chosen links. `latency_ms` is the longest
    round-trip time in that probe. `is_complete` is True if `facts` covers every node of the cluster. `proposed_ports`
    are checked if there is no corosync.conf yet. The nodes in `new` have not run this cluster yet.
    """
    document = parse(conf or b"")
    release = release_for(facts, install)
    used = ring_addresses(document)
    ip_version = effective_ip_version(document.cmap(release), release)
    addressed = {name: own for name, own in facts.items() if own.has_read(Topic.ADDRESSES)}
    is_complete = is_complete and len(addressed) == len(facts)
    names_and_links = tuple(network.unread_address_findings(facts))
    if addressed:
        names_and_links += network.findings(addressed, used, is_complete=is_complete, ip_version=ip_version)
    shared = shared_interface_findings(facts, link_addresses(document, facts))
    ports = ring_ports(summarize(conf, release)) if conf is not None else proposed_ports
    by_step: dict[Step, tuple[Finding, ...]] = {Step.NODES: (), Step.PREREQUISITES: (), Step.SOFTWARE: ()}
    of_nodes = prerequisites.findings(facts, install, ports or (BASE_PORT,), new)
    # A machine that is listed twice also has the name of its other entry.
    if release.grammar >= 3 and not any(finding.code == MACHINE_TWICE for finding in of_nodes):
        listed = list(facts) if conf is None else [node.name for node in conf_nodes(document) if node.name]
        of_nodes = by_severity([*of_nodes, *own_entry_findings(addressed, listed, new)])
    for finding in of_nodes:
        by_step[_step_of(finding)] += (finding,)
    return {
        **by_step,
        Step.NETWORK: by_severity([*names_and_links, *bond_findings(facts, used), *shared, *probe_findings]),
        Step.CONFIGURATION: conf_findings(conf, facts, install, latency_ms),
    }


def with_refusals(plan: Plan, facts: Mapping[str, NodeFacts], install: Install, *, is_complete: bool) -> Plan:
    """Return the plan with a refusal for each kind of configuration or network error that `corotui check` finds.

    Addresses that a node lacks are left to the planner, because a reload may not need them.
    """
    refused = {refusal.what for refusal in plan.refusals}
    by_step = collect_findings(facts, install, plan.conf, is_complete=is_complete)
    by_code: dict[str, dict[str, None]] = {}
    misnamed = [finding for finding in by_step[Step.NODES] if finding.code == NAME_OF_OTHER_NODE]
    for finding in (*by_step[Step.CONFIGURATION], *misnamed, *by_step[Step.NETWORK]):
        text = f"{finding.place}: {finding.what}" if finding.place.startswith("corosync.conf:") else finding.what
        if finding.severity is Severity.ERROR and finding.code != "conf-address-elsewhere" and text not in refused:
            by_code.setdefault(finding.code, {})[text] = None
    flags = " ".join(f"--allow-finding {code}" for code in by_code)
    next_step = f"Run `corotui check` for the fix, or use {flags} to proceed."
    refusals = [Refusal(code, " ".join(by_code[code]), None, next_step, Override.FINDING) for code in by_code]
    warnings = tuple(text for text in plan.warnings if not any(text in texts for texts in by_code.values()))
    return replace(plan, failed_checks=(*plan.failed_checks, *refusals), warnings=warnings)


def conf_findings(
    conf: bytes | None, facts: Mapping[str, NodeFacts], install: Install, latency_ms: float | None = None
) -> tuple[Finding, ...]:
    """Return the findings for corosync.conf in line order, checked against the installed or planned release."""
    if conf is None:
        return ()
    release = release_for(facts, install)
    document = parse(conf)
    in_file = [node.name for node in conf_nodes(document) if node.name]
    known_alike = set(lookalike_messages(facts, "Names of nodes"))  # `network.findings` reports these
    alike = [
        sentence for sentence in lookalike_messages([*facts, *in_file], "Names of nodes") if sentence not in known_alike
    ]
    return (
        *(
            Finding(
                Severity.WARNING,
                NAMES_ALIKE,
                sentence,
                place="corosync.conf",
                why=SIMILAR_NAMES_EXPLANATION,
                basis=SEEN,
            )
            for sentence in alike
        ),
        *conf_diagnostics(document, release, facts, latency_ms),
    )


def unconfigured_nodes(state: WorkflowState, foreign: Collection[str]) -> tuple[str, ...]:
    """Return the nodes that do not belong to the cluster yet. `foreign` have the corosync.conf of another cluster."""
    added = () if state.member_edit is None else state.member_edit.added
    found = []
    for name, facts in state.facts.items():
        is_bare = not has_cluster_conf(facts) and facts.has_read(Topic.CONF)
        if is_bare and facts.corosync.running and facts.corosync.conf is None:
            continue  # a member whose file was deleted
        if is_bare or name in foreign or name in added or _is_left_out(state, name, foreign):
            found.append(name)
    return tuple(found)


def _is_left_out(state: WorkflowState, name: str, foreign: Collection[str]) -> bool:
    """True if a stopped node has a file of this cluster, but the members do not list it, as after its removal."""
    if state.facts[name].corosync.running:
        return False
    for member, facts in state.facts.items():
        if facts.corosync.running and has_cluster_conf(facts) and member not in foreign:
            document = parse(facts.corosync.conf_bytes)
            listed = listed_machines(state, document)
            # An entry that matches no machine may be this node, with the address that it had before.
            return bool(listed) and None not in listed and name not in listed
    return False


def clone_findings(state: WorkflowState, foreign: Collection[str]) -> Iterator[Finding]:
    """Yield an error for each node that runs this cluster's corosync.conf, although the file does not list it."""
    added = () if state.member_edit is None else state.member_edit.added
    for name, facts in state.facts.items():
        if name in foreign or not (facts.corosync.running and has_cluster_conf(facts)):
            continue
        document = parse(facts.corosync.conf_bytes)
        listed = listed_machines(state, document)
        if not listed or name in listed or not facts.has_read(Topic.ADDRESSES):
            continue
        # Another node may have this node's address too, so look for its entry without the others.
        alone = replace(state, nodes=tuple(node for node in state.nodes if node.name == name))
        if name in listed_machines(alone, document):
            continue
        # A member may have lost its address. Its entry then has its name, or matches no machine.
        may_be_member = None in listed or any(entry.name == name for entry in conf_nodes(document))
        if may_be_member and name not in added:
            continue
        manual = (
            f"On {name}, run `systemctl disable --now pacemaker; systemctl disable --now corosync`. If it has the host "
            "name of a member, change that too."
        )
        yield Finding(
            Severity.ERROR,
            CLONED_NODE,
            f"{name} runs corosync with a copy of this cluster's corosync.conf, which does not list it.",
            node=name,
            why="It is probably a clone of a member, and uses that member's node ID.",
            remedies=(Remedy(f"stop corosync on {name}", manual=manual),),
            basis=SEEN,
        )


def new_nodes(state: WorkflowState, unconfigured: Collection[str]) -> tuple[str, ...]:
    """Return the nodes in `unconfigured` if any other node is running the cluster."""
    is_running = any(facts.corosync.running for name, facts in state.facts.items() if name not in unconfigured)
    return tuple(unconfigured) if is_running else ()
