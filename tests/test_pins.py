"""The pinned libraries fit pyproject.toml, and every supported platform installs corotui without a compiler."""

import os
import re
import subprocess
import sys
import tomllib
from importlib.metadata import version

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from corotui import bootstrap
from corotui.bootstrap import CHECKOUT, NEWEST_PYTHON, PINS
from tests.support.project import PROJECT

LINES = [line for line in PINS.read_text().splitlines() if not line.startswith("#")]
PYTHONS = [classifier.rpartition(" ")[2] for classifier in PROJECT["classifiers"]]
PLATFORMS = ("x86_64-manylinux_2_17", "aarch64-manylinux_2_17", "x86_64-apple-darwin", "aarch64-apple-darwin")


def applies_here(requirement: Requirement) -> bool:
    return requirement.marker is None or requirement.marker.evaluate()


def pinned_here() -> dict[str, str]:
    pins = filter(applies_here, map(Requirement, LINES))
    return {pin.name: str(pin.specifier).removeprefix("==") for pin in pins}


def test_pins_are_exact_and_name_no_registry():
    assert len(LINES) > 50
    assert [line for line in LINES if not re.fullmatch(r"[a-z0-9-]+==[\w.]+( ; [^/@]+)?", line)] == []
    assert "://" not in PINS.read_text()


def test_each_requirement_has_a_pin_within_its_range():
    """After a change of pyproject.toml, run .ci/update-pins with the name of the library."""
    texts = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["build-system"]["requires"]
    for group in (PROJECT["dependencies"], *PROJECT["optional-dependencies"].values()):
        texts += group
    pins = pinned_here()
    for requirement in filter(applies_here, map(Requirement, texts)):
        assert pins[canonicalize_name(requirement.name)] in requirement.specifier, requirement


def test_supported_pythons_are_the_same_everywhere():
    assert PYTHONS[-1] == ".".join(map(str, NEWEST_PYTHON))
    assert (CHECKOUT / ".ci/launcher.py").read_text().startswith(f"#!/usr/lib/corotui/bin/python{PYTHONS[-1]} ")


def test_pins_are_added_to_the_constraints_of_the_user(tmp_path, monkeypatch):
    pins = tmp_path / "my clone.txt"
    pins.touch()
    monkeypatch.setattr(bootstrap, "PINS", pins)
    monkeypatch.setattr(bootstrap, "NEWEST_PYTHON", sys.version_info[:2])
    monkeypatch.setenv("PIP_CONSTRAINT", "/etc/own.txt")
    assert bootstrap.pinned_environment()["PIP_CONSTRAINT"].split() == ["/etc/own.txt", pins.as_uri()]


def test_newer_python_gets_no_pins(monkeypatch):
    """The pinned libraries have no wheels for it."""
    monkeypatch.setattr(bootstrap, "NEWEST_PYTHON", (3, 10))
    assert bootstrap.pinned_environment() == dict(os.environ)


def test_changed_pins_make_the_environment_outdated(tmp_path, monkeypatch):
    monkeypatch.setattr(bootstrap, "VENV", tmp_path)
    monkeypatch.setattr(bootstrap, "PINS", tmp_path / "pins")
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    bootstrap.PINS.write_text("rich==1\n")
    bootstrap._install_stamp("").write_text(bootstrap._requirements_digest())
    assert bootstrap.is_running_in_venv()
    bootstrap.PINS.write_text("rich==2\n")
    assert not bootstrap.is_running_in_venv()


def test_mac_starts_without_netifaces(tmp_path):
    code = """
import sys, sysconfig
sysconfig.get_config_vars()  # the name of their module contains sys.platform
from corotui import __main__, bootstrap
import corotui.cli.main
bootstrap.run_in_venv = lambda *_: sys.exit("installs again")
sys.platform = "darwin"
sys.modules["netifaces"] = None
sys.argv[1:] = ["explain", "host-firewall"]
sys.exit(__main__.main())
"""
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.slow  # a quick test may run in an environment that the bootstrap has not created
def test_tests_run_with_the_pinned_libraries():
    pins = pinned_here()
    names = ("asyncssh", "cryptography", "mypy", "pytest", "rich", "ruff", "textual")
    assert {name: version(name) for name in names} == {name: pins[name] for name in names}


@pytest.fixture(scope="module")
def resolve(tmp_path_factory):
    """uv resolves for another platform. pip cannot, because it evaluates the markers for this machine."""
    cache = tmp_path_factory.mktemp("uv")

    def run(platform: str, python: str, *options: object) -> dict[str, str]:
        words = [sys.executable, "-m", "uv", "pip", "compile", CHECKOUT / "pyproject.toml", "--no-header"]
        words += ["--no-annotate", "--cache-dir", cache, "--python", sys.executable]
        words += ["--python-platform", platform, "--python-version", python]
        done = subprocess.run([*words, *options], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return dict(line.split("==") for line in done.stdout.splitlines())

    return run


@pytest.mark.slow
@pytest.mark.parametrize("python", PYTHONS)
@pytest.mark.parametrize("platform", PLATFORMS)
def test_pinned_libraries_have_wheels(resolve, platform, python):
    found = resolve(platform, python, "--extra=dev", "--constraints", PINS, "--only-binary=:all:")
    assert ("netifaces2" in found) == ("linux" in platform)
    assert {f"{name}=={number}" for name, number in found.items()} <= {line.split()[0] for line in LINES}


@pytest.mark.unpinned
@pytest.mark.parametrize("python", PYTHONS)
@pytest.mark.parametrize("platform", PLATFORMS)
def test_newest_libraries_have_wheels(resolve, platform, python):
    """An installer takes the newest version, and compiles it even if an older one has a wheel."""
    assert resolve(platform, python) == resolve(platform, python, "--only-binary=:all:")
