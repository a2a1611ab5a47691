"""Run one case from an empty directory to its result."""

import shutil
import time
from contextlib import chdir
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

import corotui
from corotui.directory.directory import Directory
from corotui.setup.source.package_store import package_store_of
from tests.support.guided import judge
from tests.support.guided.cases import Case
from tests.support.guided.driver import DIRECTORY, Operator
from tests.support.guided.machines import started_machines
from tests.support.guided.obstacles import mirror_server, obstacle_on
from tests.support.guided.screen import LostError, SetupScreen
from tests.support.guided.software import Software
from tests.support.terminal import terminal


@dataclass(frozen=True)
class RunResult:
    """The end of a run. It has passed if there are no problems."""

    case: str
    ended_at: str
    """The last step, or "cluster" if the set-up was finished."""
    problems: list[str]
    seconds: float = 0.0
    offers: list[str] = field(default_factory=list)
    screen: list[str] = field(default_factory=list)


def run_case(case: Case, software: Software) -> RunResult:
    began = time.monotonic()
    with (
        TemporaryDirectory(prefix="guided-") as home,
        chdir(home),
        started_machines(case, software) as machines,
        obstacle_on(machines, case.obstacle),
        mirror_server(case, software.mirror or Path(home)) as mirror,
        terminal(environment=_new_user(home, mirror)) as ui,
    ):
        screen = SetupScreen(ui)
        operator = Operator(screen, case, machines, software.release, mirror)
        try:
            problems = _set_up(operator, software, Path(home, DIRECTORY))
        except LostError as error:
            problems = [str(error)]
    offers = [f"{step}: {offer}" for step, offer in operator.taken]
    ended_at = "cluster" if screen.is_finished else screen.step
    return RunResult(str(case), ended_at, problems, round(time.monotonic() - began, 1), offers, screen.lines)


def _new_user(home: str, mirror: str) -> dict[str, str]:
    """Return an environment without clusters, settings and cached archives."""
    environment = {f"XDG_{kind}_HOME": f"{home}/.{kind.lower()}" for kind in ("STATE", "CACHE", "CONFIG")}
    environment["PYTHONPATH"] = str(Path(corotui.__file__).parents[1])
    # The mirror refuses to be a proxy, so a failed download cannot fall back to the projects' sites.
    return environment | {"https_proxy": mirror, "http_proxy": mirror, "no_proxy": "127.0.0.1"}


def _set_up(operator: Operator, software: Software, directory: Path) -> list[str]:
    """Let the operator work, and return the problems of the result."""
    case = operator.case
    machines = operator.machines
    files_before = judge.cluster_files(machines)
    operator.create_cluster()
    # With stored packages, corotui would download nothing.
    if case.method == "source" and software.built is not None and case.obstacle != "truncated-download":
        shutil.copytree(software.built, package_store_of(Directory(directory)).folder)
    operator.follow_screen()
    if case.stop is not None:
        problems = list(judge.stop_problems(case.stop, machines, operator.screen))
        if judge.cluster_files(machines) != files_before:
            problems.append("The corosync.conf or authkey of a node was changed.")
        return problems
    if not operator.screen.is_finished:
        return [f"The set-up stopped at {operator.screen.step}."]
    problems = [f"{step} passed only after `{offer}`." for step, offer in operator.taken if offer.endswith(" again")]
    version = software.release.version if software.release else case.release
    return [*problems, *judge.cluster_problems(case, machines, version)]
