"""Compare corotui with Pacemaker's scheduler on a folder of CIBs, such as cts/scheduler/xml of Pacemaker's source.

For each CIB, the interruptions, migrations and fencings that corotui reads from the transition graph are compared with
the summary that `crm_simulate` prints. With --reasons, the doctor also runs on the state after the transition, and a
random sample of its reasons is printed for grading.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import random
import re
import subprocess
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from corotui.doctor.from_cib import diagnose_cib
from corotui.errors import CorotuiError
from corotui.pacemaker.cib_xml import parse_cib
from corotui.pacemaker.files import CibFile
from corotui.pacemaker.graph import ActionKind
from corotui.pacemaker.offline import load_cluster, local_shell
from corotui.pacemaker.scenario import Scenario
from corotui.pacemaker.services import ServiceState
from corotui.pacemaker.simulation import Simulation, simulate
from corotui.ssh.shell import CommandResult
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


async def examine(path: Path, with_reasons: bool) -> dict[str, object]:
    shell = local_shell()
    cib = parse_cib(await asyncio.to_thread(path.read_bytes))
    if cib is None:
        return {"skipped": "not a CIB"}
    recorder = RecordingShell()
    simulation = await simulate(recorder, cib, Scenario())
    expected = await asyncio.to_thread(printed_effects, recorder.inputs, {device.name for device in cib.config.devices})
    predicted = predicted_effects(simulation)
    result: dict[str, object] = {
        "expected": sorted(expected),
        "missed": _unmatched(expected, predicted),
        "additional": _unmatched(predicted, expected),
        "other nodes": sorted(effect for effect in expected ^ predicted if effect[0] == "interrupt"),
    }
    if with_reasons and simulation.cib.history.online:
        cluster = await load_cluster(shell, CibFile(path.stem, simulation.cib))
        findings = await diagnose_cib(shell, cluster)
        result["findings"] = [f"{finding.severity}: {finding.code}: {finding.what}" for finding in findings]
        if cluster.state.quorate and any(service.state is ServiceState.DOWN for service in cluster.state.services):
            result["reason"] = next((item.what for item in findings if item.code.startswith(_OUTAGE_CODES)), "")
    return result


async def examine_all(paths: list[Path], with_reasons: bool) -> dict[str, dict]:
    slots = asyncio.Semaphore(os.cpu_count() or 1)

    async def limited(path: Path) -> dict[str, object]:
        async with slots:
            try:
                return await examine(path, with_reasons)
            except CorotuiError as error:
                return {"skipped": error.what}

    results = await asyncio.gather(*map(limited, paths))
    return {path.stem: result for path, result in zip(paths, results, strict=True)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("--pacemaker", choices=RELEASES, default="2.1")
    parser.add_argument("--only", nargs="+", metavar="NAME", help="use only these inputs")
    parser.add_argument("--reasons", type=int, default=0, metavar="COUNT", help="print this many random reasons")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--details", type=Path, metavar="FILE", help="write the result of each input to FILE")
    args = parser.parse_args()
    os.environ["PATH"] = path_with_tools(args.pacemaker)
    paths = [path for path in sorted(args.folder.glob("*.xml")) if not args.only or path.stem in args.only]
    results = asyncio.run(examine_all(paths, bool(args.reasons)))
    if args.details:
        args.details.write_text(json.dumps(results, indent=1))
    reasons = [(name, result["reason"]) for name, result in results.items() if "reason" in result]
    summary = {
        "inputs": len(results),
        "skipped": {name: result["skipped"] for name, result in results.items() if "skipped" in result},
        "expected": Counter(effect[0] for result in results.values() for effect in result.get("expected", ())),
        **{
            key: {name: result[key] for name, result in results.items() if result.get(key)}
            for key in ("missed", "additional", "other nodes")
        },
        "inputs with a service down": len(reasons),
        "reasons": dict(random.Random(args.seed).sample(reasons, min(args.reasons, len(reasons)))),
    }
    print(json.dumps(summary, indent=1))


if __name__ == "__main__":
    main()
