import pytest

from corotui.cli.commands.build import build_options, platform_lines
from corotui.cli.definitions import COMMANDS
from corotui.cluster.model import Cluster, Install, InstallMethod
from tests.support.command_line import CommandLine


def test_build_list_works_without_cluster(run: CommandLine) -> None:
    lines = run("build", "--list").out.splitlines()
    assert any(line.split()[:2] == ["corosync", "3.1.7"] and "libqb 2.0.6, kronosnet 1.25" in line for line in lines)
    assert any("1.4.2" in line and "--sha256" in line for line in lines)
    old = next(index for index, line in enumerate(lines) if line.split()[:2] == ["kronosnet", "1.31"])
    assert "CVE-2026-15811, CVE-2026-15812, CVE-2026-15813" in lines[old + 1]
    assert "1.35" in lines[old + 1]
    found = run.json("build", "--list")["releases"]
    known = {(release["component"], release["version"]): release for release in found}
    assert known["corosync", "3.1.7"]["goes_with"]["libqb"] == "2.0.6"
    assert known["kronosnet", "1.35"]["vulnerabilities"] == []
    assert known["kronosnet", "1.36"]["series"] is None
    states = [known["corosync", version]["series"]["maintenance"] for version in ("3.2.0", "3.1.9", "1.4.2")]
    assert states == ["maintained", "superseded", "ended"]
    assert [line.split()[1] for line in lines if line.startswith("Series ")] == ["3.2.", "3.1.", "2.4.", "1.4."]


def test_build_archive_requires_sha256(run: CommandLine) -> None:
    assert "--sha256" in run("build", "--archive", "corosync-1.4.2.tar.gz", code=2).err


@pytest.mark.parametrize(("given", "built"), [([], "3.1.99"), (["--corosync", "3.1.8"], "3.1.8")])
def test_archive_option_overrides_the_corosync_version_in_cluster_toml(given: list[str], built: str) -> None:
    line = ["--archive", "/srv/corosync-3.1.99.tar.gz", "--sha256", "ab" * 32, *given]
    cluster = Cluster("db", install=Install(InstallMethod.SOURCE, "3.1.7"))
    assert build_options(COMMANDS["build"].parser().parse_args(line), cluster).version == built


def test_description_of_a_build_platform_omits_empty_values() -> None:
    platform = {"form": "deb", "build": ["corosync 3.1.7"], "served": {"libqb": ["libqb-dev"]}, "could_serve": {}}
    values = [line[25:] for line in platform_lines(platform)]
    assert values == ["deb", "corosync 3.1.7", "libqb (libqb-dev)"]
