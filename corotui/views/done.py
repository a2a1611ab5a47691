"""Renders the last page of the set-up: what was built, and what may fail."""

from collections.abc import Sequence

from corotui.cluster.finding import Severity
from corotui.cluster.phrasing import MAX_NAMES, format_count, format_list
from corotui.conf.document import parse
from corotui.conf.effects import ConfEffects, compute_effects
from corotui.monitor.verdict.model import Trouble
from corotui.setup.source.oldest_release import release_for
from corotui.views.labelled import LabelledText, as_sentence, render_entries
from corotui.views.layout import RenderContext, Row, StyleName
from corotui.views.software import works_with_pacemaker
from corotui.workflow.setup.fencing_stage import FencingStage, fencing_stage, never_fenced_nodes
from corotui.workflow.state import WorkflowState

_FENCING = {
    FencingStage.PROXMOX: "By the watchdog of Proxmox HA.",
    FencingStage.UNCHECKED: "The devices are not checked.",
    FencingStage.UNTESTABLE: "Only a real fencing can test it.",
    FencingStage.UNPROVEN: "The devices respond, but not every node has passed a real fencing.",
    FencingStage.PROVEN: "Every node has passed a real fencing.",
}


def render_built(state: WorkflowState, troubles: Sequence[Trouble], context: RenderContext) -> list[Row]:
    """Return the cluster's present problems, and then its software, links and margins."""
    entries = []
    for trouble in troubles:
        style: StyleName = "broken" if trouble.severity is Severity.ERROR else "needs"
        entries.append(LabelledText("Problem", trouble.sentence, style, glyph=trouble.severity))
    versions = sorted({facts.corosync.version for facts in state.facts.values() if facts.corosync.version})
    software = f"corosync {format_list(versions)}".strip()
    has_pacemaker = any(facts.pacemaker_running for facts in state.facts.values())
    if has_pacemaker:
        software += " and Pacemaker"
    entries.append(LabelledText("Software", f"{software} on {format_list(state.node_names, most=MAX_NAMES)}"))
    effects = compute_effects(parse(state.conf or b""), release=release_for(state.facts, state.cluster.install))
    networks = format_list([str(link.network) for link in state.conf_links.values()])
    protection = "encrypted" if effects.encrypted else "not encrypted"
    entries.append(LabelledText("Network", ", ".join(filter(None, (effects.transport, protection, networks)))))
    if state.ring is not None and state.ring.healthy:  # otherwise a margin may be used up, as the picture shows
        entries.append(LabelledText("May fail", as_sentence(effects.may_fail_words.rstrip("."))))
        entries.append(LabelledText("May fail", _describe_links(effects)))
    stage = fencing_stage(state)
    if stage is FencingStage.UNCHECKED and state.review is not None and not never_fenced_nodes(state):
        stage = FencingStage.PROVEN  # any change of the CIB outdates the check of the devices, but not that result
    if fencing := _FENCING.get(stage):
        entries.append(LabelledText("Fencing", fencing))
    elif not has_pacemaker and works_with_pacemaker(state):
        entries.append(LabelledText("Services", "None. Pacemaker would start them, and move them after a failure."))
    entries.append(LabelledText("Files", f"Keep {state.directory} for later changes.", "context"))
    return render_entries(entries, context)


def _describe_links(effects: ConfEffects) -> str:
    if len(effects.links) <= 1:
        return "The only link must not fail. A second network would protect it."
    return f"{len(effects.links) - 1} of {format_count(len(effects.links), 'link')} may fail."
