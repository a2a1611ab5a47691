"""Tests for finding the cause of a failure and the missing package in a build log."""

from pathlib import Path

import pytest

from corotui.setup.source.build_log import MissingFile, MissingKind, find_missing, first_error, install_advice
from corotui.stack.facts.model import Os

LOGS = Path(__file__).parents[2] / "fixtures" / "build_logs"
DEBIAN = Os(id="debian", version="12", family="debian", package_tool="apt")
RHEL = Os(id="almalinux", version="9.4", family="rhel", package_tool="dnf")
SUSE = Os(id="opensuse-leap", version="15.6", family="suse", package_tool="zypper")


def log_lines(name: str) -> list[str]:
    return (LOGS / f"{name}.log").read_text().splitlines()


def packages_in(lines: list[str], os: Os) -> str:
    missing = find_missing(lines)
    return " ".join(missing.packages_for(os)) if missing else ""


@pytest.mark.parametrize(
    ("log", "named", "debian", "rhel", "suse"),
    [
        ("libqb-without-libxml2", "libxml-2.0", "libxml2-dev", "libxml2-devel", "libxml2-devel"),
        ("corosync-without-libqb", "(libqb)", "libqb-dev", "libqb-devel", "libqb-devel"),
        ("kronosnet-without-nss", "(nss)", "libnss3-dev", "nss-devel", "mozilla-nss-devel"),
        ("kronosnet-header", "zstd.h", "libzstd-dev", "libzstd-devel", "libzstd-devel"),
        ("no-compiler", "no acceptable C compiler", "gcc libc6-dev", "gcc glibc-devel", "gcc glibc-devel"),
        ("kronosnet-sctp", "SCTP headers", "libsctp-dev", "lksctp-tools-devel", "lksctp-tools-devel"),
        ("kronosnet-wireshark", "wireshark >= 4.6", "libwireshark-dev", "wireshark-devel", "wireshark-devel"),
        ("kronosnet-doxygen", "Doxygen", "doxygen", "doxygen", "doxygen"),
        ("kronosnet-lzo", "lzo1x.h", "liblzo2-dev", "lzo-devel", "lzo-devel"),
        ("no-pkg-config", "pkg-config script", "pkg-config", "pkgconf-pkg-config", "pkg-config"),
    ],
)
def test_missing_dependency_maps_to_package(log: str, named: str, debian: str, rhel: str, suse: str) -> None:
    assert named in first_error(log_lines(log))
    assert [packages_in(log_lines(log), os) for os in (DEBIAN, RHEL, SUSE)] == [debian, rhel, suse]


@pytest.mark.parametrize(
    ("log", "missing"),
    [
        ("no-libc", MissingFile(MissingKind.HEADER, "stdio.h")),
        ("unknown-library", MissingFile(MissingKind.LIBRARY, "sample")),
        ("optional-check", None),
    ],
)
def test_only_last_check_in_config_log_explains_vague_error(log: str, missing: MissingFile | None) -> None:
    assert find_missing(log_lines(log)) is None
    assert find_missing(log_lines(log), log_lines(f"{log}.config")) == missing


def test_advice_for_outdated_library_has_required_version() -> None:
    missing = find_missing(log_lines("too-old"))
    assert missing == MissingFile(MissingKind.MODULE, "zlib", "99.1")
    assert "zlib1g-dev (version 99.1" in install_advice(missing, DEBIAN, "a")


@pytest.mark.parametrize(
    ("os", "search"),
    [
        (DEBIAN, "apt-file search /sample.pc"),
        (RHEL, "dnf provides '*/sample.pc'"),
        (SUSE, "zypper search --provides 'pkgconfig(sample)'"),
        (Os(id="arch"), "module sample"),
    ],
)
def test_advice_for_unlisted_dependency_has_search_command(os: Os, search: str) -> None:
    assert search in install_advice(MissingFile(MissingKind.MODULE, "sample"), os, "a")


@pytest.mark.parametrize(
    ("line", "packages"),
    [
        ("/usr/bin/ld: cannot find -lqb: No such file or directory", "libqb-devel"),
        ("./autogen.sh: 3: autoreconf: not found", "autoconf automake libtool"),
        ("nice: ‘make’: No such file or directory", "make"),
        ("cc1: fatal error: Killed signal terminated program cc1", ""),
        ("c.o:/x/c.h:3: multiple definition of `list'; b.o:/x/c.h:3: first defined here", ""),
        ("main.c:(.text+0x1): undefined reference to `knet_handle_new'", ""),
        ("exec/main.c:12:5: error: unknown type name 'foo'", ""),
        ("xz: (stdin): Unexpected end of input", None),
    ],
)
def test_first_error_returns_cause_not_later_make_errors(line: str, packages: str | None) -> None:
    noise = ["gcc -c main.c", "make[2]: *** [Makefile:3: main.o] Error 1", "make: *** [Makefile:1: all] Error 2"]
    assert first_error(["checking for stdio.h... yes", line, *noise]) == line
    assert packages is None or packages_in([line, *noise], RHEL) == packages


def test_first_error_falls_back_to_last_line() -> None:
    assert first_error(["all fine", "make: *** [Makefile:1: all] Error 2"]) == "make: *** [Makefile:1: all] Error 2"
    assert first_error([]) == ""
