#!/bin/sh
# corotui as a single file, with its own Python. This script unpacks the rest of the file, and starts corotui.
#
# The script needs only coreutils, gzip and flock; a minimal RHEL has no tar. It unpacks the interpreter from the gzip
# streams that follow it. The interpreter then unpacks the libraries from the zip archive at the end.
#
# Each start checks the sizes of all files. A node can be fenced before they reach the disk, and systemd removes old files
# from /var/tmp.

refuse() {
    echo "$1 You can also run corotui on another machine, and give it the name of this node." >&2
    exit 4
}

check_system() {
    found=$(uname -sm)
    case $found in
        "Linux $machine") ;;
        Linux*) refuse "This corotui.pyz was built for $machine, but this machine is ${found#* }. Build another with a Python for ${found#* }." ;;
        *) refuse "corotui.pyz runs only on Linux, but this is ${found% *}. Install corotui with uv or pipx." ;;
    esac
    found=$(getconf GNU_LIBC_VERSION 2>/dev/null) ||
        refuse "corotui.pyz needs glibc, but this system has another C library. Install corotui with uv or pipx."
    minor=${found#*.}
    [ "${minor%%.*}" -ge "${glibc#*.}" ] || refuse "corotui.pyz needs glibc $glibc or newer, but this system has ${found#* }."
}

fail() {
    echo "$1" >&2
    exit 1
}

# Fails if another user could replace $folder or its contents. sudo may keep the HOME of the calling user.
check_private() (
    path=$folder
    while [ -n "$path" ]; do
        if [ -e "$path" ] || [ -L "$path" ]; then
            set -- "$@" "$path"
        fi
        path=${path%/*}
    done
    listing=$(stat -c '%u %A %n' -- "$@" /) || exit
    while read -r owner mode path; do
        [ "$owner" = "$user" ] || [ "$owner" = 0 ] || fail "$path belongs to another user"
        case $mode in
            d????-??-?) continue ;;
            d????????[tT]) [ "$path" = "$folder" ] || continue ;; # in /tmp, only the owner can replace an entry
            d*) ;;
            *) fail "$path is not a directory" ;;
        esac
        fail "another user can write to $path"
    done <<LISTING
$listing
LISTING
)

# Keeps other builds from removing this one, until corotui exits.
hold() {
    [ -d "$build" ] && command exec 9<"$build" && flock -s 9
}

is_complete() (
    cd "$build" && [ -x "$python" ] && [ "$(du -b --files0-from=files | cksum)" = "$sizes_sum" ]
) 2>/dev/null

remove_unused_builds() {
    for other in "$folder"/*/; do
        [ "$other" = "$build/" ] || [ ! -d "$other" ] || flock -n "$other" rm -rf "$other"
    done
}

# The directory itself stays, because running processes hold their locks on it.
empty_build() {
    rm -rf "${build:?}"/*
}

extract() {
    while read -r start length name; do
        mkdir -p "$build/${name%/*}" || return
        tail -c "+$start" -- "$0" 2>/dev/null | head -c "$length" | gzip -d >"$build/$name" || return
    done <<STREAMS
$streams
STREAMS
    chmod u+x "$build/$python" || return
    # SELinux or fapolicyd may forbid the libraries in this directory. The list of files comes last, and marks success.
    "$build/$python" -I -B -c '
import sys, zipfile
try:
    with zipfile.ZipFile(sys.argv[1]) as archive:
        archive.extractall(sys.argv[2], [name for name in archive.namelist() if "/" in name])
        sys.path.append(sys.argv[2] + "/lib/python%d.%d/site-packages" % sys.version_info[:2])
        import _cffi_backend, corotui
        archive.extract("files", sys.argv[2])
except (ImportError, OSError) as error:
    sys.exit(str(error))
' "$0" "$build"
}

unpack() (
    umask 077
    mkdir -p "$folder" || exit
    check_private || exit # again, because another user may have been faster in /tmp
    command exec 8>>"$folder/lock" || exit
    chmod u+x "$folder/lock" || exit
    [ -x "$folder/lock" ] || fail "the file system is mounted with noexec"
    flock 8 || exit
    mkdir -p "$build" && hold || exit
    is_complete && exit 0 # another process has unpacked it in the meantime
    remove_unused_builds
    empty_build
    [ $(($(stat -f -c '%a * %S / 1000000' "$folder"))) -ge "$needed_mb" ] || fail "there is not enough free space"
    extract && exit 0
    [ -e /run/fapolicyd.pid ] || empty_build # fapolicyd can only be told to trust files that exist
    exit 1
)

# Returns 0 if $build in $folder is complete and held. Otherwise, it sets $reason.
prepare() {
    build=$folder/${payload_sum%"${payload_sum#????????????????}"}
    reason=$(check_private 2>&1) || return
    hold && is_complete && return
    [ "$(tail -c "+$payload_start" -- "$0" | sha256sum)" = "$payload_sum  -" ] || fail "$0 is damaged. Copy the file again."
    # A second attempt is needed if another build removes this one between the unpacking and the hold.
    for _ in first second; do
        reason=$(unpack 2>&1) || return
        hold && is_complete && return
    done
    reason="the unpacked files have disappeared"
    return 1
}

# Sets $build to a complete copy. /dev/shm is not among the candidates, because corosync needs its space.
find_build() {
    failures=''
    cache=${XDG_CACHE_HOME:-${HOME:+$HOME/.cache}}
    user=$(id -u)
    for parent in ${cache:+"$cache/corotui"} /var/tmp /tmp; do
        name=corotui-unpacked-$user
        [ "$parent" != "$cache/corotui" ] || name=unpacked
        folder=$(realpath -m -- "$parent")/$name
        prepare && return
        failures="$failures  $folder: $reason
"
    done
    advice="Set XDG_CACHE_HOME to a directory of yours that has $needed_mb MB free and may contain programs."
    if [ -e /run/fapolicyd.pid ]; then # its stock rules deny programs and Python files that no package has
        advice="fapolicyd is running. To trust the unpacked files, run 'fapolicyd-cli --file add DIRECTORY' for the first \
directory, and then 'fapolicyd-cli --update'. This is needed twice: for the interpreter, and then for the libraries. \
Or run corotui on another machine, with this node's name."
    fi
    fail "Could not unpack corotui.pyz in any of these directories:
$failures$advice"
}

# Sets $corotui_start. The other variables are local, because the caller may have exported variables with these names.
set_up() {
    local PATH="${PATH:+$PATH:}/usr/bin:/bin"
    local advice build cache failures folder found minor name parent reason user
    # pack.py sets these. Each line of `streams` has the position and length of a stream, and the name of its file.
    local machine='' glibc='' python='' payload_start='' payload_sum='' sizes_sum='' needed_mb='' streams=''
    check_system
    find_build
    corotui_start=$build/$python
}

set_up
exec "$corotui_start" -I "${corotui_start%/*}/corotui" "$@"
