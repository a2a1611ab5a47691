"""Run the corosync of a new package on a node without installing it, to see if the node could rejoin with it."""

from collections.abc import Sequence

from corotui.cluster.phrasing import excerpt
from corotui.cluster.text import lines_of, one_line
from corotui.errors import RefusedError
from corotui.logs.messages.explain import explain_line
from corotui.logs.messages.start_reasons import causal_lines
from corotui.setup.source.build_plan import upstream_version
from corotui.setup.source.package_managers import rpm_manager
from corotui.ssh.remote_script import RemoteScript
from corotui.ssh.shell import Shell

NOTHING_INSTALLED = "Nothing was installed."
# Exit codes of _TRY. corosync itself exits with 8 if it rejects its configuration.
_REFUSED = 8
_BROKEN = 9

# The new corosync runs with the libraries that the upgrade would install, and with their loader if libc is included.
# A build that enforces encryption accepts a file without a cipher, but then cannot communicate with the other nodes.
_TRY = RemoteScript(
    r"""
tool=$1 conf=/etc/corosync/corosync.conf
shift
not_run() { printf '%s\n' "$*"; exit 7; }
# Hardened systems mount /tmp and /var/tmp with noexec, under which `test -x` fails.
for parent in "${TMPDIR:-/tmp}" /var/tmp /var/lib /root ''; do
    [ -n "$parent" ] || not_run 'programs cannot be run in /tmp, /var/tmp, /var/lib or /root'
    new=$(mktemp -d "$parent/corotui.XXXXXX" 2>/dev/null) || continue
    : >"$new/probe" && chmod 700 "$new/probe" && [ -x "$new/probe" ] && break
    rm -rf "$new"
done
trap 'rm -rf "$new"' EXIT
cd "$new" || not_run "cannot enter $new"
{
    if [ "$tool" = apt ]; then
        for package in "$@"; do case $package in /*) ln -s "$package" . ;; esac; done
        names=$(apt-get -q -s install --no-install-recommends "$@" |
            sed -n '/ local-deb /!s/^Inst \([^ ]*\) .*(\([^ ]*\) .*/\1=\2/p')
        # shellcheck disable=SC2086
        [ -z "$names" ] || apt-get -q download $names
        for package in ./*.deb; do dpkg-deb -x "$package" .; done
    else
        download_rpms "$new" install "$@" &&
            for package in ./*.rpm; do rpm2cpio "$package" | cpio -idm --quiet; done
    fi
} >/dev/null 2>errors </dev/null
# Fedora 42 and later have no separate sbin.
corosync=usr/sbin/corosync
[ -f $corosync ] || corosync=usr/bin/corosync
[ -f $corosync ] || not_run "the package could not be downloaded and unpacked ($(tail -n 1 errors))"
libraries=$(find "$new" -name '*.so.*' -exec dirname {} + | sort -u | paste -s -d :)
loader=$(find "$new" -type f -name 'ld-*.so.*')
[ -n "$loader" ] || can_load $corosync || loader=
output=$(LD_LIBRARY_PATH=$libraries $loader $corosync -v 2>&1 </dev/null)
case $? in
    0) ;;
    126) not_run "the node does not allow it to run ($output)" ;;
    *) printf '%s\n' "$output"; exit 9 ;;
esac
case $output in
    *enforce_encryption*) grep -Eq '^[[:space:]]*(crypto_cipher|secauth)[[:space:]]*:' "$conf" || {
        echo 'corosync is compiled to require enabled encryption'
        exit 8
    } ;;
esac
case $output in *"'2."*) how=variable ;; *) how=option ;; esac
output=$(test_config 60 "$conf" "$how" env LD_LIBRARY_PATH="$libraries" $loader $corosync)
code=$?
case $code in
    0) ;;
    8) printf '%s\n' "$output"; exit 8 ;;
    *) not_run "its configuration test ended with exit code $code" ;;
esac
""",
    timeout=300.0,
)
"""Arguments: TOOL PACKAGE... Tests the node's corosync.conf with the new corosync, without installing it.

Each PACKAGE is a name with a version, or a file. Exits with 8 if the node could not join the cluster, with 9 if the new
corosync is broken, and with 7 if the test could not be run. For RPMs, `download_function` must precede it.
"""


async def check_new_corosync(shell: Shell, tool: str, version: str, packages: Sequence[str]) -> str:
    """Test the corosync in these packages on the node. Return "" if it passed, or the reason why it was not tested.

    Raises RefusedError if it cannot run on the node or rejects the configuration.
    """
    result = await _TRY.run(shell, tool, *packages, head="" if tool == "apt" else rpm_manager(tool).download_function())
    if result.ok:
        return ""
    lines = causal_lines(lines_of(result.text))
    known = explain_line(lines[0]) if lines else None
    reason = excerpt(known.sentence if known else " ".join(lines).strip(), 300)
    if result.exit_code == _BROKEN:
        what = f"corosync {version} cannot run on this node: {reason or 'no reason was printed'}"
        next_step = "The package is broken or a library is missing. Use `--to` to choose another version."
    elif result.exit_code == _REFUSED:
        what = f"corosync {version} rejects the cluster's configuration"
        if reason:
            what += f": {reason}"
        next_step = f"Run `corotui conf check corosync.conf --corosync {upstream_version(version)}` for details."
        if known and known.message.key in ("encryption-required", "knet-required"):
            next_step = "Run `corotui ready --apply` to update the configuration."
    else:
        output = one_line((result.text or result.error_text).strip(), limit=300)
        return output or f"the test ended with exit code {result.exit_code}"
    raise RefusedError(what, node=shell.node, changed=NOTHING_INSTALLED, next_step=next_step)
