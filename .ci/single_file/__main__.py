"""Entry point of corotui.pyz: checks that this system can run it, and switches to a suitable Python if necessary.

Old interpreters must be able to run this file, down to Python 2.7.
"""

import importlib
import json
import os
import sys
import zipfile

_REFUSED = 4  # as in corotui.cli.exit_codes
_CS_GNU_LIBC_VERSION = 2  # confstr(3); Python 2 does not know the name
_TRIED = "COROTUI_TRIED_PYTHONS"
"""The environment variable that lists the interpreters which have already been started, so that none is tried twice."""
_STANDARD_MODULES = ("ctypes", "sqlite3", "ssl")
"""Parts of the standard library that some systems package separately."""
_ELSEWHERE = "You can also run corotui on another machine, and give it the name of this node."


def refuse(message):
    sys.stderr.write(message + " " + _ELSEWHERE + "\n")
    sys.exit(_REFUSED)


def numbers(version):
    return [int(part) for part in version.split(".")[:2]]


def glibc_version():
    """Return the version of glibc, or "" if the system has another C library."""
    try:
        return (os.confstr(_CS_GNU_LIBC_VERSION) or "").partition(" ")[2]
    except OSError, ValueError:
        return ""


def check_system(build):
    """Exit unless the binaries of the build can run on this system."""
    system, _, _, _, machine = os.uname()
    glibc = glibc_version()
    if system != "Linux":
        refuse("corotui.pyz runs only on Linux, but this is %s. Install corotui with uv or pipx." % system)
    if machine != build["machine"]:
        refuse(
            "This corotui.pyz was built for %s, but this machine is %s. Build another with `ARCH=%s .ci/package`."
            % (build["machine"], machine, machine)
        )
    if not glibc:
        refuse("corotui.pyz needs glibc, but this system has another C library. Install corotui with uv or pipx.")
    if numbers(glibc) < numbers(build["glibc"]):
        refuse("corotui.pyz needs glibc %s or newer, but this system has %s." % (build["glibc"], glibc))


def python_problem(supported):
    """Return a message if this interpreter cannot run the build, and otherwise ""."""
    version = "%d.%d" % sys.version_info[:2]
    if numbers(version) < numbers(supported[0]):
        return (
            "corotui needs Python %s or newer, but this is Python %s. Install the package python3.12 or python3.11 on "
            "RHEL, python311 on SLES, or python3.11 on Ubuntu 22.04. Then run the command again."
            % (supported[0], version)
        )
    if version not in supported or sys.implementation.name != "cpython" or "t" in sys.abiflags:
        return (
            "This corotui.pyz has libraries for the standard builds of Python %s to %s, but not for %s (Python %s). "
            "Install one of those versions, or build the file again with .ci/package."
            % (supported[0], supported[-1], sys.executable, version)
        )
    for name in _STANDARD_MODULES:
        try:
            importlib.import_module(name)
        except ImportError as error:
            return (
                "%s cannot load its module %s: %s. Install the complete Python; on SLES, that is the package python%s."
                % (sys.executable, name, error, version.replace(".", ""))
            )
    return ""


def switch_python(supported):
    """Replace this process with the newest supported Python on the PATH. Return if there is none."""
    tried = os.environ.get(_TRIED, "").split(os.pathsep)
    folders = [folder for folder in os.environ.get("PATH", os.defpath).split(os.pathsep) if os.path.isabs(folder)]
    for version in reversed(supported):
        for folder in folders:
            path = os.path.join(folder, "python" + version)
            if path in tried:
                continue
            os.environ[_TRIED] = os.pathsep.join(tried + [path])
            try:
                os.execv(path, [path] + sys.argv)
            except OSError:
                continue


def main():
    archive = zipfile.ZipFile(os.path.dirname(__file__))
    build = json.loads(archive.read("build.json").decode())
    check_system(build)
    problem = python_problem(build["pythons"])
    if problem:
        switch_python(build["pythons"])
        refuse(problem)
    os.environ.pop(_TRIED, None)

    from unpacking import use_unpacked  # needs a supported Python

    with archive:
        use_unpacked(archive)
    from corotui.__main__ import main as command_line

    return command_line()


if __name__ == "__main__":
    sys.exit(main())
