"""Run Pacemaker's real tools on CIB files, in each tested release. No daemon is started."""

import atexit
import os
import re
import shutil
import subprocess
import tempfile
import time
from functools import cache
from itertools import chain
from pathlib import Path

import pytest

from corotui.practice import host_requirements, instances
from corotui.practice.image import Image, ensure_image, spec_of_this_machine
from tests.support.project import CACHE

RELEASES = {"2.0": "bullseye", "2.1": "bookworm", "3.0": "trixie", "newest": "unstable"}
"""The Debian release that provides each Pacemaker release. Any version that unstable has is accepted."""
_WITH_NODE_IMAGE = ("2.1", "3.0")
_KEPT_SECONDS = 7 * 24 * 3600
"""After this time, the packages of unstable are downloaded again."""
_TOOLS = ("cibadmin", "crm_attribute", "crm_mon", "crm_resource", "crm_simulate", "crm_verify")
_WRAPPER = """\
#!/bin/sh
PCMK_schema_directory={root}/usr/share/pacemaker exec {loader} --library-path {libraries} {root}/usr/sbin/{tool} "$@"
"""


_unmet_requirements = cache(host_requirements.unmet_requirements)


def with_release(version: str, *values: object) -> object:
    """Return the parameters of a test for a Pacemaker release. CI runs it with that of Debian 13."""
    marks = {"3.0": (), "2.1": pytest.mark.repetition}.get(version, pytest.mark.unpinned)
    return pytest.param(version, *values, marks=marks)


EACH_RELEASE = [with_release(version) for version in RELEASES]


def require_images() -> None:
    """Skip the test if this host cannot build the images. In CI, fail instead."""
    reasons = _unmet_requirements()
    if reasons and os.environ.get("CI"):
        pytest.fail(" ".join(reasons))
    if reasons:
        pytest.skip(" ".join(reasons))


def private_apt(folder: Path, release: str) -> list[str]:
    """Return an apt-get command for a Debian release. It keeps its state in an empty folder, apart from the host's."""
    (folder / "lists").mkdir()
    (folder / "status").touch()
    (folder / "sources.list").write_bytes(spec_of_this_machine(release).files["/etc/apt/sources.list"])
    settings = {
        "State": "",
        "State::status": "status",
        "Cache": "",
        "Etc::sourcelist": "sources.list",
        "Etc::sourceparts": "lists",
    }
    apt = ["apt-get", "-qq", *(f"-oDir::{name}={folder / path}" for name, path in settings.items())]
    subprocess.run([*apt, "update"], check=True)
    return apt


def _unpacked_packages(version: str) -> Path:
    """Return a tree with the tools and their libraries. A bootable image takes much longer."""
    root = CACHE / f"pacemaker-{RELEASES[version]}"
    CACHE.mkdir(exist_ok=True)
    with instances.lock("test-tools"), tempfile.TemporaryDirectory(dir=CACHE) as temporary:
        if root.exists() and (version != "newest" or time.time() - root.stat().st_ctime < _KEPT_SECONDS):
            return root
        folder = Path(temporary)
        apt = private_apt(folder, RELEASES[version])
        download = ("install", "--download-only", "--no-install-recommends", "pacemaker-cli-utils")
        subprocess.run([*apt, *download], check=True)
        for package in folder.glob("archives/*.deb"):
            subprocess.run(["dpkg-deb", "--extract", package, folder / "root"], check=True)
        if root.exists():
            root.rename(folder / "outdated")
        return (folder / "root").rename(root)


@cache
def tools_root(version: str) -> Path:
    """Return the root of a system that has a Pacemaker version."""
    if version in _WITH_NODE_IMAGE:
        return ensure_image(Image.PACEMAKER, RELEASES[version])
    return _unpacked_packages(version)


@cache
def tools_folder(version: str) -> Path:
    """Return a folder with the tools of a Pacemaker version."""
    root = tools_root(version)
    loader = next(chain(root.glob("usr/lib/*/ld-linux*.so.*"), root.glob("lib/*/ld-linux*.so.*")))
    libraries = f"{loader.parent}:{root}/usr/lib/{loader.parent.name}:{root}/usr/lib"
    folder = Path(tempfile.mkdtemp(prefix=f"corotui-tests-pacemaker-{version}-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    for tool in _TOOLS:
        (folder / tool).write_text(_WRAPPER.format(root=root, loader=loader, libraries=libraries, tool=tool))
        (folder / tool).chmod(0o755)
    return folder


def path_with_tools(version: str) -> str:
    """Return a value of PATH that selects the tools of a Pacemaker version."""
    return f"{tools_folder(version)}:{os.environ['PATH']}"


def for_release(version: str, cib: str) -> str:
    """Return a CIB of the tests as that release would have written it."""
    if version != "2.0":
        return cib
    cib = cib.replace('role="Promoted"', 'role="Master"').replace('role="Unpromoted"', 'role="Slave"')
    cib = re.sub(r'"pacemaker-3\.[6-9]"', '"pacemaker-3.5"', cib)
    return re.sub(r'feature_set="3\.16\.\d"', 'feature_set="3.6.1"', cib)


def run_tool(version: str, cib: str, tool: str, *arguments: str) -> str:
    """Return what a tool prints for a CIB."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "cib.xml").write_text(for_release(version, cib))
        environment = {**os.environ, "CIB_file": "cib.xml", "CIB_shadow_dir": folder}
        words = [tools_folder(version) / tool, *arguments]
        return subprocess.run(words, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout
