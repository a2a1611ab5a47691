"""A pytest plugin that records each result, so that --all continues where earlier runs have stopped.

--all leaves out a file only if all its tests have passed. Otherwise it runs the whole file, because the tests of a file
often share a cluster.
"""

from collections import Counter
from collections.abc import Iterator, Sequence

import pytest

from tests.support.run_record import Code, RunRecord, file_of, pending_files, sum_durations, update_durations

_SLOWEST = 10
_PASSED = pytest.StashKey[list[str]]()
_FINISHED = pytest.StashKey[int]()
"""The number of files that were left out, because they had passed."""


def pytest_addoption(parser: pytest.Parser) -> None:
    text = "list the files that --all has not passed with the present code, and run no test"
    parser.addoption("--pending", action="store_true", help=text)


@pytest.hookimpl(trylast=True)  # the cache must exist
def pytest_configure(config: pytest.Config) -> None:
    if config.option.pending:
        config.option.selection = "all"
    if hasattr(config, "workerinput"):
        config.stash[_PASSED] = config.workerinput.get("passed", [])
    elif hasattr(config, "cache"):
        config.pluginmanager.register(Recorder(config))


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Leave out the finished files, but only after all other selections."""
    result = yield
    if config.option.selection == "all":
        pending = set(pending_files((item.nodeid for item in items), config.stash.get(_PASSED, [])))
        finished = [item for item in items if file_of(item.nodeid) not in pending]
        items[:] = [item for item in items if file_of(item.nodeid) in pending]
        config.hook.pytest_deselected(items=finished)
        config.stash[_FINISHED] = len({item.path for item in finished})
        if hasattr(config, "workeroutput"):
            config.workeroutput["finished"] = config.stash[_FINISHED]
    return result


class Recorder:
    """Runs in the main process, which receives the reports of all workers."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._is_full_run = config.option.selection == "all" and not config.option.collectonly
        # Another seed gives the property tests other examples, so their earlier passes do not count.
        code = Code(config.rootpath, str(config.getoption("hypothesis_seed", None)))
        self._record = RunRecord(config.cache.mkdir("results") / "results.jsonl", code)
        self._selected: Sequence[str] | None = None
        self._has_collection_failed = False
        self._seconds: Counter[str] = Counter()
        self._called: set[str] = set()
        self._spoiled: set[str] = set()
        config.stash[_PASSED] = list(self._record.passed)
        if self._is_full_run and not config.option.pending:
            self._record.drop_outdated()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node) -> None:
        """All workers must select the same tests, even one that replaces a crashed worker."""
        if self._config.option.selection == "all":
            node.workerinput["passed"] = self._config.stash[_PASSED]

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_node_collection_finished(self, ids: Sequence[str]) -> None:
        self._selected = ids

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node) -> None:
        if finished := getattr(node, "workeroutput", {}).get("finished"):
            self._config.stash[_FINISHED] = finished

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        self._selected = [item.nodeid for item in session.items]

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self._has_collection_failed = True

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self) -> bool | None:
        """With --pending, tell pytest that the tests have been handled."""
        return True if self._config.option.pending else None

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """A test has passed only after its teardown. An expected failure counts as passed, and a skipped test not."""
        test = report.nodeid
        self._seconds[test] += report.duration
        is_expected_failure = report.skipped and hasattr(report, "wasxfail")
        if not report.passed and not is_expected_failure:
            self._spoiled.add(test)
        if report.when == "call" or is_expected_failure:
            self._called.add(test)
        if report.failed or (report.when == "teardown" and test in self._called):
            group = getattr(report, "group", "")  # the report of a crashed worker has none
            self._record.add(test, has_passed=test not in self._spoiled, group=group, seconds=self._seconds[test])

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if not self._is_full_run or not self._has_collected:
            return
        pending = self._pending()
        if self._config.option.pending and pending:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED
        elif session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._config.stash.get(_FINISHED, 0):
            session.exitstatus = pytest.ExitCode.OK
        if self._seconds and not self._is_narrowed:
            measured = sum_durations(self._record.passed.values())
            ran = {file_of(test) for test in self._seconds}.difference(pending)
            update_durations(self._config.rootpath, {name: measured[name] for name in ran})

    @pytest.hookimpl(trylast=True)
    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self._config.option.selection and self._seconds:
            self._print_slowest(terminalreporter)
        if not self._is_full_run:
            return
        terminalreporter.section("results with the present code")
        for line in self._summary():
            terminalreporter.line(line)

    def _summary(self) -> Iterator[str]:
        if not self._has_collected:
            yield "The results are unknown, because the tests could not be collected."
            return
        if finished := self._config.stash.get(_FINISHED, 0):
            yield f"Files that had already passed: {finished}. To run them again, add --cache-clear."
        if pending := self._pending():
            yield "These files have not passed:"
            yield from pending
            yield f"Files left: {len(pending)}. To continue, run: python3 -m tests --all"
        elif not self._is_narrowed:
            yield "All files have passed."
        elif self._selected or finished:
            yield "All selected tests have passed. For the other files, run: python3 -m tests --pending"

    @property
    def _has_collected(self) -> bool:
        return self._selected is not None and not self._has_collection_failed

    @property
    def _is_narrowed(self) -> bool:
        option = self._config.option
        selectors = (option.file_or_dir, option.markexpr, option.keyword, option.deselect, option.lf)
        return any((*selectors, option.ignore, option.ignore_glob, option.stepwise))

    def _pending(self) -> list[str]:
        return pending_files(self._selected or (), self._record.passed)

    def _print_slowest(self, terminalreporter: pytest.TerminalReporter) -> None:
        by_file: Counter[str] = Counter()
        for test, seconds in self._seconds.items():
            by_file[file_of(test)] += seconds
        terminalreporter.section("slowest files")
        for name, seconds in by_file.most_common(_SLOWEST):
            terminalreporter.line(f"{seconds:5.0f} s  {name}")
