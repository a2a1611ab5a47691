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
        user=$(user_id "$tag")
        journal_between 300 "$1" "$2" "SYSLOG_IDENTIFIER=$tag" _SYSTEMD_UNIT=pacemaker.service \
            + "SYSLOG_IDENTIFIER=$tag" "_UID=$user" |
            grep -iE 'error|fatal|panic|fail|could not|cannot|denied|invalid|unrecognized|started streaming' | tail -n 20
    done
}

# unit_log SINCE UNTIL UNIT: print the lines of a unit. journald does not find the unit of a process that has already
# exited, so a line without a unit counts if it has the tag of one of the unit's commands, and is from its user or root.
unit_log() {
    local settings tags user pids
    settings=$(answer_of 3 systemctl show -p User -p SyslogIdentifier -p ExecCondition -p ExecStartPre -p ExecStart \
        -p ExecStartPost -p ExecStop -p ExecStopPost -- "$3")
    tags=$(printf '%s\n' "$settings" | sed -n -e 's/^SyslogIdentifier=//p' -e 's/^Exec[A-Za-z]*={ path=\([^ ]*\) .*/\1/p' |
        sed -n 's,.*/,,; s/^[A-Za-z0-9_.@-]\{1,\}$/SYSLOG_IDENTIFIER=&/p')
    user=$(printf '%s\n' "$settings" | sed -n 's/^User=//p')
    user=$(user_id "${user:-root}")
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
            accepting 1 limit 2 find "$path" -maxdepth 2 -xdev -type f -newermt "@$1" \
                \( -name '*[._]log' -o -name '*.err' -o -path "$path" -ipath '*log*' \)
        done
        [ "${#5}" -lt 3 ] ||
            accepting 1 limit 2 find /var/log -maxdepth 3 -type f -newermt "@$1" -ipath "/var/log/*$5*"
    } | grep -vE 'access|\.(gz|xz|zst|bz2|journal)$' | sort -u | head -n 4 | while IFS= read -r path; do
        file_between "$1" "$2" "$path" | path=$path awk '{ print ENVIRON["path"] ": " substr($0, 1, 600) }'
    done
}

# file_between SINCE UNTIL FILE: print the last lines of a period from a log file in any format, by the local date and
# time in them. If no line has a time, print the last lines if the file was not written after the period.
file_between() {
    local is_final
    is_final=
    [ "$(stat -c %Y -- "$3")" -gt "$2" ] || is_final=yes
    read_as_owner "$3" | tr -d '\000' | awk -v is_final="$is_final" \
        -v from="$(date -d "@$1" +%T)" -v to="$(date -d "@$2" +%T)" \
        -v days="$(for at in "$1" "$2"; do date -d "@$at" '+%y[-/]?%m[-/]?%d|%b +0?%-d |%d.%b'; done | paste -sd '|')" '
        match($0, /(^|[^0-9:])[0-9][0-9]:[0-9][0-9]:[0-9][0-9]/) {
            time = substr($0, RSTART + RLENGTH - 8, 8)
            has_times = 1
            is_inside = $0 ~ days && (from <= to ? from <= time && time <= to : from <= time || time <= to)
        }
        is_inside || !has_times && is_final { print }' | tail -n 40
}

# read_as_owner FILE: print the last 2 MB of a log file. The owner of its directory could replace the file with a link to
# any other, so it is read with that user's rights.
read_as_owner() {
    local owner reader
    owner=$(stat -L -c %u:%g -- "${1%/*}/") reader=
    [ "${owner%:*}" = 0 ] || reader="chroot --userspec=$owner /"
    accepting 1 limit 3 $reader tail -c 2000000 -- "$1"
}
