# The calls of corosync's own program that start no daemon.
#
# Such a call must not look like the daemon. corosync's init script prints "[ OK ]" and starts nothing if `pidof corosync`
# finds a process (init/generic.in in 1.4), and its `stop` sends the signal to that process too. pidof, pgrep, killproc and
# start-stop-daemon compare a process's name, its first argument or its executable. If the dynamic loader runs the
# program (ld.so(8)), all three are the loader's. Unlike a copy under another name, this writes nothing to the node.

# find_loader PROGRAM: set `loader` to the dynamic loader, and `loaded` to the path of PROGRAM, because the loader does not
# search PATH. Fail if one of them is missing. Starts no process.
find_loader() {
    local folders
    loaded=$1 folders=$PATH:
    case $1 in */*) folders= ;; esac
    while [ -n "$folders" ]; do
        loaded=${folders%%:*}/$1 folders=${folders#*:}
        [ ! -f "$loaded" ] || [ ! -x "$loaded" ] || break
    done
    [ -f "$loaded" ] && [ -x "$loaded" ] || return 1
    for loader in /lib64/ld-linux*.so.? /lib64/ld64.so.? /lib/ld-linux*.so.? /lib/ld64.so.? /lib/ld-musl-*.so.?; do
        [ ! -x "$loader" ] || return 0
    done
    return 1
}

# program_version SECONDS PROGRAM OPTION: run a daemon's program like `limit`, with the option that prints its version.
# If the loader fails, run the program directly. It may be a wrapper script, or a policy may forbid calling the loader.
# A program that is broken then prints its own error.
program_version() {
    local loader loaded tool_name code
    tool_name=$2 code=0
    if find_loader "$2"; then
        trying limit "$1" "$loader" "$loaded" "$3" || code=$?
        case $code in 0 | 124) return "$code" ;; esac
    fi
    answer_of "$@"
}

# can_load PROGRAM: like `find_loader`, but also fail if the loader cannot run this corosync.
can_load() { find_loader "$1" && "$loader" --verify "$loaded" </dev/null >/dev/null 2>&1; }

# without_syslog SECONDS COMMAND...: run a command like `limit`, in a mount namespace that hides the syslog socket.
# Before util-linux 2.27, unshare(1) leaves mounts shared with the host.
without_syslog() {
    local seconds hide
    seconds=$1
    hide='mount -n --make-rprivate / && { [ ! -e /dev/log ] || mount -n --bind /dev/null /dev/log; } && exec "$@"'
    shift
    limit "$seconds" unshare -m sh -c "$hide" sh "$@"
}

# can_hide_syslog: succeed if the node allows `without_syslog`.
can_hide_syslog() { trying without_syslog 5 true </dev/null >/dev/null; }

# test_config SECONDS FILE HOW COROSYNC...: run `corosync -t` on FILE without writing to the node's logs, print its
# messages on stdout and return its exit code. HOW is "option" if corosync has `-c` (3.x), or "variable" (2.x).
#
# The test logs like a daemon, and ends with "exiting normally" (exec/main.c). So it reads a copy of FILE that logs to
# stderr instead of the log file, with the same line numbers. The copy goes through a pipe, as FILE may contain the key.
# Parser errors go to syslog regardless of the configuration, so the test runs in a mount namespace that hides the syslog
# socket. If the node does not allow that, the copy disables syslog, and only an error in FILE can still reach the log.
test_config() {
    local seconds file how runner no_syslog messages code tool_name loader loaded
    seconds=$1 file=$2 how=$3 runner=without_syslog no_syslog= code=0 tool_name=corosync
    shift 3
    [ $# != 1 ] || ! can_load "$1" || set -- "$loader" "$loaded"
    case $how in
    option) set -- "$@" -t -c /dev/stdin ;;
    *) set -- env COROSYNC_MAIN_CONFIG_FILE=/dev/stdin "$@" -t ;;
    esac
    can_hide_syslog || runner=limit no_syslog=yes
    messages=$(
        {
            LC_ALL=C sed -E -e 's/^([[:space:]]*to_(log)?file[[:space:]]*:[[:space:]]*)(yes|on)[[:space:]]*$/\1no/' \
                -e 's/^([[:space:]]*to_syslog[[:space:]]*:[[:space:]]*)(yes|on)[[:space:]]*$/\1no/' \
                -e 's/^([[:space:]]*to_stderr[[:space:]]*:[[:space:]]*)(no|off)[[:space:]]*$/\1yes/' "$file"
            [ -z "$no_syslog" ] || printf '\nlogging {\n    to_syslog: no\n}\n'
        } | accepting any $runner "$seconds" "$@" 2>&1
    ) || code=$?
    printf '%s\n' "$messages" | file=$file awk '{
        at = index($0, "/dev/stdin")
        print at ? substr($0, 1, at - 1) ENVIRON["file"] substr($0, at + length("/dev/stdin")) : $0
    }'
    return "$code"
}
