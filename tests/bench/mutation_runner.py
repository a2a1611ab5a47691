"""Runs pytest for the mutation benchmark. Reads a request from a JSON file, and replaces it with the results."""

from __future__ import annotations

import json
import sys
from collections import Counter
from pathlib import Path

import coverage
import pytest


class Recorder:
    """A pytest plugin that runs the tests of `order`, or all tests, and records their results."""

    def __init__(self, order: list[str], tracer: coverage.Coverage | None) -> None:
        self._order = order
        self._tracer = tracer
        self.seconds: Counter[str] = Counter()
        self.failed: list[str] = []

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        if self._order:
            by_name = {item.nodeid: item for item in items}
            items[:] = [by_name[name] for name in self._order if name in by_name]

    def pytest_runtest_logstart(self, nodeid: str) -> None:
        if self._tracer:
            self._tracer.switch_context(nodeid)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.seconds[report.nodeid] += report.duration
        if report.failed:
            self.failed.append(report.nodeid)


def main(exchange: Path) -> None:
    request = json.loads(exchange.read_text())
    tracer = None
    if request["traced"]:
        tracer = coverage.Coverage(data_file=None, include=request["traced"], config_file=False)
        tracer.start()
    recorder = Recorder(request["order"], tracer)
    code = pytest.main(["-q", "--tb=line", "--assert=plain", *request["arguments"]], [recorder])
    lines = {}
    if tracer:
        tracer.stop()
        data = tracer.get_data()
        lines = {path: data.contexts_by_lineno(str(Path(path).resolve())) for path in request["traced"]}
    exchange.write_text(json.dumps({"seconds": recorder.seconds, "failed": recorder.failed, "lines": lines}))
    sys.exit(code)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
