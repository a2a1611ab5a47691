"""Run the README's test command as a newcomer does: in a clean clone, on a minimal Debian, as an ordinary user.

Run this script as root, with the Python of `.venv`. The clone has HEAD and the uncommitted changes of tracked files.
The Python that `.venv` was made from becomes `python3`. Its directory must contain the libraries that it needs.
The system lives in private namespaces and in memory, so nothing is left of it, even after SIGKILL.
"""

import argparse
import ast
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

from corotui.bootstrap import CHECKOUT
from corotui.cluster.events import ignore_event
from corotui.errors import CorotuiError
from corotui.practice import host_requirements, image, instances
from corotui.practice.subprocesses import die_with_parent, search_path

COMMAND = "python3 -m tests --yes"
PACKAGES = ("python3", "openssh-client", "sudo", "ca-certificates")
"""What the README requires, and the certificates for a mirror with HTTPS. Debian's older Python stays in /usr/bin."""
CACHE = Path("/var/cache/corotui-tests")
_PIP_SETTINGS = ("index-url", "proxy", "trusted-host", "timeout", "default-timeout")
_PROXY_VARIABLES = ("http_proxy", "https_proxy", "no_proxy")

_ENTER = r"""
image=$1 checkout=$2 work=$3 resolver=$4 python=$5 inside=$6
shift 6
mount -t tmpfs -o mode=0755 newcomer "$work"
cd "$work"
mkdir upper overlay root
mount -t overlay newcomer -o "lowerdir=$image,upperdir=upper,workdir=overlay" root
cd root
printf %s "$resolver" >etc/resolv.conf
printf '127.0.0.1 localhost %s\n::1 localhost\n' "$(uname -n)" >etc/hosts

git -c 'safe.directory=*' clone -q --no-local "$checkout" srv/corotui
git -c 'safe.directory=*' -C "$checkout" diff --binary HEAD | git -C srv/corotui apply --allow-empty

# Python keeps its path, because it may look for its time zones there. The path may be below /root.
mkdir -p ".$python"
chmod o+x root
mount --bind -o ro "$python" ".$python"
ln -s "$python/bin/python3" usr/local/bin/python3

mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
ln -sf pts/ptmx dev/ptmx
mount -t tmpfs tmpfs dev/shm

# The tests get a network with only a loopback interface. The minimal system has no `ip` to set it up.
touch run/isolated
unshare --net=run/isolated ip link set lo up

# Unlike chroot, pivot_root lets a user create namespaces, as on a real machine.
pivot_root . mnt
hash -r
umount -l /mnt
exec sh -euc "$inside" sh "$@"
"""

_INSIDE = r"""
user=$1 command=$2
if [ "$user" != root ]; then
    useradd --create-home --shell /bin/bash "$user"
    echo "$user ALL=(ALL) NOPASSWD:ALL" >/etc/sudoers.d/newcomer
fi
chown -R "$user:" /srv/corotui
settings=$(env | sed -En 's/^(PIP_[A-Z_]*|[a-z]*_proxy)=.*/\1/p' | paste -sd,)

start=$(date +%s)
runuser --login --whitelist-environment="$settings" "$user" -c "cd /srv/corotui && $command --install"
echo "Installed in $(($(date +%s) - start)) s."

# A test must not need sudo.
rm -f /etc/sudoers.d/newcomer
SUDO_FORCE_REMOVE=yes dpkg --purge sudo >/dev/null 2>&1

# A test must not see the daemons of this machine, such as those that the tour leaves running.
for daemon in corosync corosync-qdevice pacemakerd sbd pmxcfs; do
    cp /bin/sleep "/run/$daemon"
    "/run/$daemon" infinity &
done

start=$(date +%s) status=0
nsenter --net=/run/isolated runuser --login "$user" -c "cd /srv/corotui && $command" || status=$?
echo "The tests took $(($(date +%s) - start)) s."
exit "$status"
"""


def minimal_system(release: str) -> Path:
    """Return the root directory of a minimal Debian. It is built on first use."""
    spec = image.spec_of_this_machine(release)
    root = CACHE / f"minimal-{release}-{spec.digest}-{'+'.join(PACKAGES)}"
    with instances.lock("images"):
        if root.is_dir():
            return root
        print(f"Building a minimal Debian ({release}). This is done once and takes about a minute.", flush=True)
        building = CACHE / "building-minimal"
        shutil.rmtree(building, ignore_errors=True)
        building.mkdir(parents=True)
        image.install_system(building, spec, PACKAGES, ignore_event)
        image.run_in_image(building, ["apt-get", "clean"])
        os.sync()
        return building.rename(root)


def download_settings() -> dict[str, str]:
    """Return the variables with which pip reaches this machine's registry. Local files would not exist inside."""
    variables = {"PIP_CERT": "/etc/ssl/certs/ca-certificates.crt"}
    for name in _PROXY_VARIABLES:
        if value := os.environ.get(name) or os.environ.get(name.upper()):
            variables[name] = value
    listed = subprocess.run([sys.executable, "-m", "pip", "config", "list"], capture_output=True, text=True, check=True)
    # pip lists the environment first, although it overrides the files.
    for line in sorted(listed.stdout.splitlines(), key=lambda line: line.startswith(":env:")):
        key, _, quoted = line.partition("=")
        name = key.rpartition(".")[2]
        if name in _PIP_SETTINGS:
            variables[f"PIP_{name.upper().replace('-', '_')}"] = ast.literal_eval(quoted)
    return variables


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--release", choices=("bookworm", "trixie"), default="bookworm", help="default: %(default)s")
    parser.add_argument("--root", action="store_true", help="run the command as root")
    parser.add_argument("more", nargs="*", help="arguments for pytest, after `--`")
    args = parser.parse_args()
    if reasons := host_requirements.unmet_requirements():
        print(*reasons, sep="\n", file=sys.stderr)
        return 4
    try:
        root = minimal_system(args.release)
    except CorotuiError as error:
        print(error, file=sys.stderr)
        return 1
    mount_point = CACHE / "newcomer"
    mount_point.mkdir(exist_ok=True)
    places = [str(root), str(CHECKOUT), str(mount_point), image.resolver(), os.path.realpath(sys.base_prefix)]
    user = "root" if args.root else "newcomer"
    command = shlex.join([*COMMAND.split(), *args.more])
    words = die_with_parent(["sh", "-euc", _ENTER, "sh", *places, _INSIDE, user, command])
    environment = {"PATH": search_path(""), **download_settings()}
    return subprocess.run(words, env=environment, stdin=subprocess.DEVNULL, umask=0o022, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
