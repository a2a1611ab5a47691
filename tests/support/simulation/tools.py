"""Pacemaker's real tools on the simulated CIB.

The scheduler needs only the order of operations. Times and counters are therefore normalized before a tool runs, so
that equal states have one remembered result.
"""

import re
import subprocess
import tempfile
import time
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from xml.etree import ElementTree as ET

from tests.support.pacemaker_tools import for_release, tools_folder, tools_root
from tests.support.simulation.memory import remembered

SCHEMA = "pacemaker-3.9"
_LONG_AGO = "1700000000"
_END = re.compile(r' end="([^"]*)"')
_MOVE_START = re.compile(r'-since-\d+"')
_VOLATILE = re.compile(r'( epoch| num_updates| last-rc-change|name="(?:shutdown|last-failure-[^"]*)" value)="\d+"')
_TRANSITION = re.compile(r'( transition-(?:key="|magic="[^";]*;))\d+:\d+:')
_UNCHECKED = 'validate-with="none"'  # validation takes half of a tool's time, and cibadmin has done it
_CHECKED = f'validate-with="{SCHEMA}"'


@dataclass(frozen=True)
class ToolResult:
    code: int
    output: str
    errors: str
    files: dict[str, str]


@remembered(lambda version, *_: tools_root(version))
def run_on_cib(version: str, cib: str, words: tuple[str, ...], stdin: str = "") -> ToolResult:
    """Run a tool on cib.xml. The result has the files that the tool has written."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        Path(folder, "cib.xml").write_text(for_release(version, cib))
        done = subprocess.run(
            [tools_folder(version) / words[0], *words[1:]],
            cwd=folder,
            env={"CIB_file": f"{folder}/cib.xml", "CIB_shadow_dir": folder},
            input=stdin,
            capture_output=True,
            text=True,
            check=False,
        )
        files = {path.name: _compact(path.read_text()) for path in Path(folder).glob("*.xml")}
    return ToolResult(done.returncode, _compact(done.stdout), done.stderr, files)


def _compact(xml: str) -> str:
    return re.sub(r">\s+<", "><", xml)


def _without_times(cib: str, now: float) -> str:
    """The tools use the real clock, so each date rule is decided beforehand."""
    today = time.strftime("%Y-%m-%d %H:%M:%SZ", time.gmtime(now))
    return _without_counters(_END.sub(lambda end: ' end="2999-01-01"' if end[1] > today else ' end="2000-01-01"', cib))


@lru_cache(1000)
def _without_counters(cib: str) -> str:
    cib = _MOVE_START.sub(f'-since-{_LONG_AGO}"', cib)
    return _VOLATILE.sub(rf'\1="{_LONG_AGO}"', _TRANSITION.sub(r"\g<1>1:1:", cib))


def _histories(root: ET.Element) -> dict[tuple[str, str], ET.Element]:
    states = root.iterfind("status/node_state")
    return {(state.get("id"), item.get("id")): item for state in states for item in state.iter("lrm_resource")}


def _calls(history: ET.Element | tuple) -> list[int]:
    return sorted({int(entry.get("call-id")) for entry in history} - {-1})


@lru_cache(5000)
def _renumbered(cib: str) -> str:
    root = ET.fromstring(cib.replace(_CHECKED, _UNCHECKED))
    for name in ("cib-last-written", "update-origin", "update-client", "update-user"):
        root.attrib.pop(name, None)
    for history in _histories(root).values():
        ranks = {str(call): str(rank) for rank, call in enumerate(_calls(history), 1)}
        for entry in history:
            entry.set("call-id", ranks.get(entry.get("call-id"), "-1"))
    return ET.tostring(root, encoding="unicode")


def status(version: str, cib: str, now: float) -> str:
    """Return the XML of crm_mon."""
    result = run_on_cib(version, _renumbered(_without_times(cib, now)), ("crm_mon", "--output-as=xml", "--inactive"))
    assert result.code == 0, result.errors
    return result.output


def _simulate(version: str, timeless: str) -> ToolResult:
    words = ("crm_simulate", "-Q", "-S", "-x", "cib.xml", "-G", "graph.xml", "-O", "next.xml")
    return run_on_cib(version, _renumbered(timeless), words)


def graph(version: str, cib: str, now: float) -> str:
    """Return the transition graph that the scheduler computes."""
    return _simulate(version, _without_times(cib, now)).files["graph.xml"]


def after_transition(version: str, cib: str, now: float) -> str | None:
    """Return the CIB that `crm_simulate --simulate` writes, or None if the tool fails."""
    return _after_transition(version, _without_times(cib, now))


@lru_cache(5000)
def _after_transition(version: str, timeless: str) -> str | None:
    result = _simulate(version, timeless)
    if result.code:
        return None
    root = ET.fromstring(result.files["next.xml"].replace(_UNCHECKED, _CHECKED))
    before = _histories(ET.fromstring(timeless))
    for place, history in _histories(root).items():
        calls = _calls(before.get(place, ()))
        for entry in history:
            rank = int(entry.get("call-id"))
            if rank > len(calls):
                entry.set("call-id", str(max(calls, default=0) + rank - len(calls)))
            elif rank > 0:
                entry.set("call-id", str(calls[rank - 1]))
    return ET.tostring(root, encoding="unicode")
