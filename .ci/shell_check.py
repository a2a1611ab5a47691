"""Run ShellCheck on the scripts of `.ci/` and on the node scripts. Run it with the Python of `.venv`.

The node scripts are the `.sh` files and each `RemoteScript` or `FramedScript` that a module defines. Commands that are
assembled at run time are not checked.
"""

import pkgutil
import subprocess
import sys
import tempfile
from importlib import import_module
from pathlib import Path

import corotui
from corotui.ssh.remote_script import FramedScript, RemoteScript

CI = Path(__file__).parent
INTENDED = {
    "SC1007": "`a= b=` empties two variables",
    "SC2010": "the names that `ls` prints are those of Pacemaker's own files",
    "SC2034": "a script is joined from parts, and another part reads the variable",
    "SC2046": "the output of a command is split into words on purpose",
    "SC2154": "another part of the script, or corotui, sets the variable",
    "SC2163": "the arguments of `export` are assignments",
    "SC2174": "only the deepest directory needs the mode",
}


def embedded_scripts() -> dict[str, str]:
    """Return the name of each script that a module defines, by its text."""
    scripts: dict[str, str] = {}
    for module in pkgutil.walk_packages(corotui.__path__, "corotui."):
        for name, value in vars(import_module(module.name)).items():
            if isinstance(value, RemoteScript | FramedScript):
                scripts.setdefault(value.body, f"{module.name}.{name}")
    return scripts


def main() -> int:
    check = ["shellcheck", "--severity=warning", "--format=gcc"]
    own = [path for path in CI.iterdir() if path.is_file() and path.read_text().startswith("#!/usr/bin/env bash")]
    code = subprocess.run([*check, *own], check=False).returncode
    code = subprocess.run([*check, "--shell=dash", CI / "single_file/header.sh"], check=False).returncode or code
    with tempfile.TemporaryDirectory() as folder:
        for text, name in embedded_scripts().items():
            Path(folder, name).write_text(text)
        on_nodes = [*Path(corotui.__file__).parent.rglob("*.sh"), *Path(folder).iterdir()]
        # dash has POSIX sh with `local`, `-nt` and `-ef`, which every supported sh has.
        options = ["--shell=dash", f"--exclude={','.join(INTENDED)}"]
        return subprocess.run([*check, *options, *on_nodes], check=False).returncode or code


if __name__ == "__main__":
    sys.exit(main())
