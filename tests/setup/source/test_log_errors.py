"""Tests for finding the cause of a failure and the missing package in a build log."""

from __future__ import annotations

from pathlib import Path

import pytest

from corotui.setup.source.build_plan import packages_named_in
from corotui.setup.source.builder import first_error
from corotui.stack.facts.model import Os

LOGS = Path(__file__).parents[2] / "fixtures" / "build_logs"
DEBIAN = Os(id="debian", version="12", family="debian")
RHEL = Os(id="almalinux", version="9.4", family="rhel")
SUSE = Os(id="opensuse-leap", version="15.6", family="suse")


@pytest.mark.parametrize(
    ("log", "named", "debian", "rhel", "suse"),
    [
        ("libqb-without-libxml2", "libxml-2.0", "libxml2-dev", "libxml2-devel", "libxml2-devel"),
        ("corosync-without-libqb", "(libqb)", "libqb-dev", "libqb-devel", "libqb-devel"),
        ("kronosnet-without-nss", "(nss)", "libnss3-dev", "nss-devel", "mozilla-nss-devel"),
        ("kronosnet-header", "zstd.h", "libzstd-dev", "libzstd-devel", "libzstd-devel"),
        ("no-compiler", "no acceptable C compiler", "", "", ""),
    ],
)
def test_missing_dependency_maps_to_package(log: str, named: str, debian: str, rhel: str, suse: str) -> None:
    line = first_error((LOGS / f"{log}.log").read_text().splitlines())
    assert named in line
    assert [packages_named_in(line, os) for os in (DEBIAN, RHEL, SUSE)] == [debian, rhel, suse]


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
    assert packages is None or packages_named_in(line, RHEL) == packages


def test_first_error_falls_back_to_last_line() -> None:
    assert first_error(["all fine", "make: *** [Makefile:1: all] Error 2"]) == "make: *** [Makefile:1: all] Error 2"
    assert first_error([]) == ""
