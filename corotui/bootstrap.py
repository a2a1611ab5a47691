"""From a fresh clone to a place where corotui runs: a virtual environment beside the code, and the system packages.

It uses the standard library only, since it runs before anything is installed. It never touches the system's own Python,
which may be managed by the distribution (PEP 668).
"""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import NoReturn

from corotui.cluster.text import outgoing_text

CHECKOUT = Path(__file__).resolve().parent.parent
VENV = CHECKOUT / ".venv"
SMALL_LIBRARY = "asyncssh"
"""One that corotui needs and few folders of wheels have: whether pip gets it soon shows if a registry is in reach."""
_PIP = ("-m", "pip", "--disable-pip-version-check")


def run_in_venv(module: str, arguments: Sequence[str], *, extra: str = "", packages: Sequence[str] = ()) -> NoReturn:
    """Replaces this process by `python -m MODULE ARGUMENTS` in the checkout's .venv, which is created or updated first.

    `extra` is an optional group of pyproject.toml to install as well. `packages` are Debian packages that the work
    needs; those that are missing are named, confirmed once (or by --yes among the arguments) and installed. Exits with
    1 if an installation fails and with 4 if the operator declines.
    """
    if not (CHECKOUT / "pyproject.toml").exists():
        _stop(
            1, f"corotui lacks libraries for Python {sys.version.split()[0]}: install it again from where you got it."
        )
    is_ready = _is_up_to_date(extra)
    place = VENV if VENV.exists() else CHECKOUT
    if not is_ready and not os.access(place, os.W_OK):
        _stop(4, f"You may not write to {place}, where the libraries go: pipx install {CHECKOUT}")
    if not is_ready and arguments[:1] == ["practice"] and os.geteuid() != 0:
        _stop(4, f"Practice clusters belong to root: sudo python3 -m corotui {' '.join(arguments)}")
    python = VENV / "bin" / "python"
    wanted = [name for name in packages if not _installed(name)]
    is_made = (VENV / "bin" / "pip").exists()  # pip comes last, so a half made one is made again
    if not is_made and not _can_make_environments():
        wanted.insert(0, "python3-venv")
    has_pip = "python3-venv" not in wanted
    if has_pip and not is_ready:
        _require_registry(python if is_made else Path(sys.executable))
    if wanted:
        _install_packages(wanted, yes="--yes" in arguments)
    if not has_pip:
        _require_registry(Path(sys.executable))
    if not is_made:
        _say(f"Making {VENV} …")
        _run([sys.executable, "-m", "venv", str(VENV)], "the virtual environment could not be made")
    if not is_ready:
        _say("Installing corotui's libraries into it; this may take a minute …")
        target = f"{CHECKOUT}[{extra}]" if extra else str(CHECKOUT)
        _run([str(python), *_PIP, "install", "-q", "-e", target], "the libraries could not be installed")
        _install_stamp(extra).write_text(_pyproject_digest())
        if os.geteuid() == 0:  # by sudo: else the owner of the clone could not update it
            owner = CHECKOUT.stat()
            _run(["chown", "-R", f"{owner.st_uid}:{owner.st_gid}", str(VENV)], "the libraries have a wrong owner")
    os.execv(python, [str(python), "-m", module, *arguments])  # noqa: S606 - no shell is the point


def is_running_in_venv(extra: str = "") -> bool:
    """Whether this Python is the checkout's .venv and has all that pyproject.toml asks for."""
    return Path(sys.prefix) == VENV and _is_up_to_date(extra)


def _require_registry(python: Path) -> None:
    """Exits unless pip gets a small library within seconds. Only pip knows its indexes, proxies and folders.

    A Python without pip runs the wheel from which it would put pip into a new environment.
    """
    folder = sysconfig.get_config_var("WHEEL_PKG_DIR") or Path(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")
    wheels = () if find_spec("pip") else Path(folder).glob("pip-*.whl")
    # RES_OPTIONS: a name server that does not answer is waited for 10 s otherwise, whatever pip is told.
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, wheels)), "RES_OPTIONS": "timeout:2 attempts:1"}
    with tempfile.TemporaryDirectory() as target:
        options = ("--no-deps", "--retries=0", "--timeout=3", "--dest", target)
        words = [str(python), *_PIP, "download", *options, SMALL_LIBRARY]
        done = subprocess.run(words, env=environment, capture_output=True, text=True, check=False)
    if "No matching distribution" in done.stderr:
        _stop(1, "pip reaches no package registry: run .ci/package where it does, and bring dist/corotui.pyz here.")


def _is_up_to_date(extra: str) -> bool:
    return _install_stamp(extra).exists() and _install_stamp(extra).read_text() == _pyproject_digest()


def _install_stamp(extra: str) -> Path:
    return VENV / f"corotui-installed-{extra or 'plain'}"


def _pyproject_digest() -> str:
    return hashlib.sha256((CHECKOUT / "pyproject.toml").read_bytes()).hexdigest()


def _installed(package: str) -> bool:
    if shutil.which("dpkg-query") is None:
        return False
    asked = subprocess.run(
        ["dpkg-query", "-W", "-f", "${db:Status-Status}", package], capture_output=True, text=True, check=False
    )
    return asked.stdout.strip() == "installed"


def _can_make_environments() -> bool:
    # Debian's python3 without python3-venv has the module venv and lacks ensurepip, without which there is no pip.
    return subprocess.run([sys.executable, "-c", "import ensurepip"], capture_output=True, check=False).returncode == 0


def _install_packages(names: Sequence[str], *, yes: bool) -> None:
    words = " ".join(names)
    if shutil.which("apt-get") is None:
        _stop(
            4, f"This needs {words}, and there is no apt-get here. Install what your system calls them, then try again."
        )
    become = [] if os.geteuid() == 0 else ["sudo"]
    if (become and shutil.which("sudo") is None) or not (yes or sys.stdin.isatty()):
        _stop(4, f"Packages are missing. Install them as root: apt-get install {words}")
    if not yes:
        _say(f"This needs {words} from your distribution.")
        _say(f"  {' '.join([*become, 'apt-get install -y', words])}")
        try:
            answer = input("Install them now? [y/N] ")
        except (EOFError, KeyboardInterrupt):
            answer = ""
            _say("")
        if answer.strip().lower() not in ("y", "yes"):
            _stop(4, "Nothing was installed.")
    # sudo passes no environment on, and what a package asked would not be seen.
    apt = [*become, "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-q", "-o", "DPkg::Lock::Timeout=120"]
    _run([*apt, "update"], "apt-get update failed")
    _run([*apt, "install", "-y", "--no-install-recommends", *names], f"{words} could not be installed")


def _run(words: Sequence[str], failure: str) -> None:
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    if done.returncode != 0:
        _say(done.stdout[-4000:])
        _stop(1, f"{failure[0].upper()}{failure[1:]} (`{' '.join(words[:6])} …` returned {done.returncode}).")


def _say(text: str) -> None:
    sys.stderr.write(f"{outgoing_text(text)}\n")
    sys.stderr.flush()


def _stop(code: int, text: str) -> NoReturn:
    _say(text)
    sys.exit(code)
