"""Workflow states of three machines during the set-up."""

from dataclasses import replace

from corotui.conf.document import parse
from corotui.conf.generate import ClusterSpec, NodeSpec, generate_conf
from corotui.setup.network.probe_report import report_probe
from corotui.workflow.setup.findings import evaluate_state
from corotui.workflow.setup.next_action import main_action
from corotui.workflow.setup.probe_paths import paths_to_probe
from tests.support.simulated_probe import simulate
from tests.support.states import NAMES, checked, facts, plan, workflow_state


def conf_of(name, *numbers):
    return generate_conf(ClusterSpec(name, tuple(NodeSpec(f"node{n}", n, (f"10.77.0.{n}",)) for n in numbers)))


KNET = conf_of("db", 1, 2, 3)
UDPU = KNET.replace(b"knet", b"udpu").replace(b"aes256", b"none").replace(b"sha256", b"none")


def evaluated(state, known_digests=()):
    return replace(state, **evaluate_state(state, known_digests))


def machines(conf=KNET, **node3):
    """Return the state of three sound machines, with these changes to the facts of node3."""
    base = workflow_state()
    nodes = [replace(node, facts=checked(node.facts)) for node in base.nodes]
    nodes[2] = replace(nodes[2], facts=replace(nodes[2].facts, **node3))
    return evaluated(replace(base, nodes=tuple(nodes), conf=conf, plan=plan()))


def probed(state, faults=(), **options):
    seen = replace(simulate(3, faults, **options), paths=paths_to_probe(state))
    return evaluated(replace(state, probe=report_probe(seen, parse(KNET), NAMES, state.facts)))


def corosync(conf, running=1):
    return facts("node3", running=running, conf=conf.decode()).corosync


def enter(state, step):
    return main_action(replace(state, step=step)).kind
