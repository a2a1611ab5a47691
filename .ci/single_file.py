"""Entry point of corotui.pyz. Each build is unpacked once, because Python cannot load extensions from an archive."""

import corotui  # isort: skip - imported first, because it reports an unsupported Python version

import fcntl
import os
import shutil
import sys
import zipfile
from pathlib import Path

archive = Path(sys.path[0])
folder = Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache").expanduser() / "corotui" / "unpacked"
build = folder / f"{corotui.__version__}-{archive.stat().st_size}"


def lock_build(path, mode):
    """Lock an unpacked build until this process exits."""
    fcntl.flock(os.open(path, os.O_RDONLY), mode)


try:
    if not build.exists():
        folder.mkdir(0o700, parents=True, exist_ok=True)
        with (folder / "lock").open("w") as lock_file:
            fcntl.flock(lock_file, fcntl.LOCK_EX)
            for other in set(folder.iterdir()) - {build, folder / "lock"}:
                try:
                    lock_build(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    shutil.rmtree(other)
                except BlockingIOError:  # another process is running that build
                    pass
            if not build.exists():
                zipfile.ZipFile(archive).extractall(folder / "part")
                (folder / "part").rename(build)
    lock_build(build, fcntl.LOCK_SH)
except OSError as error:
    sys.exit(
        f"Could not unpack corotui.pyz: {error}. "
        "Set XDG_CACHE_HOME to a writable directory, for example XDG_CACHE_HOME=/var/tmp/$USER."
    )

sys.path[0] = str(build)
del sys.modules["corotui"]
from corotui.__main__ import main  # noqa: E402

sys.exit(main())
