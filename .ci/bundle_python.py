"""`bundle_python.py SOURCE TREE`: copy the needed parts of a relocatable Python, and print its architecture.

SOURCE may be for another architecture, so nothing in it is run. Its version must be that of the running Python, which
compiles the standard library.
"""

import json
import marshal
import os
import re
import runpy
import shutil
import subprocess
import sys
import zipfile
from fnmatch import fnmatch
from importlib.util import MAGIC_NUMBER
from pathlib import Path
from typing import Any

PYTHON = f"python3.{sys.version_info.minor}"
ADVICE = f"Use a relocatable Python, such as that of `micromamba create -p DIR -c conda-forge python={PYTHON[6:]}`."
UNUSED_MODULES = """
site-packages config-* lib-dynload test ensurepip venv idlelib tkinter turtle* _tkinter curses _curses* readline dbm
_dbm _gdbm pydoc_data profiling _remote_debugging _test* _ctypes_test _xxtestfuzz xx* _sysconfigdata_*_conda_*
""".split()  # noqa: SIM905
GLIBC_LIBRARY = re.compile(r"(lib(c|m|dl|pthread|rt|util)\.so|ld-linux|ld64).*")


def is_used(name: str) -> bool:
    module = name.partition(".")[0]
    return not any(fnmatch(module, pattern) for pattern in UNUSED_MODULES)


def build_settings(source: Path) -> dict[str, Any]:
    found = list(source.glob(f"lib/{PYTHON}/_sysconfigdata__linux_*.py"))
    if not found or not (source / "bin" / PYTHON).exists():
        sys.exit(f"{source} does not contain a standard build of {PYTHON} for Linux. {ADVICE}")
    return runpy.run_path(str(found[0]))["build_time_vars"]


def without_prefix(content: bytes, prefix: str) -> bytes:
    """Replace the directory in which the Python was installed with /usr. The length stays the same.

    OpenSSL loads its configuration and modules from that directory. On a node, any user might be able to create it.
    In /usr, Python also finds the node's time zones.
    """
    old = os.fsencode(prefix)
    if len(old) < len(b"/usr"):
        sys.exit(f"The path {prefix} is too short to be replaced. Install the Python in another directory.")
    return re.sub(rb"(?<![\w/.-])" + re.escape(old) + rb"(?![\w.-])", b"/usr".rjust(len(old), b"/"), content)


def binaries(source: Path) -> list[Path]:
    """Return the interpreter, its extension modules and all libraries that they need, except those of glibc."""
    modules = sorted(source.glob(f"lib/{PYTHON}/lib-dynload/*.so"))
    found = [source / "bin" / PYTHON, *(module for module in modules if is_used(module.name))]
    for binary in found:  # the list grows
        words = ["readelf", "--dynamic", str(binary)]
        dynamic = subprocess.run(words, env={**os.environ, "LC_ALL": "C"}, capture_output=True, text=True, check=True)
        for needed in re.findall(r"\(NEEDED\).*\[(.+)\]", dynamic.stdout):
            library = source / "lib" / Path(needed).name
            if GLIBC_LIBRARY.fullmatch(needed) or library in found:
                continue
            if not library.exists() or "$ORIGIN" not in dynamic.stdout:
                sys.exit(f"{binary} needs {needed} from outside its directory. {ADVICE}")
            found.append(library)
    return found


def copy_binary(binary: Path, copy: Path, prefix: str, strip: str) -> None:
    copy.parent.mkdir(parents=True, exist_ok=True)
    copy.write_bytes(without_prefix(binary.read_bytes(), prefix))
    subprocess.run([strip, "--strip-unneeded", str(copy)], check=True)


def pack_standard_library(folder: Path, archive_path: Path, prefix: str) -> None:
    """Write the bytecode into one archive. It is not compressed, because zlib would slow down each start."""
    with zipfile.ZipFile(archive_path, "w") as archive:
        for path in sorted(folder.rglob("*.py")):
            name = path.relative_to(folder)
            if not is_used(name.parts[0]):
                continue
            text = path.read_bytes()
            if name.name.startswith("_sysconfigdata"):
                text = without_prefix(text, prefix)
            code = compile(text, str(name), "exec", dont_inherit=True, optimize=0)
            # After the magic number, a .pyc file has 12 bytes that describe its source file (PEP 552).
            archive.writestr(zipfile.ZipInfo(f"{name}c"), MAGIC_NUMBER + bytes(12) + marshal.dumps(code))


def copy_licenses(source: Path, bundled: list[Path], target: Path) -> None:
    """Copy the notices that the directory has, and those of the conda packages that the bundled files come from."""
    (target / "python").mkdir(parents=True)
    shutil.copy(source / "lib" / PYTHON / "LICENSE.txt", target / "python")
    for folder in (source / "licenses", source / "share/licenses"):
        if folder.is_dir():
            shutil.copytree(folder, target, dirs_exist_ok=True)
    names = {str(path.relative_to(source)) for path in bundled}
    packages = []
    for record in sorted(source.glob("conda-meta/*.json")):
        package = json.loads(record.read_text())
        if names.isdisjoint(package["files"]):
            continue
        info = Path(package["extracted_package_dir"], "info")
        if not info.is_dir():
            sys.exit(f"The license of {package['name']} is no longer in conda's package cache. Create {source} again.")
        if (info / "licenses").is_dir():  # SQLite is in the public domain
            shutil.copytree(info / "licenses", target / package["name"], dirs_exist_ok=True)
        packages.append(f"{package['name']} {package['version']}: {package['license']}\n")
    if packages:
        (target / "packages.txt").write_text("".join(packages))
    elif not (source / "licenses").is_dir():
        sys.stderr.write(
            f"{source} does not list the licenses of its libraries, such as OpenSSL. Before you distribute the "
            f"packages, put those notices into {source}/licenses and build again.\n"
        )


def main() -> None:
    source, tree = Path(sys.argv[1]).resolve(), Path(sys.argv[2])
    settings = build_settings(source)
    machine = settings["HOST_GNU_TYPE"].partition("-")[0].replace("powerpc", "ppc")
    strip = "strip" if machine == os.uname().machine else f"{settings['MULTIARCH']}-strip"
    for program, package in (("readelf", "binutils"), (strip, f"binutils for {machine}")):
        if shutil.which(program) is None:
            sys.exit(f"{program} is not installed. Install {package}.")
    bundled = binaries(source)
    for binary in bundled:
        copy_binary(binary, tree / binary.relative_to(source), settings["prefix"], strip)
    (tree / "bin" / PYTHON).chmod(0o755)
    archive = tree / "lib" / f"{PYTHON.replace('.', '')}.zip"
    pack_standard_library(source / "lib" / PYTHON, archive, settings["prefix"])
    copy_licenses(source, bundled, tree / "licenses")
    sys.stdout.write(f"{machine}\n")


if __name__ == "__main__":
    main()
