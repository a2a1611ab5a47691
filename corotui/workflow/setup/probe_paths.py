"""What a probe of the selected links tests, and whether the last probe still holds. No I/O."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from corotui.conf.document import parse
from corotui.conf.summary import summarize
from corotui.errors import RefusedError
from corotui.setup.network.probe_report import ProbeReport
from corotui.setup.network.probing.observations import ProbePath, configured_paths, on_free_ports, proposed_paths
from corotui.setup.network.probing.transport import configured_transport, proposed_transport
from corotui.setup.source.oldest_release import release_for
from corotui.workflow.setup.link_selection import conf_with_links
from corotui.workflow.state import WorkflowState


def paths_to_probe(state: WorkflowState) -> tuple[ProbePath, ...]:
    """Return the links and ports to probe, taken from the existing or new corosync.conf with the selected links."""
    release = release_for(state.facts, state.cluster.install)
    paths = []
    if state.conf is not None:
        with suppress(RefusedError):
            conf = conf_with_links(state)
            cmap = parse(conf).cmap(release)
            for path in configured_paths(summarize(conf, release), state.facts, state.links):
                transport = configured_transport(cmap, release, path.link, path.ends[0].address.version)
                paths.append(replace(path, transport=transport))
    if not paths:
        proposed = proposed_paths(tuple(state.selected_links.values()), grammar=release.grammar)
        paths = [replace(path, transport=proposed_transport(release)) for path in proposed]
    return on_free_ports(paths, state.facts, state.new_nodes)


def current_probe(probe: ProbeReport | None, paths: Sequence[ProbePath]) -> ProbeReport | None:
    """Return the probe, or None if it has tested other addresses or ports than `paths`, or another transport."""
    if probe is None:
        return None
    tested = [path.identity for path in probe.observations.paths]
    return probe if tested == [path.identity for path in paths] else None
