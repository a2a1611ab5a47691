"""Compare corotui with Pacemaker's scheduler on a folder of CIBs, such as cts/scheduler/xml of Pacemaker's source.

For each CIB, the interruptions, migrations and fencings that corotui reads from the transition graph are compared with
the summary that `crm_simulate` prints. With --reasons, the doctor runs on a random sample of the resulting states in
which a service is down, and its reasons are printed for grading.
"""

import argparse
import asyncio
import json
import os
import random
import re
import subprocess
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from corotui.errors import CorotuiError
from corotui.ssh.shell import CommandResult
from corotui.stack.pacemaker.cib_xml import CibCopy, parse_cib
from corotui.stack.pacemaker.files import CibFile
from corotui.stack.pacemaker.graph import ActionKind
from corotui.stack.pacemaker.offline import load_cluster, local_shell
from corotui.stack.pacemaker.scenario import Scenario
from corotui.stack.pacemaker.services import ServiceState
from corotui.stack.pacemaker.simulation import Simulation, simulate
from tests.support.cibs import diagnose_cib
from tests.support.pacemaker_tools import RELEASES, path_with_tools

_LINE = re.compile(r" *\* (\S+) +(?:\((\w+)\) (\S+).*|(\S+) +\( (.*?) \).*)")
_ROLES = {"Promoted", "Unpromoted", "Master", "Slave", "Stopped", "Started", "->"}
_OUTAGE_CODES = ("resource-", "node-standby", "node-maintenance", "node-unclean", "pacemaker-m", "ticket-")

Effect = tuple[str, str, str]
"""The kind of effect, the resource and the node."""


class RecordingShell:
    """Runs commands on this machine, and keeps the CIB of each transition that is simulated."""

    def __init__(self) -> None:
        self._shell = local_shell()
        self.node = self._shell.node
        self.inputs: list[bytes] = []

    async def run(self, command: str, **options: Any) -> CommandResult:
        self.inputs.append(options["stdin"].split(b"\n")[1])
        return await self._shell.run(command, **options)


def printed_effects(inputs: list[bytes], devices: set[str]) -> set[Effect]:
    """Return the effects in the summaries that `crm_simulate` prints for these CIBs."""
    effects: set[Effect] = set()
    with TemporaryDirectory() as folder:
        for cib in inputs:
            Path(folder, "cib.xml").write_bytes(cib)
            environment = {**os.environ, "CIB_shadow_dir": folder}
            words = ["crm_simulate", "--run", "-x", "cib.xml"]
            output = subprocess.run(words, cwd=folder, env=environment, capture_output=True, text=True, check=True)
            summary = output.stdout.partition("Transition Summary:")[2]
            effects |= {effect for line in summary.splitlines() if (effect := _effect(line, devices))}
    return effects


def _effect(line: str, devices: set[str]) -> Effect | None:
    match = _LINE.fullmatch(line)
    if match is None or line.endswith(("(blocked)", " blocked")):
        return None
    if match[1] == "Fence":
        return ("unfence" if match[2] == "on" else "fence", "", match[3])
    resource = (match[4] or "").partition(":")[0]
    nodes = [word for word in (match[5] or "").split() if word not in _ROLES]
    if resource in devices or not nodes or match[1] == "Start" or (match[1] == "Promote" and len(nodes) == 1):
        return None
    return ({"Migrate": "migrate", "Reload": "reload"}.get(match[1], "interrupt"), resource, nodes[0])


def predicted_effects(simulation: Simulation) -> set[Effect]:
    kinds = {ActionKind.FENCE, ActionKind.UNFENCE, ActionKind.MIGRATE, ActionKind.RELOAD}
    return {
        (action.kind.value if action.kind in kinds else "interrupt", action.resource, action.node)
        for action in simulation.actions
        if action.interrupts or action.kind in kinds
    }


def _unmatched(effects: set[Effect], others: set[Effect]) -> list[Effect]:
    """Return the effects that `others` lacks.

    If a resource is active on several nodes, the summary has one line for it and names only one of them. Interruptions
    are therefore matched by resource, and differences in their nodes are listed separately.
    """
    interrupted = {resource for kind, resource, _ in others if kind == "interrupt"}
    return sorted(effect for effect in effects - others if effect[0] != "interrupt" or effect[1] not in interrupted)


@dataclass
class Result:
    """The comparison for one input."""

    skipped: str = ""
    expected: set[Effect] = field(default_factory=set)
    predicted: set[Effect] = field(default_factory=set)
    outage: CibCopy | None = None
    """The CIB after the transition, if it has quorum and a service is down."""


async def compare(path: Path) -> Result:
    cib = parse_cib(await asyncio.to_thread(path.read_bytes))
    if cib is None:
        return Result("not a CIB")
    recorder = RecordingShell()
    try:
        simulation = await simulate(recorder, cib, Scenario())
    except CorotuiError as error:
        return Result(error.what)
    expected = await asyncio.to_thread(printed_effects, recorder.inputs, {device.name for device in cib.config.devices})
    after = simulation.after
    is_down = after.quorate and any(service.state is ServiceState.DOWN for service in after.services)
    outage = CibCopy(simulation.cib.xml) if is_down and simulation.cib.history.online else None
    return Result("", expected, predicted_effects(simulation), outage)


async def compare_all(paths: list[Path]) -> dict[str, Result]:
    slots = asyncio.Semaphore(os.cpu_count() or 1)

    async def limited(path: Path) -> Result:
        async with slots:
            return await compare(path)

    results = await asyncio.gather(*map(limited, paths))
    return {path.stem: result for path, result in zip(paths, results, strict=True)}


async def first_reason(name: str, cib: CibCopy) -> str:
    shell = local_shell()
    findings = await diagnose_cib(await load_cluster(shell, CibFile(name, cib)))
    return next((finding.what for finding in findings if finding.code.startswith(_OUTAGE_CODES)), "")


def _by_input(results: dict[str, Result], select: Callable[[Result], object]) -> dict[str, object]:
    return {name: found for name, result in results.items() if (found := select(result))}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--pacemaker", choices=RELEASES, default="2.1")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="use only these inputs")
    parser.add_argument("--reasons", type=int, default=0, metavar="COUNT", help="print this many random reasons")
    parser.add_argument("--seed", type=int, default=0)
    args = parser.parse_args()
    os.environ["PATH"] = path_with_tools(args.pacemaker)
    paths = [path for path in sorted(args.folder.glob("*.xml")) if not args.only or path.stem in args.only]
    results = asyncio.run(compare_all(paths))
    outages = [(name, result.outage) for name, result in results.items() if result.outage is not None]
    sample = random.Random(args.seed).sample(outages, min(args.reasons, len(outages)))
    summary = {
        "inputs": len(results),
        "skipped": _by_input(results, lambda result: result.skipped),
        "expected": Counter(effect[0] for result in results.values() for effect in result.expected),
        "missed": _by_input(results, lambda result: _unmatched(result.expected, result.predicted)),
        "additional": _by_input(results, lambda result: _unmatched(result.predicted, result.expected)),
        "different nodes": _by_input(results, lambda result: sorted(result.expected ^ result.predicted)),
        "inputs with a service down": len(outages),
        "reasons": {name: asyncio.run(first_reason(name, cib)) for name, cib in sample},
    }
    print(json.dumps(summary, indent=1))


if __name__ == "__main__":
    main()
