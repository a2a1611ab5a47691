import io
import subprocess
import tarfile
import time
from dataclasses import replace
from pathlib import Path

import pytest

from corotui.error_lines import error_summary
from corotui.setup.prerequisites.rpm_repositories import OPTIONS
from corotui.setup.source import package_managers
from corotui.setup.source.package_managers import (
    Apt,
    Dnf,
    PackageManager,
    Prefix,
    Zypper,
    package_manager_for,
)
from corotui.stack.facts.model import Os
from tests.support.isolation import isolated_path
from tests.support.source.fake_build_node import DEBIAN

ALL: tuple[PackageManager, ...] = (Apt(), Dnf("dnf"), Dnf("yum"), Zypper(), Prefix())
FILES = ("/var/lib/corotui/packages/a b.deb", "/x/c'd.rpm")


@pytest.mark.parametrize("manager", ALL)
def test_commands_are_valid_shell_syntax(manager: PackageManager) -> None:
    for line in (
        manager.list_installed(),
        manager.build_ids(["corotui-libqb", "x"]),
        manager.install_tools(["gcc", "make"]),
        manager.dry_run(FILES),
        manager.install(FILES),
        manager.restore(["corotui-libqb"], {"libqb100": "2.0.6-2"}),
        manager.restore([], {}),
    ):
        subprocess.run(["sh", "-n", "-c", line], check=True)
        subprocess.run(["sh", "-n", "-c", package_managers.detached_command(line, "/var/lib/corotui/run")], check=True)


def test_package_manager_for_selects_by_os_and_format() -> None:
    rhel = Os(id="amzn", version="2", family="rhel", package_tool="yum")
    assert isinstance(package_manager_for(DEBIAN, "deb"), Apt)
    for tool in ("yum", "dnf"):
        line = package_manager_for(replace(rhel, package_tool=tool), "rpm").install(["/a.rpm"])
        assert f"{tool} {OPTIONS} -y install /a.rpm && " in line
    assert isinstance(package_manager_for(Os(family="suse", package_tool="zypper"), "rpm"), Zypper)
    assert isinstance(package_manager_for(Os(), "prefix"), Prefix)


@pytest.mark.parametrize(
    ("known", "installed", "words"),
    [(True, True, "libqb100=2.0.6-2 "), (False, True, ""), (False, False, "libqb100 ")],
    ids=["old version available", "not in repository", "not in repository or on node"],
)
def test_apt_restore_uses_one_transaction(tmp_path: Path, known: bool, installed: bool, words: str) -> None:
    for name, body in {
        "apt-get": f'echo "$@" > {tmp_path}/calls',
        "apt-cache": f"exit {0 if known else 100}",
        "dpkg-query": f"printf '{'ii ' if installed else 'rc '}'",
    }.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    line = Apt().restore(["corotui-libqb", "libnss3"], {"libqb100": "2.0.6-2"})
    subprocess.run(["sh", "-c", line], check=True, env={"PATH": isolated_path(tmp_path)})
    assert (tmp_path / "calls").read_text().strip().endswith(f"--purge {words}corotui-libqb- libnss3-")
    assert Apt().restore([], {}) == ":"


@pytest.mark.parametrize(
    ("output", "code", "accepted"),
    [("Operation aborted.", 1, True), ("Error: nothing provides libx", 1, False), ("Nothing to do.", 0, True)],
)
def test_dnf_dry_run_success_is_determined_from_dnf_output(
    tmp_path: Path, output: str, code: int, accepted: bool
) -> None:
    tool = tmp_path / "dnf"
    tool.write_text(f"#!/bin/sh\necho '{output}'\nexit {code}\n")
    tool.chmod(0o755)
    done = subprocess.run(["sh", "-c", Dnf(str(tool)).dry_run(["/a.rpm"])], check=False, capture_output=True)
    assert (done.returncode == 0) is accepted


@pytest.mark.parametrize(("installed", "calls"), [("m1", ["install"]), ("m2", ["install", "reinstall"])])
def test_dnf_reinstalls_different_build_of_same_version(tmp_path: Path, installed: str, calls: list[str]) -> None:
    for name, body in {
        "dnf": f'[ "$1" = -q ] || echo "$2" >> {tmp_path}/calls',
        "rpm": f'case "$*" in *NAME*) printf corosync ;; -qp*) printf m1 ;; *) printf {installed} ;; esac',
    }.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    line = Dnf("dnf").install(["/x/corosync-3.1.7-1.x86_64.rpm"])
    subprocess.run(["sh", "-c", line], check=True, env={"PATH": isolated_path(tmp_path)})
    assert (tmp_path / "calls").read_text().split() == calls


def tar(files: dict[str, bytes]) -> bytes:
    """Return a package in the prefix format."""
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w:gz") as archive:
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return out.getvalue()


def sh(line: str, *, fake_root: Path) -> subprocess.CompletedProcess[str]:
    """Run a Prefix command with all absolute paths redirected under `fake_root`."""
    for path in ("/etc/ld.so.conf.d", package_managers.PREFIX_STATE_FOLDER):
        line = line.replace(path, f"{fake_root}{path}")
    line = line.replace(" -C / ", f" -C {fake_root}/ ").replace("s#^\\./#/#", f"s#^\\./#{fake_root}/#")
    line = line.replace("ldconfig", "true")
    return subprocess.run(["sh", "-c", line], check=False, capture_output=True, text=True)


def test_prefix_method_installs_and_removes_without_overwriting_other_files(tmp_path: Path) -> None:
    root = tmp_path / "root"
    (root / "etc/ld.so.conf.d").mkdir(parents=True)
    (root / "usr/local/sbin").mkdir(parents=True)
    (root / "usr/local/sbin/mine").write_text("mine")
    package = tmp_path / "corosync-3.1.7-abc123.tar.gz"
    package.write_bytes(tar({"./usr/local/sbin/corosync": b"1", "./usr/local/lib/libqb.so": b"2"}))
    prefix = Prefix()
    assert sh(prefix.dry_run([str(package)]), fake_root=root).returncode == 0
    assert sh(prefix.install([str(package)]), fake_root=root).returncode == 0
    assert (root / "usr/local/sbin/corosync").read_text() == "1"
    assert sh(prefix.build_ids([]), fake_root=root).stdout == "corotui-corosync abc123\n"
    assert sh(prefix.dry_run([str(package)]), fake_root=root).returncode == 0
    assert sh(prefix.restore(["corotui-corosync"], {}), fake_root=root).returncode == 0
    assert sorted(p.name for p in root.rglob("*") if p.is_file()) == ["mine"]
    (root / "usr/local/sbin/corosync").write_text("not installed by corotui")
    refused = sh(prefix.dry_run([str(package)]), fake_root=root)
    assert refused.returncode != 0
    assert str(root / "usr/local/sbin/corosync") in refused.stdout


def test_prefix_install_removes_files_of_previous_version(tmp_path: Path) -> None:
    """After a downgrade, ldconfig would otherwise still link the newer library."""
    root = tmp_path / "root"
    prefix = Prefix()
    (root / "etc/ld.so.conf.d").mkdir(parents=True)
    for version in ("2.0.8", "2.0.6"):
        package = tmp_path / f"libqb-{version}-abc.tar.gz"
        package.write_bytes(tar({"./usr/local/lib/libqb.so.100": b"1", f"./usr/local/lib/{version}.so": b"2"}))
        done = sh(prefix.install([str(package)]), fake_root=root)
        assert (done.returncode, done.stderr) == (0, "")
    assert sorted(path.name for path in (root / "usr/local/lib").iterdir()) == ["2.0.6.so", "libqb.so.100"]
    assert sh(prefix.restore(["corotui-libqb"], {}), fake_root=root).returncode == 0
    assert not [path for path in root.rglob("*") if path.is_file()]


def test_detached_command_returns_output_and_exit_code(tmp_path: Path) -> None:
    line = package_managers.detached_command("echo one; sleep 0.3; echo two >&2; exit 7", str(tmp_path / "run"))
    done = subprocess.run(["sh", "-c", line], check=False, capture_output=True, text=True)
    assert (done.returncode, done.stdout) == (7, "one\ntwo\n")


def wait_for_file(path: Path) -> None:
    """Wait until a file exists. The pytest timeout bounds the wait."""
    while not path.exists():
        time.sleep(0.02)


def test_detached_command_finishes_after_its_shell_is_killed(tmp_path: Path) -> None:
    command = ": > begun; until [ -e go-on ]; do sleep 0.05; done; echo whole > end"
    line = package_managers.detached_command(command, str(tmp_path / "run"))
    with subprocess.Popen(["sh", "-c", line], stdout=subprocess.PIPE, start_new_session=True) as shell:
        wait_for_file(tmp_path / "run" / "begun")
        shell.kill()
    (tmp_path / "run" / "go-on").touch()
    wait_for_file(tmp_path / "run" / "code")
    assert (tmp_path / "run" / "end").read_text() == "whole\n"
    assert (tmp_path / "run" / "code").read_text() == "0\n"


def test_apt_list_installed_includes_half_installed_packages(tmp_path: Path) -> None:
    listed = "iU  unpacked 1\nii  whole 2\nrc  conffiles 3\nun  never 4\niHR broken 5\nhi  held 6\n"
    (tmp_path / "dpkg-query").write_text(f"#!/bin/sh\nprintf '{listed}'\n")
    (tmp_path / "dpkg-query").chmod(0o755)
    done = subprocess.run(
        ["sh", "-c", Apt().list_installed()],
        check=True,
        capture_output=True,
        text=True,
        env={"PATH": isolated_path(tmp_path)},
    )
    assert done.stdout == "broken 5\nheld 6\nunpacked 1\nwhole 2\n"


@pytest.mark.parametrize("manager", ALL)
def test_commands_never_disable_repository_signature_checks(manager: PackageManager) -> None:
    lines = (
        manager.install_tools(["gcc"]),
        manager.dry_run(FILES),
        manager.install(FILES),
        manager.restore(["corotui-libqb"], {"libqb100": "2.0.6-2"}),
    )
    for word in ("gpg", "unauthenticated", "insecure", "force-yes", "nosignature", "nodigest", "no-verify"):
        assert not any(word in line.lower() for line in lines)


def test_error_summary_starts_with_the_line_about_the_unsigned_package() -> None:
    """With localpkg_gpgcheck=1, dnf rejects unsigned packages and identifies them on a line without "Error"."""
    line = "Package libqb-2.0.8-1.x86_64.rpm is not signed"
    assert error_summary(f"Downloading Packages:\n{line}\nError: GPG check FAILED\n").startswith(line)
