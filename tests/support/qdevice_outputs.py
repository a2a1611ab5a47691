"""Quorum device output recorded on real nodes."""

import json
from pathlib import Path

from corotui.monitor.quorum_device.qdevice import QdeviceReport, parse_report
from corotui.ssh.remote_script import OutputSection

FOLDER = Path(__file__).parents[1] / "fixtures" / "qdevice"
NAMES = ("node1", "node2", "node3")


def qdevice_sections(case: str, node: str) -> dict[str, OutputSection]:
    """Return the sections that a node printed, by name."""
    recorded = json.loads((FOLDER / f"{case}.json").read_text())[node]
    return {name: OutputSection(text, code) for name, (code, text) in recorded.items()}


def qdevice_reports(case: str) -> list[QdeviceReport]:
    """Return the report of each recorded node."""
    nodes = json.loads((FOLDER / f"{case}.json").read_text())
    return [parse_report(node, qdevice_sections(case, node)) for node in nodes]
