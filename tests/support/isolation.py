"""Keeps this machine's programs and files from the scripts that tests run for fake nodes."""

import atexit
import os
import re
import shutil
import tempfile
from functools import cache
from pathlib import Path

# Every node has these programs, and none of them reports or changes the state of a cluster or of a service.
_BASIC_PROGRAMS = """
[ awk base64 basename bash cat chgrp chmod chown cksum cmp comm cp cut date dd df diff dirname du echo env expr false
find flock getconf getent grep gzip head hostname id install kill ln ls md5sum mkdir mkfifo mktemp mv nice nohup od
paste printf readlink realpath rm rmdir sed seq setsid sh sha256sum sleep sort stat stdbuf tac tail tar tee test timeout
touch tr true uname uniq wc xargs xz yes zcat
"""
# A minimal Debian has these too, with the packages of QUICK_PACKAGES in tests/__main__.py.
_OTHER_QUICK_PROGRAMS = """
chattr chroot dash git perl python3 setpriv ssh ssh-add ssh-agent ssh-keygen sync
"""
_HOST_PATH = os.pathsep.join((os.defpath, os.environ.get("PATH", "")))
_SYSTEM_PATH = re.compile(
    r"(?<![\w.])/(boot|etc|lib/systemd|run|sys|usr/(lib|lib64|libexec|local|sbin|share)|var/(cache|lib|log|run))(?![\w-])"
)


@cache
def _folder_with(programs: str, search_path: str) -> str:
    folder = tempfile.mkdtemp(prefix="corotui-tests-programs-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    for name in programs.split():
        if program := shutil.which(name, path=search_path):
            Path(folder, name).symlink_to(program)
    return folder


def isolated_path(*stubs: Path) -> str:
    """Return a value of PATH with these folders and the basic programs."""
    return os.pathsep.join((*map(str, stubs), _folder_with(_BASIC_PROGRAMS, os.defpath)))


def quick_path() -> str:
    """Return a value of PATH with only the programs that a quick test may use."""
    return _folder_with(_BASIC_PROGRAMS + _OTHER_QUICK_PROGRAMS, _HOST_PATH)


def redirected(script: str, root: Path) -> str:
    """Return a script or a path in which the system directories are those below `root`."""
    return _SYSTEM_PATH.sub(lambda match: f"{root}{match[0]}", script)
