"""Write short logs for the incident analysis."""

from corotui.diagnosis.incidents.analysis import analyse
from corotui.diagnosis.incidents.model import Incident
from corotui.logs.model import LogLine, LogSet, LogSource, NodeLogs
from corotui.logs.parser import parse_events

START = 1_790_000_000.0
NAMES = {1: "a", 2: "b", 3: "c"}
_PROGRAMS = {name: f"pacemaker-{name}" for name in ("controld", "schedulerd", "fenced")}


def log_set(*texts: str, nodes: str = "abc", skew: dict[str, float] | None = None) -> LogSet:
    """Return the events of lines with the form "SECONDS NODES PROGRAM TEXT". Each letter of NODES is a node.

    Only the logs of `nodes` are included. They begin an hour before second 0.
    """
    lines = []
    for row in filter(str.strip, "\n".join(texts).splitlines()):
        seconds, writers, program, text = row.split(maxsplit=3)
        for node in set(writers) & set(nodes):
            at = START + float(seconds) + (skew or {}).get(node, 0.0)
            lines.append(LogLine(at, node, _PROGRAMS.get(program, program), text, source="journal"))
    lines.sort(key=lambda line: (line.at, line.node))
    last = {node: max((line.at for line in lines if line.node == node), default=START) for node in nodes}
    logs = tuple(NodeLogs(node, (LogSource("journal", START - 3600, last[node]),)) for node in nodes)
    return LogSet(tuple(parse_events(lines)), logs, NAMES)


def only_incident(*texts: str, nodes: str = "abc", skew: dict[str, float] | None = None) -> Incident:
    """Return the incident in the lines. Fail if there is not exactly one."""
    incidents = analyse(log_set(*texts, nodes=nodes, skew=skew)).incidents
    assert len(incidents) == 1, [(incident.kind, incident.start - START) for incident in incidents]
    return incidents[0]


def shifted(text: str, seconds: float) -> str:
    """Return the lines with later times."""
    rows = (row.split(maxsplit=1) for row in text.splitlines() if row.strip())
    return "\n".join(f"{float(at) + seconds} {rest}" for at, rest in rows)
