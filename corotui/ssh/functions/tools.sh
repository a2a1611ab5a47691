# The files in this folder have the shell functions that the scripts on nodes share. They work in POSIX sh (dash, busybox
# ash, bash), also under `set -e`. A script receives only the functions that it uses, and their dependencies; see
# `with_functions` in remote_script.py. PROC is /proc.
#
# This file: how a script calls a tool, and the sections of its output.

# limit SECONDS TOOL...: run a tool with a timeout. On timeout, return 124 and print a line with the tool's name (or
# `tool_name`, if set). Inside a section, the line goes to the script's stdout (descriptor 3, `frames`); otherwise to
# stderr.
#
# GNU's timeout kills its process group and so ends with 137. That of uutils kills only the tool and returns 124, so the
# group is killed here. Only a background job shows its ID, and such a job gets stdin only through another descriptor.
limit() {
    command -v "$2" >/dev/null 2>&1 || return 127
    if command -v timeout >/dev/null 2>&1; then
        { timeout -s KILL "$@" <&6 6<&- 3>&- & } 6<&0
        wait "$!" && return
    else
        (shift && "$@" 3>&-) && return
    fi
    set -- "$?" "$@"
    if [ "$1" = 124 ] && command -v timeout >/dev/null && ! timeout --version 2>&1 | grep -q GNU; then
        kill -s KILL -- "-$!" 2>/dev/null || :
    elif [ "$1" != 137 ]; then
        return "$1"
    fi
    printf '\n%s hung %s %s\n' "$mark" "${tool_name:-$3}" "$2" >&"${frames:-2}"
    return 124
}

# section NAME COMMAND...: print the command's stdout and exit code between markers. The command runs in this shell,
# which saves a process and keeps its variables for later sections. After a timeout (124), `ask` runs no more tools.
section() {
    printf '%s begin %s\n' "$mark" "$1"
    part=$1
    shift
    "$@" </dev/null 2>/dev/null
    set -- "$?"
    [ "$1" != 124 ] || silent=yes
    printf '\n%s end %s %s\n' "$mark" "$part" "$1"
}

# ask TOOL...: run a corosync query tool. These tools can block indefinitely while a membership forms, so after one
# timeout the rest are skipped (125). They are also skipped if the daemon is not running. Any user could then bind the
# abstract sockets that they connect to, and they do not authenticate the server (libqb 2.0.6).
ask() {
    [ -z "$silent" ] || return 125
    command -v "$1" >/dev/null 2>&1 || return 127
    if [ -z "$corosync_pids" ]; then
        echo "corosync is not running as root, so $1 was skipped (CS_ERR_LIBRARY)"
        return 1
    fi
    limit 5 "$@" 2>&1
}

# corosync_map: print a section with the running daemon's cmap, or its object database on corosync 1.x.
corosync_map() {
    if command -v corosync-cmapctl >/dev/null 2>&1; then
        section cmap ask corosync-cmapctl
    else
        section objects ask corosync-objctl -a
    fi
}
