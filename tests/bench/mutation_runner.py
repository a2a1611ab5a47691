"""The pytest process of the mutation benchmark. It collects the tests once, and forks for each request.

Importing the product and its tests takes longer than the tests that catch most mutants.
"""

import gc
import importlib
import inspect
import multiprocessing
import os
import signal
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise
from multiprocessing.connection import Connection
from pathlib import Path
from types import CodeType, FunctionType

import coverage
import pytest

from tests.bench.mutants import module_paths


def _nested_code(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if inspect.iscode(constant):
            yield constant
            yield from _nested_code(constant)


def reload_function(path: Path, name: str) -> None:
    """Give an imported function the code that its file has now. Unlike a reload, this reaches every reference."""
    module = compile(path.read_text(), str(path), "exec")
    (code,) = [code for code in _nested_code(module) if code.co_qualname == name]
    gc.unfreeze()
    functions = [item for item in gc.get_objects() if type(item) is FunctionType and item.__code__.co_qualname == name]
    gc.freeze()
    (function,) = [item for item in functions if item.__code__.co_filename == str(path)]
    function.__code__ = code


class Server:
    """A pytest plugin. A request has `tests` (files or IDs), a `limit` in seconds, and `traced` or `mutated`."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._seconds: Counter[str] = Counter()
        self._failed: list[str] = []

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._seconds[report.nodeid] += report.duration
        if report.failed:
            self._failed.append(report.nodeid)

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        for path in module_paths(Path.cwd()):
            importlib.import_module(path.removesuffix(".py").replace("/", "."))
        with suppress(EOFError):
            while not session.testsfailed:  # counts the errors of the collection
                self._connection.send(self._in_child(session, self._connection.recv()))
        return True

    def _in_child(self, session: pytest.Session, request: dict) -> dict:
        reader, writer = multiprocessing.Pipe(duplex=False)
        child = multiprocessing.get_context("fork").Process(target=lambda: writer.send(self._run(session, request)))
        child.start()
        writer.close()
        try:
            return reader.recv() if reader.poll(request["limit"]) else {"problem": "timeout"}
        except EOFError:
            return {"problem": "error"}
        finally:
            with suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.join()

    def _run(self, session: pytest.Session, request: dict) -> dict:
        os.setpgrp()
        items = []
        for name in request["tests"]:
            items += [item for item in session.items if name in (item.nodeid, item.nodeid.partition("::")[0])]
        if "traced" in request:
            lines = self._trace(items, request["traced"])
            return {"seconds": self._seconds, "failed": self._failed, "lines": lines}
        if "mutated" in request:
            path, function = request["mutated"].split(":")
            reload_function(Path(path).resolve(), function)
        for item, following in pairwise([*items, None]):
            if not self._failed:
                item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
        return {"seconds": self._seconds, "failed": self._failed}

    @staticmethod
    def _trace(items: list[pytest.Item], paths: list[str]) -> dict[str, dict[int, list[str]]]:
        """Return the tests that run each line of these files."""
        tracer = coverage.Coverage(data_file=None, include=paths, config_file=False)
        with tracer.collect():
            for item, following in pairwise([*items, None]):
                tracer.switch_context(item.nodeid)
                item.ihook.pytest_runtest_protocol(item=item, nextitem=following)
        data = tracer.get_data()
        return {path: data.contexts_by_lineno(str(Path(path).resolve())) for path in paths}


if __name__ == "__main__":
    sys.exit(pytest.main(["-q", "--tb=line", "--assert=plain", *sys.argv[2:]], [Server(Connection(int(sys.argv[1])))]))
