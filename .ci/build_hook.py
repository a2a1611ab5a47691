"""Add generated files to a build: the version, the manual pages and the shell completion scripts.

pip, pipx and the Debian package install `share` where man and the shells find it.
"""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ROOT = Path(__file__).parents[1]
_BUILD = "+%ct.g%h"
_COMPLETION = {
    "bash": "share/bash-completion/completions/corotui",
    "zsh": "share/zsh/site-functions/_corotui",
    "fish": "share/fish/vendor_completions.d/corotui.fish",
}


def version() -> str:
    """Return the version with the commit time and hash appended, so that each build supersedes the previous one.

    A git archive already contains this suffix. In a clone, it is read from git.
    """
    sys.path.insert(0, str(ROOT))
    import corotui

    if "+" not in corotui.__version__ and shutil.which("git"):
        words = ["git", f"--git-dir={ROOT / '.git'}", "log", "-1", f"--format={_BUILD}"]
        corotui.__version__ += subprocess.run(words, capture_output=True, text=True, check=False).stdout.strip()
    return corotui.__version__  # the manual pages also use the updated value


class BuildHook(BuildHookInterface[Any]):
    """Generates the files for each wheel and source archive. The command parsers need no third-party libraries."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        folder = self._folder = tempfile.TemporaryDirectory(prefix="corotui-build-")

        def add(destination: str, text: str, files: dict[str, str]) -> None:
            path = Path(folder.name, destination)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
            files[str(path)] = destination

        init = "corotui/__init__.py"
        text = (ROOT / init).read_text(encoding="utf-8")
        build = "".join(self.metadata.version.partition("+")[1:])
        if version != "editable":  # in an editable install, the copy would shadow the clone's package
            add(init, text.replace(f"$Format:{_BUILD}$", build), build_data["force_include"])
        if self.target_name == "wheel":
            from corotui.cli.commands.reference import manual_pages
            from corotui.cli.completion import shell_script

            for name, page in manual_pages().items():
                add(f"share/man/man1/{name}", page, build_data["shared_data"])
            for shell, destination in _COMPLETION.items():
                add(destination, shell_script(shell), build_data["shared_data"])

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._folder.cleanup()
