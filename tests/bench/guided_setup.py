"""Follow the console's set-up with keys, for all pairs of releases, networks and obstacles.

    python -m tests.bench.guided_setup ARCHIVE... [--cache DIR] [--jobs N] [--only VALUE] [--case CASE] [--list]

The archives are those of corosync 1.4.x, 2.4.x and 3.x, and of the libqb and kronosnet releases that `corotui build`
selects for them. Each corosync is built once. A case with "source" then finds the packages in its cluster directory,
unless --compile is given. A case with "package" installs Debian's corosync 3, or an older build from a local apt
repository. tests/support/guided/cases.py has the factors, the impossible combinations and the expected results.

Prints one JSON document, with the last screen of each failed run. Exits with 1 if a run failed. Requires root.
"""

import argparse
import functools
import json
import shutil
import sys
import time
import traceback
from collections import Counter
from collections.abc import Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import asdict
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from corotui.errors import UsageError
from corotui.practice import image
from corotui.setup.source.releases import Release
from tests.support.guided.cases import FACTORS, IMPOSSIBLE, Case, parse_case
from tests.support.guided.cover import all_pairs_cover
from tests.support.guided.run import RunResult, run_case
from tests.support.guided.software import Software, build_once, make_repository, release_of
from tests.support.nodes.practice_factory import clear_after_killed_runs


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("archives", nargs="*", type=Path, metavar="ARCHIVE")
    parser.add_argument("--cache", type=Path, metavar="DIR", help="keep the built packages here for later runs")
    parser.add_argument("--compile", action="store_true", help="let the console compile in each case with source")
    parser.add_argument("--jobs", type=int, choices=range(1, 9), default=3, metavar="N", help="simultaneous runs")
    parser.add_argument("--seed", type=int, default=2, help="selects one of the covers")
    parser.add_argument("--case", action="append", default=[], help=f"run this case instead: {','.join(FACTORS)}")
    parser.add_argument("--only", action="append", default=[], metavar="VALUE", help="run only cases with this value")
    parser.add_argument("--screens", action="store_true", help="also print the last screens of passed runs")
    parser.add_argument("--list", action="store_true", help="print the cases without running them")
    return parser


def needed_releases(cases: Sequence[Case], archives: Sequence[Path]) -> dict[str, Release]:
    """Return the archive for each release of the cases. Raises ValueError unless there is exactly one."""
    given = [release_of(archive) for archive in archives]
    releases = {}
    for series in sorted({case.release for case in cases if case.needs_archive}):
        found = [release for release in given if release.label.startswith(f"corosync {series}.")]
        if len(found) != 1:
            raise ValueError(f"The cases need exactly one archive of corosync {series}.x.")
        releases[series] = found[0]
    return releases


def prepare(
    cases: Sequence[Case], releases: Mapping[str, Release], options: argparse.Namespace, work: Path
) -> dict[Case, Software]:
    """Build the releases, and return the software of each case."""
    mirror = work / "mirror"
    mirror.mkdir()
    for archive in options.archives:
        shutil.copy(archive, mirror)
    cache = (options.cache or work / "cache").absolute()
    cache.mkdir(parents=True, exist_ok=True)
    distribution = make_repository(work / "distribution")
    software = {("3", "package"): Software(distribution)}
    for series, release in releases.items():
        built = build_once(release, mirror, cache)
        software[series, "source"] = Software(distribution, release, None if options.compile else built, mirror)
        if series != "3":
            repository = make_repository(work / series, list(built.glob("*/*.deb")))
            software[series, "package"] = Software(repository, release)
    return {case: software[case.release, case.method] for case in cases}


def run_or_report(case: Case, software: Software) -> RunResult:
    """Run a case. An error in its preparation fails only this run."""
    try:
        return run_case(case, software)
    except Exception:  # the result has the traceback
        return RunResult(str(case), "preparation", traceback.format_exc().splitlines())


def run_all(software: Mapping[Case, Software], jobs: int) -> list[RunResult]:
    pool = ProcessPoolExecutor(jobs, get_context("fork"))
    try:
        runs = [pool.submit(run_or_report, *arguments) for arguments in software.items()]
        for number, run in enumerate(as_completed(runs), 1):
            result = run.result()
            outcome = f"FAILED: {result.problems[0]}" if result.problems else "passed"
            print(f"{number}/{len(runs)} {result.case} {result.ended_at} {result.seconds} s {outcome}", file=sys.stderr)
        return [run.result() for run in runs]
    finally:
        pool.shutdown(cancel_futures=True)


def describe(result: RunResult, *, with_screen: bool) -> dict[str, object]:
    if result.problems or with_screen:
        return asdict(result)
    return {"case": result.case, "ended_at": result.ended_at, "seconds": result.seconds}


def main() -> int:
    parser = make_parser()
    options = parser.parse_args()
    try:
        cases = list(map(parse_case, options.case)) or all_pairs_cover(options.seed)
        cases = [case for case in cases if set(options.only) <= set(case)]
        releases = {} if options.list else needed_releases(cases, options.archives)
    except (OSError, UsageError, ValueError) as error:
        parser.error(str(error))
    if not cases:
        parser.error("No case has all values of --only.")
    if options.list:
        expected = {str(case): " or ".join(case.stop.steps) if case.stop else "cluster" for case in cases}
        print(json.dumps({"cases": expected, "impossible": IMPOSSIBLE}, indent=1))
        return 0
    began = time.monotonic()
    clear_after_killed_runs()
    image_spec = functools.cache(image.spec_of_this_machine)  # this takes a second for each cluster
    with TemporaryDirectory() as work, patch.object(image, "spec_of_this_machine", image_spec):
        results = run_all(prepare(cases, releases, options, Path(work)), options.jobs)
    failed = [result.case for result in results if result.problems]
    report = {
        "seed": None if options.case else options.seed,
        "archives": {release.archive: release.sha256 for release in releases.values()},
        "seconds": round(time.monotonic() - began),
        "passed": len(results) - len(failed),
        "failed": failed,
        "ended_at": Counter(result.ended_at for result in results),
        "runs": [describe(result, with_screen=options.screens) for result in results],
    }
    print(json.dumps(report, indent=1, ensure_ascii=False))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
