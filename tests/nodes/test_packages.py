"""Test the packages from `.ci/package` on the file system of a bare node, which is Debian without Python.

The Python that runs the tests is bundled, so it must be relocatable.
"""

import subprocess
from pathlib import Path

import pytest

from corotui import __version__
from corotui.practice.image import Image, ensure_image

pytestmark = pytest.mark.nodes

CHECKOUT = Path(__file__).parents[2]
IN_A_NODE = r"""
set -e
mount -t tmpfs tmpfs "$1"
mkdir "$1/upper" "$1/work" "$1/root"
mount -t overlay overlay -o "lowerdir=$2,upperdir=$1/upper,workdir=$1/work" "$1/root"
mount --bind /proc "$1/root/proc"
mount --rbind /dev "$1/root/dev"
cp "$3"/corotui* "$1/root/root"
chroot "$1/root" sh -ec '
    export HOME=/root DEBIAN_FRONTEND=noninteractive
    cd
    if command -v python3; then exit 1; fi
    dpkg -i corotui_*.deb >&2
    test -f /usr/share/doc/corotui/licenses/python/LICENSE.txt
    corotui --version
    corotui explain host-firewall
    corotui conf new a=10.0.0.1 b=10.0.0.2 | corotui conf check - >&2
    zcat /usr/share/man/man1/corotui-apply.1.gz | head -n 1
    ./corotui.pyz --version
    ./corotui.pyz conf new a=10.0.0.1 b=10.0.0.2 | ./corotui.pyz conf check - >&2
    corotui man no-quorum | grep -qx "Split brain"
    ./corotui.pyz man no-quorum | grep -qx "Split brain"
    PAGER="sed s/^/paged:/" script -qec "corotui man no-quorum" /dev/null </dev/null | grep "^paged:.*Split brain" >&2
    apt-get remove -y corotui >&2
    ls /usr/lib/corotui 2>/dev/null || echo gone
'
"""

RELEASE = "bookworm"


def test_debian_package_and_single_file_run_on_bare_node(tmp_path: Path) -> None:
    subprocess.run([CHECKOUT / ".ci/package", tmp_path / "dist"], check=True, timeout=500)
    (tmp_path / "node").mkdir()
    places = [str(path) for path in (tmp_path / "node", ensure_image(Image.BASE, RELEASE), tmp_path / "dist")]
    words = ["unshare", "-m", "sh", "-c", IN_A_NODE, "sh", *places]
    done = subprocess.run(words, capture_output=True, text=True, timeout=500, check=False)
    assert done.returncode == 0, done.stderr
    version, code, manual, single_file, removed = done.stdout.splitlines()
    assert version == single_file
    assert version.startswith(f"corotui {__version__}")
    assert code.startswith("host-firewall")
    assert "COROTUI-APPLY" in manual
    assert removed == "gone"
