# The files in this folder have the shell functions that the scripts on nodes share. They work in POSIX sh (dash, busybox
# ash, bash), also under `set -e`. A script receives only the functions that it uses, and their dependencies; see
# `with_functions` in remote_script.py. PROC is /proc.
#
# This file: how a script calls a tool, and the sections of its output. `limit` is the one way to call a tool. In a query,
# it reports each failure to corotui, even if the script discards the exit code and the error message; see
# tool_reports.py. Use `accepting` for an exit code that is an answer.

# limit SECONDS TOOL...: run a tool with a timeout. On timeout, return 124 and print a line with the tool's name (or
# `tool_name`, if set). Inside a section, the line goes to the script's stdout (descriptor 3, `frames`); otherwise to
# stderr.
#
# GNU's timeout kills its process group and so ends with 137. That of uutils kills only the tool and returns 124, so the
# group is killed here. That of BusyBox creates no group, so setsid does. Only a background job shows its ID, and such a
# job gets stdin only through another descriptor.
#
# A tool that something else has killed, such as the OOM killer, also ends with 137. Only the time tells that apart.
limit() {
    local errors began launcher
    errors=2 began= launcher=
    [ -z "${reports:-}" ] || ! [ /proc/self/fd/2 -ef /dev/null ] || errors=7
    ! is_broken "$2" || { report_broken "$2"; return 1; }
    tell_corotui call
    command -v "$2" >/dev/null 2>&1 || { report_exit "${tool_name:-$2}" 127; return 127; }
    if command -v timeout >/dev/null 2>&1; then
        [ ! -r /proc/uptime ] || read -r began _ </proc/uptime || :
        ! has_busybox_timeout || launcher="/bin/busybox setsid"
        # shellcheck disable=SC2086
        { $launcher timeout -s KILL "$@" <&6 6<&- 2>&"$errors" 3>&- 7>&- & } 6<&0
        wait "$!" && return
    else
        (shift && "$@" 2>&"$errors" 3>&- 7>&-) && return
    fi
    set -- "$?" "$@"
    if was_killed "$1"; then
        kill -s KILL -- "-$!" 2>/dev/null || : # the tool's children would keep its output open
        if [ "$1" = 124 ] || ! is_within "$2" "$began"; then
            printf '\n%s hung %s %s\n' "$mark" "${tool_name:-$3}" "$2" >&"${frames:-2}"
            report_exit "${tool_name:-$3}" 124
            return 124
        fi
    fi
    report_exit "${tool_name:-$3}" "$1"
    return "$1"
}

# was_killed CODE: true if this exit code of `timeout` means that the tool has received SIGKILL.
was_killed() {
    command -v timeout >/dev/null 2>&1 || return 1
    [ "$1" = 137 ] || { [ "$1" = 124 ] && ! timeout --version 2>&1 | grep -q GNU; }
}

# is_within SECONDS UPTIME: true if fewer seconds have passed since that value of /proc/uptime, with a margin of 0.1 s.
# False if the time is unknown. The digit 1 keeps hundredths such as 08 from being read as octal.
is_within() {
    local now
    [ -n "$2" ] && read -r now _ </proc/uptime || return 1
    [ $((((${now%.*} - ${2%.*}) * 100 + 1${now#*.} - 1${2#*.} + 10) / 100)) -lt "${1%.*}" ]
}

# has_busybox_timeout: true if `timeout` is a link to BusyBox. It starts no process, because `limit` calls it each time.
has_busybox_timeout() {
    local IFS folder
    IFS=:
    for folder in $PATH; do
        [ ! -x "$folder/timeout" ] || break
    done
    [ "$folder/timeout" -ef /bin/busybox ]
}

# answer_of SECONDS TOOL...: like `limit`, for a tool that always prints something. No output is a failure.
answer_of() {
    local output code
    code=0
    output=$(limit "$@") || code=$?
    if [ -n "$output" ]; then
        printf '%s\n' "$output"
    elif [ "$code" -le 1 ]; then
        tell_corotui "failed ${tool_name:-$2} $code ${part:-}"
        return 1
    fi
    return "$code"
}

# output_of OPTION SECONDS TOOL...: like `limit`, for a tool that may print nothing, as it does if its daemon is stopped
# or hangs. No output is an answer only if the tool prints something with OPTION, such as its version.
output_of() {
    local option output code
    option=$1 code=0
    shift
    output=$(limit "$@") || code=$?
    if [ -n "$output" ]; then
        printf '%s\n' "$output"
    elif [ "$code" != 127 ]; then
        accepting any answer_of 2 "$2" "$option" >/dev/null || :
    fi
    return "$code"
}

# accepting CODES COMMAND...: run a command for whose tools these exit codes are answers, not failures. 127 means that
# the tool is optional. "any" stands for all codes except 124 to 159, which mean a timeout, no program or a signal.
accepting() {
    local accepted
    accepted=$1
    shift
    "$@"
}

# trying COMMAND...: run a command whose failure the script makes up for in another way, so that nothing is reported.
trying() {
    local reports
    reports=
    "$@" 2>/dev/null
}

# report_exit TOOL CODE: report a failure, unless the code is accepted. 141 only means that `head` has read enough.
report_exit() {
    case " ${accepted:-} 141 " in
    *" $2 "*) return 0 ;;
    *" any "*) [ "$2" -ge 124 ] && [ "$2" -lt 160 ] || return 0 ;;
    esac
    tell_corotui "failed $1 $2 ${part:-}"
}

tell_corotui() { [ -z "${reports:-}" ] || printf '\n%s %s\n' "$mark" "$1" >&7; }

# check_basics CALL...: test tools such as grep and sed, which scripts call without `limit`, and whose exit code a
# pipeline would lose. Each call prints "/". A tool that does not is replaced with a function that reports it. Usually
# all tools work, so they are first tried together.
check_basics() {
    local call chain expected output code reports frames
    chain='echo /' expected=/ reports= frames=2
    for call; do
        case $call in
        */*) chain="$call && $chain" expected="$expected
/" ;;
        *) chain="$chain | $call" ;;
        esac
    done
    [ "$(limit 4 sh -c "$chain" 2>/dev/null </dev/null)" != "$expected" ] || return 0
    for call; do
        code=0
        # shellcheck disable=SC2086
        output=$(echo / | limit 2 $call 2>&1) || code=$?
        case $code/$output in 0/*/) continue ;; 124/*) output= ;; esac
        set -- "${call%% *}"
        broken="$broken $1"
        eval "code_of_$1=\$code error_of_$1=\$output; $1() { report_broken $1; }"
    done
}

is_broken() { case " ${broken:-} " in *" $1 "*) ;; *) return 1 ;; esac; }

# report_broken TOOL: report the failure that `check_basics` has seen, and return 1.
report_broken() {
    tell_corotui call
    eval "printf %s \"\$error_of_$1\" >&7; tell_corotui \"failed $1 \$code_of_$1 \$part\""
    return 1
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
    part=
}

# ask TOOL...: run a corosync query tool. These tools can block indefinitely while a membership forms, so after one
# timeout the rest are skipped (125). They are also skipped if the daemon is not running. Any user could then bind the
# abstract sockets that they connect to, and they do not authenticate the server (libqb 2.0.6).
#
# The output says whether the daemon or the tool has failed, so the parser decides that. A tool that cannot even print
# its help is not waiting for the daemon (126).
ask() {
    [ -z "$silent" ] || return 125
    command -v "$1" >/dev/null 2>&1 || return 127
    if [ -z "$corosync_pids" ]; then
        echo "corosync is not running as root, so $1 was skipped (CS_ERR_LIBRARY)"
        return 1
    fi
    accepting "any 124" limit 5 "$@" 2>&1 && return
    set -- "$?" "$1"
    [ "$1" = 124 ] || return "$1"
    trying limit 1 "$2" -h >/dev/null || [ $? != 124 ] || return 126
    return 124
}

# corosync_map: print a section with the running daemon's cmap, or its object database on corosync 1.x.
corosync_map() {
    if command -v corosync-cmapctl >/dev/null 2>&1; then
        section cmap ask corosync-cmapctl
    elif command -v corosync-objctl >/dev/null 2>&1; then
        section objects ask corosync-objctl -a
    elif [ -n "$corosync_pids" ]; then
        section cmap limit 5 corosync-cmapctl # reports that it is missing
    else
        section cmap ask corosync-cmapctl
    fi
}
