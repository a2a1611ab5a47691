"""The lines of whole incidents, from which tests put a long log together. See `incident_logs.py` for their form."""

import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path

from corotui.logs.model import LogSet
from corotui.logs.parser import parse_events
from tests.support.incident_logs import START, shifted

_TRANSITION = """
0.2 a schedulerd Calculated transition 1, saving inputs in /var/lib/pacemaker/pengine/pe-input-1.bz2
2.5 a controld State transition S_TRANSITION_ENGINE -> S_IDLE
"""
_B_IS_LOST = """
4 ac corosync A processor failed, forming new configuration: token timed out (4000ms), waiting 4800ms
9 ac corosync A new membership (1.40) was formed. Members left: 2
9 ac corosync Failed to receive the leave message. failed: 2
10 a schedulerd Cluster node b will be fenced: peer is no longer part of the cluster
"""
_B_JOINS = "42 ac corosync A new membership (1.44) was formed. Members joined: 2\n"
_B_BOOTS = f"""
30 b kernel Linux version 6.1.0
40 b corosync Corosync Cluster Engine 3.1.9 starting up
{_B_JOINS}
43 b pacemakerd Starting Pacemaker 3.0.0
"""


def fenced(at: float, *, returns: bool = True) -> str:
    """Node b is lost and fenced."""
    result = "20 a fenced Operation 'reboot' [7] targeting b using ipmi returned 0\n"
    return shifted(_B_IS_LOST + result + (_B_BOOTS if returns else ""), at)


def unfenced(at: float) -> str:
    """Node b is lost, cannot be fenced, and returns."""
    result = "20 a fenced Operation 'reboot' targeting b by a for pacemaker-controld.9@a: Error occurred\n"
    return shifted(_B_IS_LOST + result + _B_JOINS, at)


def stopped(at: float, *, user: str = "", returns: bool = False) -> str:
    """corosync is stopped on c."""
    lines = [
        "0 c corosync [MAIN  ] Node was shut down by a signal",
        "0.3 ab corosync A new membership (1.48) was formed. Members left: 3",
    ]
    if user:
        lines.insert(0, f"0 c sudo {user} : PWD=/ ; USER=root ; COMMAND=/bin/systemctl stop corosync")
    if returns:
        lines.append("2 c corosync Corosync Cluster Engine 3.1.9 starting up")
        lines.append("3 ab corosync A new membership (1.4c) was formed. Members joined: 3")
    return shifted("\n".join(lines), at)


def failed(at: float, resource: str = "db", *, restarts: bool = True, moves: bool = False) -> str:
    """A resource fails on b. It is started there again, or on a if it moves."""
    node = "a" if moves else "b"
    lines = [
        f"0 b controld Result of monitor operation for {resource} on b: not running",
        f"0.1 a schedulerd Actions: Recover {resource} ( b )",
        f"1 b controld Result of stop operation for {resource} on b: ok",
    ]
    if restarts:
        lines.append(f"2 {node} controld Result of start operation for {resource} on {node}: ok")
    return shifted("\n".join(lines) + _TRANSITION, at)


def moved(at: float, resource: str) -> str:
    """A resource moves from a to b."""
    lines = f"""
    0.1 a schedulerd Actions: Move {resource} ( a -> b )
    1 a controld Result of stop operation for {resource} on a: ok
    2 b controld Result of start operation for {resource} on b: ok
    """
    return shifted(lines + _TRANSITION, at)


def renamed(logs: LogSet, names: Mapping[str, str]) -> LogSet:
    """Return the logs with other names for the nodes a, b and c."""
    lines = []
    for event in logs.events:
        text = re.sub(r"\b[abc]\b(?! signal)", lambda match: names[match[0]], event.line.text)
        lines.append(replace(event.line, node=names[event.node], text=text))
    nodes = tuple(replace(node, node=names[node.node]) for node in logs.nodes)
    return LogSet(tuple(parse_events(lines)), nodes, {key: names[name] for key, name in logs.node_names.items()})


def write_log(path: Path, *texts: str) -> Path:
    """Write the lines of all nodes as one system log."""
    lines = []
    for row in filter(str.strip, "\n".join(texts).splitlines()):
        seconds, nodes, program, text = row.split(maxsplit=3)
        tag = f"pacemaker-{program}" if program in ("controld", "schedulerd", "fenced") else program
        stamp = datetime.fromtimestamp(START + float(seconds), UTC).isoformat(timespec="microseconds")
        lines += [f"{stamp} {node} {tag}[9]: {text}\n" for node in nodes]
    path.write_text("".join(sorted(lines, key=lambda line: line.split()[0])))
    return path
