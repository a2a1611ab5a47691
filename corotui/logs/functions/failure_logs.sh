# The lines before a failure, for errors/failure_logs.py. SINCE and UNTIL are Unix times.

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
    [ -z "$tags" ] || pids=$(
        [ "${journal_state:-}" = failed ] || journal_fields "_PID _SYSTEMD_UNIT" newest_first 300 \
            journal_entries 8 --since="@$1" --until="@$2" $tags _UID=0 "_UID=$user" |
            sed -n 's/^\([0-9][0-9]*\) -$/_PID=\1/p' | sort -u
    )
    journal_between 60 "$1" "$2" "_SYSTEMD_UNIT=$3" + "UNIT=$3" _UID=0 ${pids:++ $pids $tags}
}

# resource_log SINCE UNTIL RESOURCE UNIT NAME PATHS: print the lines of a resource's unit or else its agent, the kernel's,
# and those of the log files that PATHS (one per line) lead to or that have NAME in their path below /var/log.
resource_log() {
    local path
    if [ -n "$4" ]; then
        unit_log "$1" "$2" "$4"
    else
        # Agents log through `logger`, which often exits before journald has found its unit. On the DC, the scheduler
        # repeats each failure in each transition, which would displace the agent's lines.
        journal_between 3000 "$1" "$2" _SYSTEMD_UNIT=pacemaker.service + _UID=0 _TRANSPORT=syslog |
            grep -F -e "($3)" -e "($3:" -e " $3_" -e " $3 " -e " $5[" -e " $5:" |
            grep -v -e ' sudo\[' -e ' pacemaker-schedulerd\[' -e ' pengine\[' | tail -n 40
        program_log "$1" "$2" "$5"
    fi
    kernel_log "$1" "$2"
    resource_files "$1" "$5" "$6" | text_logs | sort | head -n 4 | while IFS= read -r path; do
        file_between "$1" "$2" "$path"
    done
}

# resource_files SINCE NAMES PATHS: print the log files that have changed since then, and that PATHS lead to or that have
# one of NAMES in their path below /var/log. Both have one entry per line.
resource_files() {
    local since names paths entry
    since=$1 names=$2 paths=$3
    printf '%s\n' "$paths" | while IFS= read -r entry; do
        case $entry in /?*) ;; *) continue ;; esac
        accepting 1 limit 2 find "$entry" -maxdepth 2 -xdev -type f -newermt "@$since" \
            \( -name '*[._]log' -o -name '*.err' -o -path "$entry" -ipath '*log*' \)
    done
    set --
    while IFS= read -r entry; do
        [ "${#entry}" -lt 3 ] || set -- "$@" -o -ipath "/var/log/*$entry*"
    done <<END
$names
END
    [ $# = 0 ] || accepting 1 limit 2 find /var/log -maxdepth 3 -type f -newermt "@$since" \( -false "$@" \)
}

# text_logs: pass on each path once, except those of access logs, archives and the binary logs of databases.
text_logs() {
    awk '!/access|\.(gz|xz|zst|bz2|journal|index|db)$|bin\.[0-9]+$|\/(pg_wal|pg_xlog)\// && !seen[$0]++'
}

# file_between SINCE UNTIL FILE: print the last lines of a period as "FILE: LINE".
file_between() {
    file_lines "$1" "$3" 40 |
        awk -v since="$1" -v until="$2" '$1 >= since && $1 < until + 1 && $3 ~ /^\// { print substr($0, length($1) + 4, 700) }' |
        tail -n 40
}

# file_lines SINCE FILE RECENT: print the end of a log file in any format as "TIME - FILE: LINE", by the date and time in
# its lines. A line from before the days around SINCE gets the time 1. If no line has a time, the last RECENT lines get
# that of the file. "corotui-cut" and "corotui-undated" stand in place of FILE in a last line if something is missing.
file_lines() {
    local day days dates
    dates='%y[-/]?%m[-/]?%d|%b +0?%-d |%d.%b|[IWEF]%m%d |%d[./]%m[./]%Y|%m/%d/%Y'
    days=$(for day in -86400 0 86400; do
        LC_ALL=C date -d "@$(($1 + day))" "+%s;%H;%M;%S;%z;$dates"
    done)
    read_as_owner "$2" | tr -d '\000' | LC_ALL=C days=$days path=$2 awk -v state="$(stat -c '%Y %s' -- "$2")" \
        -v since="$1" -v recent="$3" '
        function seconds_east(zone) {
            gsub(/[ :]/, "", zone)
            return (substr(zone, 1, 1) "1") * (substr(zone, 2, 2) * 3600 + substr(zone, 4, 2) * 60)
        }
        BEGIN {
            split(state, part, " ")
            changed = part[1] + 0
            is_cut = part[2] > 2000000
            path = ENVIRON["path"]
            count = split(ENVIRON["days"], day, "\n")
            for (i = 1; i <= count; i++) {
                split(day[i], part, ";")
                midnight[i] = part[1] - part[2] * 3600 - part[3] * 60 - part[4]
                east[i] = seconds_east(part[5])
                pattern[i] = part[6]
            }
        }
        !NF { next }
        match(substr($0, 1, 120), /(^|[^0-9])[0-9]?[0-9]:[0-9][0-9]:[0-9][0-9]([^0-9:]|: |$)/) {
            stamp = substr($0, RSTART, RLENGTH)
            head = substr($0, 1, RSTART + RLENGTH + 14)
            zone = substr($0, RSTART, 28)
            sub(/^[^:]*:[0-9][0-9]:[0-9][0-9]([.,][0-9]+)?/, "", zone)
            if (match(zone, /^ ?[-+][01][0-9](:?[0-5][05])?([^0-9]|$)/)) zone = seconds_east(substr(zone, 1, RLENGTH))
            else zone = head ~ / UTC| GMT|[0-9]Z/ ? 0 : "local"
            gsub(/^[^0-9]|[^0-9]+$/, "", stamp)
            split(stamp, clock, ":")
            time = has_reached ? 4e9 : 1
            for (i = 1; i <= count; i++) if (head ~ pattern[i]) {
                time = midnight[i] + clock[1] * 3600 + clock[2] * 60 + clock[3]
                if (zone != "local") time += east[i] - zone
                has_reached = 1
            }
        }
        # The number of the line keeps the lines of one second in order.
        time && !first { first = time }
        time { order = time == previous ? order + 1 : 0; previous = time }
        time { printf "%.0f.%06d - %s: %s\n", time, order, path, substr($0, 1, 1000); next }
        { undated[++lines] = substr($0, 1, 1000) }
        END {
            for (i = 1; !time && i <= lines; i++)
                printf "%.0f.%06d - %s: %s\n", (i > lines - recent ? changed : since - 1), i, path, undated[i]
            if (is_cut && first >= since) print since ".0 - corotui-cut:", path
            if (time && !has_reached && changed >= since) print since ".0 - corotui-undated:", path
        }'
}

# read_as_owner FILE: print the last 2 MB of a log file. The owner of its directory could replace the file with a link to
# any other, so it is read with that user's rights.
read_as_owner() {
    local owner reader
    owner=$(stat -L -c %u:%g -- "${1%/*}/") reader=
    [ "${owner%:*}" = 0 ] || reader="chroot --userspec=$owner /"
    accepting 1 limit 3 $reader tail -c 2000000 -- "$1"
}
