"""Install corotui outside the checkout as guide/installing.md describes, and form a cluster with each installation.

    python -m tests.bench.installed [--only NAME]...

Needs root for the practice cluster, and a package registry. The wheel is built from the working tree, and the git URL
gives the last commit. Each installer resolves the newest allowed libraries. The downgrades replace an installation of
the last commit with a released commit. The trial "debian" installs the package on this machine, and removes it again.
Prints one JSON document for each trial, and exits with 1 if any trial failed.
"""

import argparse
import json
import os
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from corotui.practice import PracticeCluster, Shape
from tests.support.code_structure import CHECKOUT
from tests.support.nodes.cli_runner import directory, wipe
from tests.support.nodes.practice_factory import shared_cluster
from tests.support.nodes.ring_setup import members

URL = shlex.quote(f"git+{CHECKOUT.as_uri()}")
OLD_ASYNCSSH = "asyncssh==2.22.0"
LIBRARIES = ("corotui", "asyncssh", "cryptography", "netifaces2", "prometheus_client", "textual", "tomlkit")


@dataclass(frozen=True)
class Trial:
    """One way to install corotui."""

    name: str
    commands: str
    """Shell commands that run in an empty directory."""
    environment: str
    """The virtual environment that the commands create, relative to that directory."""
    program: str = ""
    """The installed program, if it is not in that environment."""
    has_manual: bool = False


def trials() -> Iterator[Trial]:
    venv = "python3 -m venv venv"
    package = shlex.quote(str(CHECKOUT / ".ci/package"))
    yield Trial("wheel", f"{package} dist; {venv}; venv/bin/pip install dist/*.whl", "venv", has_manual=True)
    yield Trial("git-url", f"uv tool install {URL}", "uv/corotui", has_manual=True)
    yield Trial("single-file", f"{package} dist", "", "dist/corotui.pyz", has_manual=True)
    remove = "trap 'dpkg -r corotui' EXIT"
    yield Trial("debian", f"{package} dist; {remove}; dpkg -i dist/*.deb", "", "/usr/bin/corotui", has_manual=True)
    for commit in ("fe718a0b", "fba7141e", "16498472"):
        pin = "" if commit == "fe718a0b" else f"--with {OLD_ASYNCSSH}"
        yield Trial(f"uv-{commit}", f"uv tool install {URL}; uv tool install {URL}@{commit} {pin}", "uv/corotui")
    yield Trial(
        "pipx-fba7141e",
        f"pipx install {URL}; pipx install --force {URL}@fba7141e; pipx inject --force corotui {OLD_ASYNCSSH}",
        "pipx/venvs/corotui",
    )
    yield Trial(
        "pip-fba7141e",
        f"{venv}; venv/bin/pip install {URL}; venv/bin/pip install {URL}@fba7141e {OLD_ASYNCSSH}",
        "venv",
    )
    clone = f"git clone {shlex.quote(str(CHECKOUT))} clone; cd clone"
    downgrade = f"git checkout fba7141e; .venv/bin/pip install {OLD_ASYNCSSH}"
    start = "python3 -m corotui status ../db || :"  # updates .venv, and fails because there is no cluster yet
    yield Trial("clone-fba7141e", f"{clone}; {start}; {downgrade}; {start}; cd ..", "clone/.venv")


def install_tools(folder: Path) -> Path:
    """Install uv and pipx in a virtual environment, and return the directory of its programs."""
    subprocess.run([sys.executable, "-m", "venv", folder], check=True)
    subprocess.run([folder / "bin/pip", "install", "-q", "--no-compile", "uv", "pipx"], check=True)
    return folder / "bin"


def run_trial(trial: Trial, practice: PracticeCluster, tools: Path, folder: Path) -> dict[str, object]:
    """Install corotui in `folder`, and let it configure and start corosync on wiped nodes."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTHON")}
    environment |= {
        "PATH": f"{tools}:{os.environ['PATH']}",
        "PIPX_BIN_DIR": f"{folder}/bin",
        "PIPX_HOME": f"{folder}/pipx",
        "PIPX_MAN_DIR": f"{folder}/man",
        "PIP_COMPILE": "0",
        "UV_CACHE_DIR": f"{tools.parent}/cache",
        "UV_TOOL_BIN_DIR": f"{folder}/bin",
        "UV_TOOL_DIR": f"{folder}/uv",
        "XDG_CACHE_HOME": f"{folder}/cache",
        "XDG_STATE_HOME": f"{folder}/state",
    }
    folder.mkdir()
    wipe(practice)
    directory(practice, folder / "db")
    program = trial.program or f"{trial.environment}/bin/corotui"
    script = f"{trial.commands}; {program} apply db --yes; {program} status db"
    if trial.has_manual:
        script += f"; {program} man troubleshooting | grep 'A node was fenced'"
    done = subprocess.run(["sh", "-ec", script], cwd=folder, env=environment, capture_output=True, text=True)
    found = (path.stem.split("-") for path in (folder / trial.environment).glob("lib/*/site-packages/*.dist-info"))
    counts = [members(practice, node.name) for node in practice.nodes]
    return {
        "trial": trial.name,
        "formed": done.returncode == 0 and set(counts) == {len(practice.nodes)},
        "versions": {name: version for name, version in sorted(found) if name in LIBRARIES},
        "error": done.stderr[-2000:] if done.returncode else "",
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", action="append", choices=[trial.name for trial in trials()], help="run this trial")
    only = parser.parse_args().only
    failed = False
    with tempfile.TemporaryDirectory() as work, shared_cluster("installed", Shape(installed=True)) as practice:
        tools = install_tools(Path(work, "tools"))
        for trial in trials():
            if only is None or trial.name in only:
                result = run_trial(trial, practice, tools, Path(work, trial.name))
                print(json.dumps(result), flush=True)
                failed |= not result["formed"]
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
