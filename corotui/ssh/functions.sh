# Shell functions that scripts share on a node. POSIX sh (dash, busybox ash, bash), also under `set -e`.
# A script gets those that it names, and what they need themselves: see `with_functions` in remote_script.py.
# PROC is /proc.

# Limits and sections

# limit SECONDS TOOL...: ends a tool that takes longer, and returns 124. It prints a line that names the tool: within a
# section to the script's stdout (file descriptor 3, `frames`), else to stderr. `tool_name` overrides the name.
limit() {
    command -v "$2" >/dev/null 2>&1 || return 127
    if command -v timeout >/dev/null 2>&1; then
        timeout -s KILL "$@" 3>&- && return
    else
        (shift && "$@" 3>&-) && return
    fi
    set -- "$?" "$@"
    [ "$1" = 137 ] || return "$1"
    printf '\n%s hung %s %s\n' "$mark" "${tool_name:-$3}" "$2" >&"${frames:-2}"
    return 124
}

# section NAME COMMAND...: what the command prints on stdout, and its exit code. It runs in this shell: that costs no
# process, and the next section has the variables that it sets. After a tool hung (124), `ask` asks no other.
section() {
    printf '%s begin %s\n' "$mark" "$1"
    part=$1
    shift
    "$@" </dev/null 2>/dev/null
    set -- "$?"
    [ "$1" != 124 ] || silent=yes
    printf '\n%s end %s %s\n' "$mark" "$part" "$1"
}

# ask TOOL...: runs one of corosync's tools. They may wait for ever while the ring forms, so after one hung the others are
# not run (125). They are not run either while no daemon runs: they connect to abstract sockets, which any user may bind
# then, and do not look who answers (libqb 2.0.6).
ask() {
    [ -z "$silent" ] || return 125
    command -v "$1" >/dev/null 2>&1 || return 127
    if [ -z "$corosync_pids" ]; then
        echo "no corosync of root runs, so $1 was not asked (CS_ERR_LIBRARY)"
        return 1
    fi
    limit 5 "$@" 2>&1
}

# corosync_map: a section with the map of the daemon that runs; of corosync 1.x its object database.
corosync_map() {
    if command -v corosync-cmapctl >/dev/null 2>&1; then
        section cmap ask corosync-cmapctl
    else
        section objects ask corosync-objctl -a
    fi
}

# test_config SECONDS FILE HOW COROSYNC...: runs `corosync -t` on FILE without writing to the node's logs, prints its
# messages on stdout and returns its exit code. HOW is "option" if corosync has `-c` (3.x), or "variable" (2.x).
#
# The test logs like a daemon, and ends with "exiting normally" (exec/main.c). So it reads a copy of FILE that logs to
# stderr instead of the log file, with the same line numbers. The copy goes through a pipe, as FILE may contain the key.
# Parser errors go to syslog regardless of the configuration, so the test runs in a mount namespace that hides the syslog
# socket. If the node does not allow that, the copy disables syslog, and only an error in FILE can still reach the log.
test_config() {
    local seconds file how hide_syslog no_syslog messages code tool_name
    seconds=$1 file=$2 how=$3 no_syslog= code=0 tool_name=corosync
    shift 3
    case $how in
    option) set -- "$@" -t -c /dev/stdin ;;
    *) set -- env COROSYNC_MAIN_CONFIG_FILE=/dev/stdin "$@" -t ;;
    esac
    # Before util-linux 2.27, unshare(1) leaves mounts shared with the host.
    hide_syslog='mount -n --make-rprivate / && { [ ! -e /dev/log ] || mount -n --bind /dev/null /dev/log; } && exec "$@"'
    if unshare -m sh -c "$hide_syslog" sh true </dev/null >/dev/null 2>&1; then
        set -- unshare -m sh -c "$hide_syslog" sh "$@"
    else
        no_syslog=yes
    fi
    messages=$(
        {
            LC_ALL=C sed -E -e 's/^([[:space:]]*to_(log)?file[[:space:]]*:[[:space:]]*)(yes|on)[[:space:]]*$/\1no/' \
                -e 's/^([[:space:]]*to_syslog[[:space:]]*:[[:space:]]*)(yes|on)[[:space:]]*$/\1no/' \
                -e 's/^([[:space:]]*to_stderr[[:space:]]*:[[:space:]]*)(no|off)[[:space:]]*$/\1yes/' "$file"
            [ -z "$no_syslog" ] || printf '\nlogging {\n    to_syslog: no\n}\n'
        } | limit "$seconds" "$@" 2>&1
    ) || code=$?
    printf '%s\n' "$messages" | file=$file awk '{
        at = index($0, "/dev/stdin")
        print at ? substr($0, 1, at - 1) ENVIRON["file"] substr($0, at + length("/dev/stdin")) : $0
    }'
    return "$code"
}

# Daemons

# daemon_pids NAME: the processes of this node's daemon NAME, one a line. Any user can give a process that name. A daemon
# runs as root, from a program of that name ("(deleted)" follows it after an upgrade), and neither in a container nor only
# to print its version (-v) or to test a file (-t). Who is not root sees the name alone.
daemon_pids() {
    local process program
    for process in $(grep -lsx "$1" "$PROC"/[0-9]*/comm); do
        process=${process%/comm}
        if [ -O / ]; then
            [ -O "$process" ] && [ "$process/root/." -ef / ] || continue
            program=$(readlink "$process/exe") && program=${program%" (deleted)"}
            [ "${program##*/}" = "$1" ] || continue
        fi
        case $(tr '\0' ' ' <"$process/cmdline") in "" | *" -v "* | *" -t "*) ;; *) echo "${process##*/}" ;; esac
    done 2>/dev/null
}

# while_running COMMAND...: runs a command that asks corosync's tools, and returns its exit code. Returns 1 and says why
# unless the same daemon runs before and after it: see `ask`.
while_running() {
    local running
    running=$(daemon_pids corosync)
    if [ -z "$running" ]; then
        echo "no corosync of root runs" >&2
        return 1
    fi
    "$@" </dev/null
    set -- "$?"
    if [ "$(daemon_pids corosync)" != "$running" ]; then
        echo "corosync ended while it was asked" >&2
        return 1
    fi
    return "$1"
}

# corosync_journal COMMAND...: runs a journalctl for what corosync.service wrote, what systemd wrote about it, and what a
# corosync wrote that root started by hand. A field that begins with _ is set by journald, any other by the process that
# writes the line (systemd.journal-fields(7)).
corosync_journal() {
    "$@" _SYSTEMD_UNIT=corosync.service + UNIT=corosync.service _PID=1 + SYSLOG_IDENTIFIER=corosync _UID=0
}

# recent_log MS FORM [UNTIL]: what `corosync_journal` selects of the last MS milliseconds, without the last UNTIL, as
# `journalctl -o FORM` prints it. An age, not a time of day: the node's clock may differ from the operator's. Without a
# journal all of syslog. If `most_lines` is set, no more than these: journald finds them from the end.
recent_log() {
    if [ -d /run/systemd/system ]; then
        corosync_journal limit 8 journalctl -q --no-pager ${most_lines:+-n "$most_lines"} -o "$2" --since="-$1ms" --until="-${3:-0}ms"
    else
        grep -sh corosync /var/log/messages /var/log/syslog
    fi
}

# service_state: corosync's service as systemd shows it, and Pacemaker's where that has run before. With SysV the same in
# systemd's words.
service_state() {
    set -- corosync
    [ ! -e /var/lib/pacemaker/cib/cib.xml ] || set -- corosync pacemaker
    if [ -d /run/systemd/system ]; then
        echo Manager=systemd
        limit 5 systemctl show "$@" -p LoadState -p ActiveState -p SubState -p UnitFileState -p Result -p ExecMainStatus \
            -p MainPID -p Job -p FreezerState -p InactiveEnterTimestampMonotonic -p ActiveExitTimestampMonotonic
        return
    fi
    ! command -v service >/dev/null 2>&1 && [ ! -d /etc/init.d ] || echo Manager=sysv
    for name; do
        load=not-found active=inactive enabled=disabled
        [ ! -e "/etc/init.d/$name" ] || load=loaded
        [ "$name" != corosync ] || [ -z "$corosync_pids" ] || active=active
        for link in /etc/rc3.d/S*"$name" /etc/rc.d/rc3.d/S*"$name"; do [ ! -e "$link" ] || enabled=enabled; done
        printf '%s\n' "LoadState=$load" "ActiveState=$active" "UnitFileState=$enabled" ""
    done
}

# processes: of the daemons corosync and pacemakerd "NAME PID STATE PARENT since=UNIX-TIME policy=NUMBER in=UNIT COMMAND".
# UNIT is that of a corosync with mounts of its own: it reads other files than the node's, and belongs to a container.
# STATE is the letter of proc(5), and F for a process whose control group is frozen: the kernel calls that S, or D.
# Root could have put a newline into a command line. `pacemaker_pids` is known afterwards.
processes() {
    up=0
    read -r up _ <"$PROC/uptime"
    pacemaker_pids=$(daemon_pids pacemakerd)
    for pid in $corosync_pids $pacemaker_pids; do
        unit=
        if ! [ "$PROC/$pid/ns/mnt" -ef "$PROC/1/ns/mnt" ]; then
            unit=$(sed -n 's#^.*:.*/##p' "$PROC/$pid/cgroup" | grep -m 1 .)
        fi
        read -r name <"$PROC/$pid/comm" && read -r line <"$PROC/$pid/stat" || continue
        set -- ${line##*) } # without its first two fields: see proc(5)
        state=$1 waits=
        read -r waits <"$PROC/$pid/wchan"
        case $state/$waits in S/get_signal | S/*freezer* | D/*refrigerator | D/*poll*) state=F ;; esac
        printf '%s %s %s %s since=%s policy=%s in=%s ' "$name" "$pid" "$state" "$2" \
            $(($(date +%s) - ${up%%.*} + ${20:-0} / 100)) "${39}" "${unit#corosync.service}"
        tr '\000-\037\177' ' ' <"$PROC/$pid/cmdline"
        echo
    done
}

# Files

# say_sums FILE...: a line "sum FILE SHA256" for each; "-" where there is none, "unreadable" for what cannot be read or is
# no regular file. Ends the script where the sums take too long.
say_sums() {
    local file hashes hash # scripts have such names, too; dash, ash and bash know `local`
    for file; do
        shift
        if [ -f "$file" ]; then
            set -- "$@" "$file"
        elif [ -e "$file" ] || [ -L "$file" ]; then
            echo "sum $file unreadable"
        else
            echo "sum $file -"
        fi
    done
    [ $# -gt 0 ] || return 0
    if hashes=$(limit 10 sha256sum "$@"); then
        printf '%s\n' "$hashes" | while read -r hash _; do
            echo "sum $1 ${hash#\\}"
            shift
        done
    elif [ $? = 124 ]; then
        exit 124
    else
        for file; do echo "sum $file unreadable"; done
    fi
}

# sum_of FILE: its sha256, or "-" or "unreadable" as in `say_sums`.
sum_of() {
    local said
    said=$(say_sums "$1") || exit
    echo "${said##* }"
}

# settle FILE: a rename is on the disk only once its directory is (fsync(2)). `sync FILE` came with coreutils 8.24; before,
# and with `-f`, it also waits for what databases write there.
settle() { sync "${1%/*}" 2>/dev/null || sync; }

# is_held TOKEN: whether the holder with that token has the node's lock now (lock.py); true for "-".
is_held() {
    [ "$1" != - ] || return 0
    dir=/run/corotui
    [ -d /run ] || dir=/var/run/corotui
    read -r token _ 2>/dev/null <"$dir/holder" && [ "$token" = "$1" ] && ! flock -n "$dir/lock" true
}
