# Shell functions shared by the scripts that run on nodes. They work in POSIX sh (dash, busybox ash, bash), also under
# `set -e`. A script receives only the functions that it uses, and their dependencies; see `with_functions` in
# remote_script.py. PROC is /proc.

# Timeouts and sections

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
can_hide_syslog() { without_syslog 5 true </dev/null >/dev/null 2>&1; }

# test_config SECONDS FILE HOW COROSYNC...: run `corosync -t` on FILE without writing to the node's logs, print its
# messages on stdout and return its exit code. HOW is "option" if corosync has `-c` (3.x), or "variable" (2.x).
#
# The test logs like a daemon, and ends with "exiting normally" (exec/main.c). So it reads a copy of FILE that logs to
# stderr instead of the log file, with the same line numbers. The copy goes through a pipe, as FILE may contain the key.
# Parser errors go to syslog regardless of the configuration, so the test runs in a mount namespace that hides the syslog
# socket. If the node does not allow that, the copy disables syslog, and only an error in FILE can still reach the log.
test_config() {
    local seconds file how runner no_syslog messages code tool_name
    seconds=$1 file=$2 how=$3 runner=without_syslog no_syslog= code=0 tool_name=corosync
    shift 3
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
        } | $runner "$seconds" "$@" 2>&1
    ) || code=$?
    printf '%s\n' "$messages" | file=$file awk '{
        at = index($0, "/dev/stdin")
        print at ? substr($0, 1, at - 1) ENVIRON["file"] substr($0, at + length("/dev/stdin")) : $0
    }'
    return "$code"
}

# Daemons

# daemon_pids NAME: print the PIDs of this node's daemon NAME, one per line. Any user can give a process that name, so a
# process only counts if it runs as root from an executable with that name (followed by "(deleted)" after an upgrade).
# It must not be in a container, or be started only to print the version (-v) or test a file (-t). Without root
# privileges, the owner, container and executable are not checked.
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

# while_running COMMAND...: run a command that uses corosync's query tools, and return its exit code. Unless the same
# daemon is running before and after the command, print the reason and return 1. See `ask`.
while_running() {
    local running
    running=$(daemon_pids corosync)
    if [ -z "$running" ]; then
        echo "corosync is not running as root" >&2
        return 1
    fi
    "$@" </dev/null
    set -- "$?"
    if [ "$(daemon_pids corosync)" != "$running" ]; then
        echo "corosync exited during the query" >&2
        return 1
    fi
    return "$1"
}

# corosync_journal COMMAND...: run a journalctl command for the messages from corosync.service, from systemd about that
# unit, and from a corosync that root started manually. Fields that start with _ are set by journald; all others are set
# by the process that logs the message (systemd.journal-fields(7)).
corosync_journal() {
    "$@" _SYSTEMD_UNIT=corosync.service + UNIT=corosync.service _PID=1 + SYSLOG_IDENTIFIER=corosync _UID=0
}

# newest_first COUNT COMMAND...: run a journalctl command for its newest COUNT entries, and print them newest first.
# Together with --since, -n alone selects the oldest entries in some versions of systemd, such as 252. Without --until,
# -r -n skips the newest entries in others, such as 219 and 239 (systemd issue 1596). The clock may have been set back.
newest_first() {
    entry_count=$1
    shift
    case " $* " in *" --until="*) ;; *) set -- "$@" --until=+1d ;; esac
    "$@" -r -n "$entry_count"
}

# newest_entries COUNT COMMAND...: the same entries, oldest first.
newest_entries() { newest_first "$@" | tac; }

# precise_form: print the output format of journalctl that has exact times. systemd 219 (RHEL 7) has no short-unix. Its
# short-precise has no year and no zone, so run journalctl with TZ=UTC.
precise_form() {
    if journalctl -o short-unix --version >/dev/null 2>&1; then echo short-unix; else echo short-precise; fi
}

# recent_log MS FORM [UNTIL]: print the `corosync_journal` messages from MS to UNTIL milliseconds ago, formatted by
# `journalctl -o FORM`. The times are relative because the node's clock may differ from the operator's. Without a
# journal, print all corosync lines from syslog. `most_lines`, if set, limits the output to the newest journal lines.
recent_log() {
    if [ -d /run/systemd/system ]; then
        ${most_lines:+newest_entries "$most_lines"} corosync_journal limit 8 journalctl -q --no-pager -o "$2" \
            --since="-$1ms" --until="-${3:-0}ms"
    else
        grep -sh corosync /var/log/messages /var/log/syslog
    fi
}

# service_state: print the systemd properties of the corosync service, and of Pacemaker if it has ever run. On SysV,
# print the equivalent state in the same format.
service_state() {
    set -- corosync
    [ ! -e /var/lib/pacemaker/cib/cib.xml ] || set -- corosync pacemaker
    if [ -d /run/systemd/system ]; then
        echo Manager=systemd
        for link in /etc/rc3.d/S*corosync /etc/rc.d/rc3.d/S*corosync; do [ ! -e "$link" ] || echo StartLink=yes; done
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

# processes: print "NAME PID STATE PARENT since=UNIX-TIME policy=NUMBER in=UNIT COMMAND" for each corosync and
# pacemakerd daemon, and set `pacemaker_pids`. UNIT is set for a corosync in its own mount namespace, which belongs to a
# container and does not read the node's files. STATE is the letter from proc(5), or F if the control group is frozen
# (which the kernel reports as S or D). Control characters are removed from COMMAND, because it could contain a newline.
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
        set -- ${line##*) } # drop the first two fields; see proc(5)
        state=$1 waits=
        read -r waits <"$PROC/$pid/wchan"
        case $state/$waits in S/get_signal | S/*freezer* | D/*refrigerator | D/*poll*) state=F ;; esac
        printf '%s %s %s %s since=%s policy=%s in=%s ' "$name" "$pid" "$state" "$2" \
            $(($(date +%s) - ${up%%.*} + ${20:-0} / 100)) "${39}" "${unit#corosync.service}"
        tr '\000-\037\177' ' ' <"$PROC/$pid/cmdline"
        echo
    done
}

# cib_settings: print the names and parameters in Pacemaker's stored configurations, for pacemaker/cib_secrets.py. A log
# can contain an earlier password, and can be read while Pacemaker is stopped. Never log or store the output.
cib_settings() {
    limit 5 grep -hsE '<(nvpair|node|primitive|template|group|clone|master|bundle) ' \
        /var/lib/pacemaker/cib/cib.xml /var/lib/pacemaker/cib/cib-*.raw |
        awk '{ sub(/^ */, ""); sub(/^<nvpair id="[^"]*"/, "<nvpair") } !seen[$0]++' | head -c 1000000
}

# Proxmox VE

# is_proxmox: succeed if Proxmox VE's cluster service is installed, whether or not it is running. Starts no process.
is_proxmox() {
    local folder
    for folder in /usr/lib/systemd /lib/systemd /etc/systemd; do
        [ ! -e "$folder/system/pve-cluster.service" ] || return 0
    done
    return 1
}

# pve_limit SECONDS TOOL...: run a tool that accesses /etc/pve, print its stdout and stderr, and return its exit code, or
# 124 on timeout. Even `[ -e ]` and redirections can block there, so they belong inside the tool.
#
# Once pmxcfs has accepted a request, not even SIGKILL ends the process until pmxcfs replies. The tool therefore gets a
# private pipe, which no caller waits for. To keep such processes from piling up, return 124 immediately while an
# earlier call of the same tool still has a pending SIGKILL (bit 0x100; see proc_pid_status(5)).
pve_limit() {
    local seconds process code
    seconds=$1 code=0
    shift
    for process in $(grep -lsE '^ShdPnd:.*[13579bdf]..$' "$PROC"/[0-9]*/status); do
        [ -O "$process" ] || continue
        ! grep -qszxF "COROTUI_PVE=$1" "${process%/status}/environ" || return 124
    done
    {
        COROTUI_PVE=$1 LC_ALL=C timeout -s KILL "$seconds" sh -c \
            'out=$("$@" 2>&1; code=$?; echo .; exit $code); code=$?; printf %s "${out%.}"; exit $code' sh "$@" 3>&-
    } 2>/dev/null || code=$?
    [ "$code" != 137 ] || return 124
    return "$code"
}

# pmxcfs_copy LABEL FILE: print "LABEL SHA256 VERSION" for a corosync.conf that exists, or return 124 on timeout. Like
# pmxcfs, use the first config_version in the text, even in a comment (pve-cluster 9.1, cfs-utils.c).
pmxcfs_copy() {
    local content sum number
    if [ "$1" = shared ]; then
        content=$(pve_limit 3 head -c 1048576 "$2" && echo .) || return
    else
        content=$(head -c 1048576 "$2" 2>/dev/null && echo .) || return
    fi
    sum=$(printf %s "${content%.}" | sha256sum)
    number=$(printf %s "$content" | sed -nE '/config_version\s*:\s*[0-9]/{s/.*config_version\s*:\s*([0-9]+).*/\1/p;q;}')
    echo "$1 ${sum%% *} $number"
}

# pmxcfs_sync: print "syncing SECONDS" if pmxcfs is waiting for the other nodes, or "left" if it has given up. Only the
# journal shows this: reads, .members and corosync-cpgtool all look healthy while writes hang (pve-cluster 9.1, dfsm.c).
pmxcfs_sync() {
    local line
    line=$(timeout -s KILL 3 journalctl -q -b -n 1 -o short-unix _SYSTEMD_UNIT=pve-cluster.service \
        'MESSAGE=[dcdb] notice: starting data syncronisation' 'MESSAGE=[dcdb] notice: starting data synchronisation' \
        'MESSAGE=[dcdb] notice: starting data synchronization' 'MESSAGE=[dcdb] notice: all data is up to date' \
        'MESSAGE=[dcdb] crit: serious internal error - stop cluster connection' 2>/dev/null 3>&-) || return 0
    case $line in
    [1-9]*"starting data"*) echo "syncing $(($(date +%s) - ${line%%[!0-9]*}))" ;;
    *"internal error"*) echo left ;;
    esac
}

# pmxcfs_state: print the state of /etc/pve on a Proxmox VE node, for facts/pmxcfs.py. Writes nothing. The output stays
# the same for as long as the state is stable.
pmxcfs_state() {
    local found up pid
    echo proxmox
    pmxcfs_copy local /etc/corosync/corosync.conf || :
    if ! grep -q ' /etc/pve fuse' "$PROC/mounts"; then
        echo unmounted
        return 0
    fi
    found=$(pve_limit 3 head -c 65536 /etc/pve/.members) || {
        printf 'failed %s\nerror %s\n' "$?" "$found"
        return 0
    }
    printf 'members %s\n' "$(printf %s "$found" | tr -d '\n')"
    pmxcfs_copy shared /etc/pve/corosync.conf || echo "failed $?"
    case $found in
    *'"quorate": 1'*)
        pmxcfs_sync
        return 0
        ;;
    *'"quorate"'*) ;;
    *) case $(pve_limit 1 stat -c %A /etc/pve/priv) in drw*) echo writable ;; esac ;;
    esac
    read -r up _ <"$PROC/uptime"
    for pid in $(daemon_pids corosync); do
        read -r found <"$PROC/$pid/stat" || continue
        set -- ${found##*) }
        found=$((${up%%.*} - ${20:-0} / 100))
        [ "$found" -ge 30 ] || echo "corosync-age $found"
    done
}

# pmxcfs_contents: print what a merge or a join could lose, in the form of pmxcfs_state. The version of the root inode
# counts the writes to the database (pve-cluster 9.1, memdb.c). Unlike the state, this changes with every write.
#
# pmxcfs opens its database before it forks (pmxcfs.c), so it holds no lock, and sqlite3 believes that it is alone. It
# would then delete the write-ahead log that pmxcfs still uses, and even with -readonly it truncates the shared memory.
# A stopped pmxcfs leaves no such log.
pmxcfs_contents() {
    local found key database=/var/lib/pve-cluster/config.db access=immutable
    [ ! -e "$database-wal" ] || access=readonly_shm
    ! found=$(limit 3 sqlite3 "file:$database?mode=ro&$access=1" 'select version from tree where inode = 0') ||
        echo "writes $found"
    found=$(pve_limit 2 head -c 524288 /etc/pve/.vmlist) || return 0
    printf 'guests %s\n' "$(printf %s "$found" | tr -d '\n')"
    found=$(pve_limit 2 sh -c 'cd /etc/pve && [ -e pve-root-ca.pem ] && echo nodes/*/pve-ssl.pem') || return 0
    echo "certificates $found"
    # A reinstalled node keeps its certificate. The end of its join publishes its new key (Setup.pm).
    found=$(pve_limit 2 head -c 4096 /etc/pve/local/ssh_known_hosts) || return 0
    read -r _ key _ </etc/ssh/ssh_host_rsa_key.pub || return 0
    case $found in *"$key"*) ;; *) echo outdated-host-key ;; esac
}

# Files

# print_sums FILE...: print "sum FILE SHA256" for each file. The checksum is "-" for a missing file, and "unreadable" for
# one that cannot be read or is not a regular file. Exit the script on timeout.
print_sums() {
    local file hashes hash # callers use the same variable names; dash, ash and bash support `local`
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

# sum_of FILE: print the checksum of a file, or "-" or "unreadable" as in `print_sums`.
sum_of() {
    local line
    line=$(print_sums "$1") || exit
    echo "${line##* }"
}

# settle FILE: sync the file's directory, which makes a rename durable (fsync(2)). `sync FILE` needs coreutils 8.24.
# Older versions, like `sync -f`, also wait for pending database writes.
settle() { sync "${1%/*}" 2>/dev/null || sync; }

# is_held TOKEN: succeed if the node's lock is held with this token (lock.py), or if TOKEN is "-".
is_held() {
    [ "$1" != - ] || return 0
    dir=/run/corotui
    [ -d /run ] || dir=/var/run/corotui
    read -r token _ 2>/dev/null <"$dir/holder" && [ "$token" = "$1" ] && ! flock -n "$dir/lock" true
}

# The lines before a failure, for logs/failure_logs.py. SINCE and UNTIL are Unix times.

# journal_between COUNT SINCE UNTIL MATCH...: print the newest entries of a period.
journal_between() {
    local count since until
    count=$1 since=$2 until=$3
    shift 3
    newest_entries "$count" limit 8 journalctl -q --no-pager -o short-iso --since="@$since" --until="@$until" "$@"
}

# kernel_log SINCE UNTIL: print the kernel's warnings and errors, and what SELinux and AppArmor have denied.
kernel_log() {
    journal_between 30 "$1" "$2" _TRANSPORT=kernel -p warning
    journal_between 300 "$1" "$2" _TRANSPORT=kernel _TRANSPORT=audit | grep -E 'avc: +denied|="DENIED"' | tail -n 5
}

# daemon_log SINCE UNTIL UNIT PROGRAM: print the lines of a daemon and the errors of the other daemons, in their order.
# journald does not find the unit of a process that has already exited, and Pacemaker logs too many notices.
daemon_log() {
    local levels own
    levels='PRIORITY=0 PRIORITY=1 PRIORITY=2 PRIORITY=3' own=
    [ "$3" != pacemaker ] || own='_TRANSPORT=stdout'
    journal_between 100 "$1" "$2" "UNIT=$3.service" _UID=0 + "_SYSTEMD_UNIT=$3.service" $own \
        + "SYSLOG_IDENTIFIER=$4" _UID=0 \
        + _SYSTEMD_UNIT=corosync.service _SYSTEMD_UNIT=pacemaker.service _SYSTEMD_UNIT=sbd.service $levels
    kernel_log "$1" "$2"
}

# program_log SINCE UNTIL AGENT: print the problems that were sent to syslog by the programs that an agent's script
# names. Anyone can use any tag, so a line must come from Pacemaker's unit or from the user of that name.
program_log() {
    local tag user
    journal_between 3000 "$1" "$2" _TRANSPORT=syslog | cut -d ' ' -f 3 | cut -d '[' -f 1 | tr -d : |
        grep -E '^[A-Za-z][A-Za-z0-9_.-]{2,}$' | grep -vE '^(pacemaker|corosync|crm|attrd|systemd|sudo|runuser|root)' |
        sort -u | head -n 20 | while IFS= read -r tag; do
        [ "$tag" != "$3" ] && grep -qswF -e "$tag" /usr/lib/ocf/resource.d/*/"$3" || continue
        user=$(id -u "$tag" 2>/dev/null) || user=0
        journal_between 300 "$1" "$2" "SYSLOG_IDENTIFIER=$tag" _SYSTEMD_UNIT=pacemaker.service \
            + "SYSLOG_IDENTIFIER=$tag" "_UID=$user" |
            grep -iE 'error|fatal|panic|fail|could not|cannot|denied|invalid|unrecognized|started streaming' | tail -n 20
    done
}

# unit_log SINCE UNTIL UNIT: print the lines of a unit. journald does not find the unit of a process that has already
# exited, so a line without a unit counts if it has the tag of one of the unit's commands, and is from its user or root.
unit_log() {
    local settings tags user pids
    settings=$(limit 3 systemctl show -p User -p SyslogIdentifier -p ExecCondition -p ExecStartPre -p ExecStart \
        -p ExecStartPost -p ExecStop -p ExecStopPost -- "$3" 2>/dev/null)
    tags=$(printf '%s\n' "$settings" | sed -n -e 's/^SyslogIdentifier=//p' -e 's/^Exec[A-Za-z]*={ path=\([^ ]*\) .*/\1/p' |
        sed -n 's,.*/,,; s/^[A-Za-z0-9_.@-]\{1,\}$/SYSLOG_IDENTIFIER=&/p')
    user=$(id -u -- "$(printf '%s\n' "$settings" | sed -n 's/^User=//p')" 2>/dev/null) || user=0
    pids=
    [ -z "$tags" ] || pids=$(journal_between 300 "$1" "$2" -o json $tags _UID=0 "_UID=$user" |
        sed -n '/"_SYSTEMD_UNIT" *:/!s/.*"_PID" *: *"\([0-9]*\)".*/_PID=\1/p' | sort -u)
    journal_between 60 "$1" "$2" "_SYSTEMD_UNIT=$3" + "UNIT=$3" _UID=0 ${pids:++ $pids $tags}
}

# resource_log SINCE UNTIL RESOURCE UNIT NAME PATHS: print the lines of a resource's unit or else its agent, the kernel's,
# and those of the log files that PATHS (one per line) lead to or that have NAME in their path below /var/log.
resource_log() {
    local path
    if [ -n "$4" ]; then
        unit_log "$1" "$2" "$4"
    else
        # Agents log through `logger`, which often exits before journald has found its unit.
        journal_between 3000 "$1" "$2" _SYSTEMD_UNIT=pacemaker.service + _UID=0 _TRANSPORT=syslog |
            grep -F -e "($3)" -e "($3:" -e " $3_" -e " $3 " -e " $5[" -e " $5:" | grep -v ' sudo\[' | tail -n 40
        program_log "$1" "$2" "$5"
    fi
    kernel_log "$1" "$2"
    {
        printf '%s\n' "$6" | while IFS= read -r path; do
            case $path in /?*) ;; *) continue ;; esac
            limit 2 find "$path" -maxdepth 2 -xdev -type f -newermt "@$1" \
                \( -name '*[._]log' -o -name '*.err' -o -path "$path" -ipath '*log*' \)
        done
        [ "${#5}" -lt 3 ] || limit 2 find /var/log -maxdepth 3 -type f -newermt "@$1" -ipath "/var/log/*$5*"
    } | grep -vE 'access|\.(gz|xz|zst|bz2|journal)$' | sort -u | head -n 4 | while IFS= read -r path; do
        file_between "$1" "$2" "$path" | path=$path awk '{ print ENVIRON["path"] ": " substr($0, 1, 600) }'
    done
}

# file_between SINCE UNTIL FILE: print the last lines of a period from a log file in any format, by the local date and
# time in them. If no line has a time, print the last lines if the file was not written after the period.
#
# The owner of the directory could replace the file with a link to any other, so it is read with that user's rights.
file_between() {
    local owner reader is_final
    owner=$(stat -L -c %u:%g -- "${3%/*}/") reader= is_final=
    [ "${owner%:*}" = 0 ] || reader="chroot --userspec=$owner /"
    [ "$(stat -c %Y -- "$3")" -gt "$2" ] || is_final=yes
    limit 3 $reader tail -c 2000000 -- "$3" | tr -d '\000' | awk -v is_final="$is_final" \
        -v from="$(date -d "@$1" +%T)" -v to="$(date -d "@$2" +%T)" \
        -v days="$(for at in "$1" "$2"; do date -d "@$at" '+%y[-/]?%m[-/]?%d|%b +0?%-d |%d.%b'; done | paste -sd '|')" '
        match($0, /(^|[^0-9:])[0-9][0-9]:[0-9][0-9]:[0-9][0-9]/) {
            time = substr($0, RSTART + RLENGTH - 8, 8)
            has_times = 1
            is_inside = $0 ~ days && (from <= to ? from <= time && time <= to : from <= time || time <= to)
        }
        is_inside || !has_times && is_final { print }' | tail -n 40
}

# change_state: print the record of unfinished changes, the holder of the node's lock, and the state of the command of
# `reboot --run`. See ring/change_record.py. Starts no process unless a change is unfinished.
change_state() {
    if [ -f /run/corotui/holder ] && ! flock -n -s /run/corotui/lock true; then
        printf 'holder %s\n' "$(head -n 1 /run/corotui/holder)"
    fi
    [ -f /var/lib/corotui-changes/record ] || return 0
    read -r recorded </var/lib/corotui-changes/record || :
    printf 'record %s\n' "$recorded"
    case $recorded in *'"job":"reboot-'*) ;; *) return 0 ;; esac
    job=${recorded#*'"job":"reboot-'}
    job=${job%%[!0-9a-f-]*}
    job=/var/log/corotui/reboot-$job
    [ -f "$job.log" ] || return 0
    if flock -n -s "$job.log" true; then
        echo "command $job.log $(head -c 4 "$job.exit")"
    else
        echo "command $job.log running"
    fi
}
