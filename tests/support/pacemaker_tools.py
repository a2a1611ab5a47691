"""Run Pacemaker's real tools on CIB files, in each tested release. No daemon is started."""

from __future__ import annotations

import atexit
import os
import shutil
import subprocess
import tempfile
from functools import cache
from pathlib import Path

import pytest

from corotui.practice import host_requirements
from corotui.practice.image import Image, ensure_image

RELEASES = {"2.0": "bullseye", "2.1": "bookworm", "3.0": "trixie", "3.0.3": "unstable"}
_TOOLS = ("cibadmin", "crm_attribute", "crm_mon", "crm_simulate", "crm_verify")
_WRAPPER = """\
#!/bin/sh
PCMK_schema_directory={root}/usr/share/pacemaker exec {loader} --library-path {libraries} {root}/usr/sbin/{tool} "$@"
"""


_unmet_requirements = cache(host_requirements.unmet_requirements)


def require_images() -> None:
    """Skip the test if this host cannot build the images. In CI, fail instead."""
    reasons = _unmet_requirements()
    if reasons and os.environ.get("CI"):
        pytest.fail(" ".join(reasons))
    if reasons:
        pytest.skip(" ".join(reasons))


@cache
def tools_folder(version: str) -> Path:
    """Return a folder with the tools of a Pacemaker version. They run from the image of a practice node."""
    root = ensure_image(Image.PACEMAKER, RELEASES[version])
    loader = next(root.glob("usr/lib/*/ld-linux*.so.*"))
    libraries = f"{loader.parent}:{root}/usr/lib"
    folder = Path(tempfile.mkdtemp(prefix=f"corotui-tests-pacemaker-{version}-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    for tool in _TOOLS:
        (folder / tool).write_text(_WRAPPER.format(root=root, loader=loader, libraries=libraries, tool=tool))
        (folder / tool).chmod(0o755)
    return folder


def path_with_tools(version: str) -> str:
    """Return a value of PATH that selects the tools of a Pacemaker version."""
    return f"{tools_folder(version)}:{os.environ['PATH']}"


def run_tool(version: str, cib: str, tool: str, *arguments: str) -> str:
    """Return what a tool prints for a CIB."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "cib.xml").write_text(cib)
        environment = {**os.environ, "CIB_file": "cib.xml", "CIB_shadow_dir": folder}
        words = [tools_folder(version) / tool, *arguments]
        return subprocess.run(words, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout
