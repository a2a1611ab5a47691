"""Prepare a fresh clone to run: create a virtual environment in the checkout and install system packages.

This module uses only the standard library, because it runs before anything is installed. It never modifies the system
Python, which the distribution may manage (PEP 668).
"""

import hashlib
import os
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import NoReturn

from corotui.cluster.apt import APT_SETTINGS, apt_get_to_type
from corotui.cluster.redaction import redact
from corotui.cluster.text import outgoing_text

CHECKOUT = Path(__file__).resolve().parent.parent
VENV = CHECKOUT / ".venv"
PINS = CHECKOUT / ".ci" / "constraints.txt"
NEWEST_PYTHON = (3, 15)
"""The newest Python for which all pinned libraries have wheels."""
VENV_PACKAGE = f"python{sysconfig.get_python_version()}-venv"
"""The Debian package for this interpreter. python3-venv belongs to the default Python, which may be older."""
SMALL_LIBRARY = "asyncssh"
"""A small Python dependency that corotui downloads to test whether a package registry is reachable.

Local wheel directories rarely contain this dependency.
"""
_PIP = ("-m", "pip", "--disable-pip-version-check")


def run_in_venv(module: str, arguments: Sequence[str], *, extra: str = "", packages: Sequence[str] = ()) -> NoReturn:
    """Create or update the checkout's .venv, then replace this process with `python -m MODULE ARGUMENTS` in it.

    `extra` is an optional dependency group of pyproject.toml. `packages` are required Debian packages. Missing packages
    are listed, and installed after the user confirms. --yes in `arguments` skips the confirmation. Exits with 1 if an
    installation fails and with 4 if the user declines.
    """
    if not (CHECKOUT / "pyproject.toml").exists():
        _exit(1, f"Libraries that corotui needs are missing for Python {sys.version.split()[0]}. Reinstall corotui.")
    venv_exists = _venv_exists()
    is_ready = venv_exists and _is_up_to_date(extra)
    destination = VENV if VENV.exists() else CHECKOUT
    if not is_ready and not os.access(destination, os.W_OK):
        _exit(4, f"Cannot install the libraries, because {destination} is not writable. Run: pipx install {CHECKOUT}")
    if not is_ready and arguments[:1] == ["practice"] and os.geteuid() != 0:
        command = shlex.join([sys.executable, "-m", "corotui", *arguments])  # sudo may find an older python3
        _exit(4, f"Practice clusters require root privileges. Run: sudo {command}")
    python = VENV / "bin" / "python"
    missing = [name for name in packages if not _installed(name)]
    if not venv_exists and not _can_make_environments():
        missing.insert(0, VENV_PACKAGE)
    has_pip = VENV_PACKAGE not in missing
    if has_pip and not is_ready:
        _require_registry(python if venv_exists else Path(sys.executable))
    if missing:
        _install_packages(missing, yes="--yes" in arguments)
    if not has_pip:
        _require_registry(Path(sys.executable))
    if not venv_exists:
        _print_message(f"Creating the virtual environment {VENV} …")
        # Without --clear, venv would keep the link to the interpreter of another Python version.
        options = [] if (VENV / "lib" / f"python{sysconfig.get_python_version()}").exists() else ["--clear"]
        _run([sys.executable, "-m", "venv", *options, str(VENV)], "Could not create the virtual environment")
    if not is_ready:
        _print_message(f"Installing corotui's libraries{' and test tools' if extra else ''}. This may take a minute …")
        target = f"{CHECKOUT}[{extra}]" if extra else str(CHECKOUT)
        if sys.version_info[:2] > NEWEST_PYTHON:
            _print_message("This Python is newer than corotui's pinned libraries, so their newest versions are used.")
        _run(
            [str(python), *_PIP, "install", "-q", "-e", target], "Could not install the libraries", pinned_environment()
        )
        _install_stamp(extra).write_text(_requirements_digest())
        if os.geteuid() == 0:  # after sudo, the owner of the clone must still be able to update the .venv
            owner = CHECKOUT.stat()
            _run(["chown", "-R", f"{owner.st_uid}:{owner.st_gid}", str(VENV)], f"Could not change the owner of {VENV}")
    os.execv(python, [str(python), "-m", module, *arguments])  # noqa: S606 - deliberately runs without a shell


def is_running_in_venv(extra: str = "") -> bool:
    """True if this interpreter is the checkout's .venv and its libraries match pyproject.toml and the pins."""
    return Path(sys.prefix) == VENV and _is_up_to_date(extra)


def pinned_environment() -> dict[str, str]:
    """Return the environment in which pip installs the pinned versions, also of the tools that build corotui."""
    environment = dict(os.environ)
    if sys.version_info[:2] > NEWEST_PYTHON or not PINS.exists():
        return environment
    # Since pip 26.2, only the second variable applies to a build. pip splits both at spaces, which a URL escapes.
    for name in ("PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT"):
        environment[name] = f"{environment.get(name, '')} {PINS.as_uri()}".strip()
    return environment


def _require_registry(python: Path) -> None:
    """Exit unless pip can download a small library within seconds. Only pip knows its index and proxy settings.

    If Python has no pip, run the bundled pip wheel that `venv` would install.
    """
    folder = sysconfig.get_config_var("WHEEL_PKG_DIR") or Path(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")
    wheels = () if find_spec("pip") else Path(folder).glob("pip-*.whl")
    # Without RES_OPTIONS, an unresponsive name server causes a 10 s wait regardless of pip's timeout.
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(map(str, wheels)), "RES_OPTIONS": "timeout:2 attempts:1"}
    with tempfile.TemporaryDirectory() as target:
        options = ("--no-deps", "--retries=0", "--timeout=3", "--dest", target)
        words = [str(python), *_PIP, "download", *options, SMALL_LIBRARY]
        done = subprocess.run(words, env=environment, capture_output=True, text=True, check=False)
    if "No matching distribution" in done.stderr:
        _exit(
            1,
            "pip cannot reach a package registry. "
            "Run .ci/package on a machine that has access to one, then copy dist/corotui.pyz to this machine.",
        )


def _venv_exists() -> bool:
    """True if .venv is complete and has this Python version. pip is installed last."""
    return (VENV / "bin" / f"pip{sysconfig.get_python_version()}").exists()


def _is_up_to_date(extra: str) -> bool:
    return _install_stamp(extra).exists() and _install_stamp(extra).read_text() == _requirements_digest()


def _install_stamp(extra: str) -> Path:
    return VENV / f"corotui-installed-{extra or 'plain'}"


def _requirements_digest() -> str:
    digest = hashlib.sha256()
    for path in (CHECKOUT / "pyproject.toml", PINS):
        if path.exists():
            digest.update(path.read_bytes())
    return digest.hexdigest()


def _installed(package: str) -> bool:
    if shutil.which("dpkg-query") is None:
        return False
    result = subprocess.run(
        ["dpkg-query", "-W", "-f", "${db:Status-Status}", package], capture_output=True, text=True, check=False
    )
    return result.stdout.strip() == "installed"


def _can_make_environments() -> bool:
    # Without VENV_PACKAGE, Debian's Python has the venv module but not ensurepip, which is needed to install pip.
    return subprocess.run([sys.executable, "-c", "import ensurepip"], capture_output=True, check=False).returncode == 0


def _install_packages(names: Sequence[str], *, yes: bool) -> None:
    words = " ".join(names)
    if shutil.which("apt-get") is None:
        _exit(4, f"apt-get is not available to install {words}. Install the equivalent packages, then try again.")
    sudo = [] if os.geteuid() == 0 else ["sudo"]
    if (sudo and shutil.which("sudo") is None) or not (yes or sys.stdin.isatty()):
        _exit(4, f"Required packages are missing. Run as root: {apt_get_to_type('install', *names)}")
    if not yes:
        _print_message(f"These system packages are required: {words}")
        _print_message(f"  {' '.join([*sudo, apt_get_to_type('install', '-y', *names)])}")
        try:
            answer = input("Install them now? [y/N] ")
        except EOFError, KeyboardInterrupt:
            answer = ""
            _print_message("")
        if answer.strip().lower() not in ("y", "yes"):
            _exit(4, "Nothing was installed.")
    # sudo does not pass on the environment, and a package's prompt would be invisible because the output is captured.
    apt = [*sudo, "env", *APT_SETTINGS, "apt-get", "-q", "-o", "DPkg::Lock::Timeout=120"]
    _run([*apt, "update"], "Could not update the package lists")
    _run([*apt, "install", "-y", "--no-install-recommends", *names], f"Could not install {words}")


def _run(words: Sequence[str], failure: str, environment: dict[str, str] | None = None) -> None:
    done = subprocess.run(
        words, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    if done.returncode != 0:
        _print_message(redact(done.stdout)[-4000:])
        _exit(1, f"{failure}: `{' '.join(words[:6])} …` failed with exit code {done.returncode}.")


def _print_message(text: str) -> None:
    sys.stderr.write(f"{outgoing_text(text)}\n")
    sys.stderr.flush()


def _exit(code: int, text: str) -> NoReturn:
    _print_message(text)
    sys.exit(code)
