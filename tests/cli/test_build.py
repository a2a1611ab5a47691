from __future__ import annotations

import pytest

from corotui.cli.commands.build import build_options, platform_lines
from corotui.cli.verbs import VERBS
from corotui.cluster.model import Cluster, Install, InstallMethod
from tests.support.command_line import CommandLine


def test_the_releases_are_listed_without_a_cluster(run: CommandLine) -> None:
    lines = run("build", "--list").out.splitlines()
    assert any(
        line.split()[:2] == ["corosync", "3.1.7"] and "with libqb 2.0.6, kronosnet 1.25" in line for line in lines
    )
    assert any("1.4.2" in line and "--sha256" in line for line in lines)
    old = next(place for place, line in enumerate(lines) if line.split()[:2] == ["kronosnet", "1.31"])
    assert lines[old + 1].strip() == "has CVE-2026-15811, CVE-2026-15812, CVE-2026-15813 (fixed in 1.35)"
    found = run.json("build", "--list")["releases"]
    known = {(one["component"], one["version"]): one for one in found}
    assert known["corosync", "3.1.7"]["goes_with"]["libqb"] == "2.0.6"
    assert known["kronosnet", "1.35"]["vulnerabilities"] == []


def test_an_archive_needs_its_sum(run: CommandLine) -> None:
    assert "--sha256" in run("build", "--archive", "corosync-1.4.2.tar.gz", code=2).err


@pytest.mark.parametrize(("given", "built"), [([], "3.1.99"), (["--corosync", "3.1.8"], "3.1.8")])
def test_an_archive_on_the_command_line_comes_before_the_version_of_the_cluster(given: list[str], built: str) -> None:
    line = ["--archive", "/srv/corosync-3.1.99.tar.gz", "--sha256", "ab" * 32, *given]
    cluster = Cluster("db", install=Install(InstallMethod.SOURCE, "3.1.7"))
    assert build_options(VERBS["build"].parser().parse_args(line), cluster).version == built


def test_a_plan_names_what_each_platform_gets_and_leaves_out_what_is_empty() -> None:
    platform = {"form": "deb", "build": ["corosync 3.1.7"], "served": {"libqb": ["libqb-dev"]}, "could_serve": {}}
    assert platform_lines(platform) == [
        "package format           deb",
        "built                    corosync 3.1.7",
        "from the distribution    libqb by libqb-dev",
    ]
