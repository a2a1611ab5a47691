"""A pytest plugin that selects the tests of a run, starts its workers, and reports what the run has left out.

Each test is in one group: that of its first marker in GROUPS, or else "quick". A run that names files or markers has
all their tests, except the two series.
"""

import os
import sys
from collections import Counter
from collections.abc import Generator

import pytest

from tests.support.build_record import have_builds_passed, record_builds, runs_all_builds

GROUPS = {
    "vms": ("need virtual machines", "--vms"),
    "acceptance": ("are the acceptance series", "--acceptance"),
    "builds": ("build corosync from source", "--builds"),
    "core": ("are the core on practice nodes", "--ci"),
    "nodes": ("boot other practice nodes", "--all"),
    "unpinned": ("need Debian 11, unstable or the newest libraries", "--all"),
    "repetition": ("repeat others with another release or seed", "--all"),
    "root": ("need root", "--ci"),
    "slow": ("are slow or need more programs", "--ci"),
}
"""For each marker, what its tests do, and the option that runs them."""
_IN_CI = {"core", "root", "slow"}
_ALL = {"quick", *_IN_CI, "builds", "nodes", "repetition", "unpinned"}
_SELECTIONS = {
    "ci": (_IN_CI, "run what CI runs after the quick tests; needs root"),
    "all": (_ALL, "run all tests except the two series, or the files that have not passed yet; needs root"),
    "builds": ({"builds"}, "run the builds from release archives, and record that they passed"),
    "vms": ({"vms"}, "run the series with real SBD, DLM and DRBD in virtual machines"),
    "acceptance": ({"acceptance"}, "run Pacemaker's cts-lab, and the series on clusters that pcs and crmsh have built"),
}
_ROOT_FIXTURE = "machines"  # the real scripts of a rollout give their files to root
_MAX_WORKERS = 6  # each worker runs three or more nodes
_LEFT_OUT = pytest.StashKey[Counter[str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    for name, (_, text) in _SELECTIONS.items():
        parser.addoption(f"--{name}", dest="selection", action="store_const", const=name, help=text)


def group_of(item: pytest.Item) -> str:
    for name in GROUPS:
        if item.get_closest_marker(name):
            return name
    return "quick"


def _names_tests(config: pytest.Config) -> bool:
    return bool(config.option.markexpr or config.getoption("file_or_dir", None))  # --help leaves it out


def selected_groups(config: pytest.Config) -> set[str]:
    selection = config.option.selection
    if selection is None:
        return _ALL if _names_tests(config) else {"quick"}
    groups, _ = _SELECTIONS[selection]
    if selection != "builds" and have_builds_passed():
        return groups - {"builds"}
    return groups


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    selection = config.option.selection
    if config.option.pending or selection in ("vms", "acceptance") or (selection is None and _names_tests(config)):
        return 0
    # Tests on nodes wait much of the time, so two more workers keep the CPUs busy without overload.
    return min((os.cpu_count() or 1) + (2 if selection else 0), _MAX_WORKERS)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    selected = selected_groups(config)
    for item in items:
        if _ROOT_FIXTURE in item.fixturenames:
            item.add_marker(pytest.mark.root)
    groups = {item: group_of(item) for item in items}
    left_out = [item for item in items if groups[item] not in selected]
    items[:] = [item for item in items if groups[item] in selected]
    config.hook.pytest_deselected(items=left_out)
    config.stash[_LEFT_OUT] = Counter(groups[item] for item in left_out)
    if hasattr(config, "workeroutput"):
        config.workeroutput["left_out"] = dict(config.stash[_LEFT_OUT])


def pytest_runtest_setup(item: pytest.Item) -> None:
    if item.get_closest_marker("root") and os.geteuid() != 0:
        pytest.skip("needs root")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the test's group to its report. A quick test needs nothing that Linux can lack, so it may not be skipped."""
    report = yield
    report.group = group_of(item)
    is_skipped = report.skipped and not hasattr(report, "wasxfail")
    if is_skipped and report.group == "quick" and sys.platform == "linux":
        report.outcome = "failed"
        report.longrepr = f"A quick test may not be skipped. Mark it as slow. {report.longrepr[-1]}"
    return report


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node) -> None:
    """Only the workers collect the tests."""
    if counts := getattr(node, "workeroutput", {}).get("left_out"):
        node.config.stash[_LEFT_OUT] = Counter(counts)


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    left_out = config.stash.get(_LEFT_OUT, Counter())
    if config.option.selection not in (None, "all", "ci") or not left_out.keys() & GROUPS.keys():
        return
    terminalreporter.section("left out")
    for name, (text, option) in reversed(GROUPS.items()):
        if left_out[name]:
            terminalreporter.line(f"{left_out[name]:5} tests that {text}; run them with {option}")
    if left_out["builds"] and have_builds_passed():
        terminalreporter.line("The builds have already passed with this code.")


def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    config = session.config
    is_complete = runs_all_builds(config.invocation_params.args, os.environ.get("PYTEST_ADDOPTS", ""))
    if is_complete and exitstatus == pytest.ExitCode.OK and not hasattr(config, "workerinput"):
        record_builds()
