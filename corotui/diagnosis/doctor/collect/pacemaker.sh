# Answers the doctor's requests about Pacemaker. Each request is the name of a function and five arguments. Its answer is
# the section with the request's number. Pacemaker's tools run only while its daemon is running as root.

journal() { journal_entries 8 "$@"; }

verify() { [ -z "$pacemaker_pids" ] || accepting any limit 15 crm_verify --live-check -V 2>&1 | head -n 100; }

fence_devices() { [ -n "$pacemaker_pids" ] && [ -z "$silent" ] && answer_of 10 stonith_admin --list "$1"; }

fencer_log() {
    journal_responds || return 125
    newest_entries 300 journal --since=-30min -p notice _SYSTEMD_UNIT=pacemaker.service |
        grep -E 'fenced|stonith-ng' | tail -n 40
}

# failure_log RESOURCE "SINCE UNTIL" UNIT NAME PATHS
failure_log() {
    journal_responds
    resource_log $2 "$1" "$3" "$4" "$5"
}

first_failure_log() { failure_log "$@"; }
last_failure_log() { failure_log "$@"; }

# The results of the resources' actions. The CIB has only the last failure of each resource.
results() {
    journal_responds || return 125
    newest_entries 3000 journal -b --since=-6h SYSLOG_IDENTIFIER=pacemaker-controld SYSLOG_IDENTIFIER=crmd \
        _UID=0 "_UID=$(user_id hacluster)" | grep -F 'Result of ' | tail -n 1000 | cut -c 1-240
}

# inactive_dependencies UNIT: print "unit NAME RELATION UNIT STATE" for each dependency of a unit that is not active.
# Wants counts only for a unit that has failed or is starting, and After only for one that is starting.
inactive_dependencies() {
    local links
    # systemctl quotes a name that has a backslash. In this order, the strongest relation to a unit comes first.
    links=$(answer_of 3 systemctl show -p Requisite -p BindsTo -p Requires -p Wants -p After -- "$1" |
        sed 's/"//g; s/\\\\/\\/g' | awk -F = '{ units[$1] = $2 } END {
            split("Requisite BindsTo Requires Wants After", relation, " ")
            for (r = 1; r <= 5; r++) for (i = split(units[relation[r]], name, " "); i; i--)
                if (!seen[name[i]]++) print name[i], relation[r]
        }' | head -n 100)
    [ -n "$links" ] || return 0
    limit 3 systemctl show -p LoadState -p ActiveState -p Job -p AssertResult -p AssertTimestampMonotonic \
        -p ConditionResult -p ConditionTimestampMonotonic -- $(printf '%s\n' "$links" | cut -d ' ' -f 1) |
        links=$links parent=$1 awk -F = '
        function finish() {
            state = value["ActiveState"]
            if (state == "inactive") {
                if (value["LoadState"] != "loaded") state = value["LoadState"]
                else if (value["Job"] + 0) state = "queued"
                else if (value["AssertResult"] == "no" && value["AssertTimestampMonotonic"] + 0) state = "assert"
                else if (value["ConditionResult"] == "no" && value["ConditionTimestampMonotonic"] + 0) state = "condition"
            }
            wanted = "."
            if (link[++number] ~ / Wants$/) wanted = "failed|queued|activating"
            if (link[number] ~ / After$/) wanted = "queued|activating"
            if (state ~ wanted && state !~ /^(active|reloading)$/) print "unit", link[number], ENVIRON["parent"], state
            split("", value)
        }
        BEGIN { split(ENVIRON["links"], link, "\n") }
        /^$/ { finish(); next }
        { value[$1] = $2 }
        END { finish() }'
}

# required_units RESOURCE "SINCE UNTIL" UNIT: follow the inactive dependencies of a unit, for at most 12 units. Print
# the journal of those that have run as "log NAME LINE".
required_units() (
    set -f
    period=$2 seen=" $3 " count=0
    journal_responds
    set -- "$3"
    while [ $# -gt 0 ]; do
        found=$(inactive_dependencies "$1")
        shift
        while read -r _ name relation parent state; do
            case $seen in *" $name "*) continue ;; esac
            [ -n "$state" ] || continue
            [ $((count += 1)) -le 12 ] || return 0
            seen="$seen$name "
            set -- "$@" "$name"
            printf 'unit %s %s %s %s\n' "$name" "$relation" "$parent" "$state"
            case $state in failed | activating | assert | condition) ;; *) continue ;; esac
            unit_log $period "$name" </dev/null | name=$name awk '{ print "log", ENVIRON["name"], $0 }'
        done <<END
$found
END
    done
)

# topmost_mount DIRECTORY: print "TYPE MODE DEVICE" of what is mounted there. The other options can name an account.
# After an error, ext4 shows emergency_ro beside rw since Linux 6.15.
topmost_mount() {
    directory=$1 awk '{ gsub(/\\040/, " ", $2) }
        $2 == ENVIRON["directory"] { last = $3 " " ($4 ~ /(^|,)(emergency_)?ro(,|$)/ ? "ro" : "rw") " " $1 }
        END { print last }' "$PROC/mounts"
}

# read_only RESOURCE DIRECTORY: if the directory is mounted read-only, print the type of its file system, and then the
# kernel's last warnings about its device.
read_only() {
    local found device now
    found=$(topmost_mount "$2")
    # The agent resolves symbolic links. That can block on a lost server, so it is tried last.
    [ -n "$found" ] || found=$(topmost_mount "$(accepting 1 limit 2 readlink -f -- "$2")")
    case ${found#* } in "ro "*) echo "${found%% *}" ;; *) return 0 ;; esac
    case $found in *" ro /dev/"*) journal_responds || return 0 ;; *) return 0 ;; esac
    device=$(readlink -f -- "${found#* ro }") now=$(date +%s)
    journal_between 300 $((now - 86400)) $((now + 1)) _TRANSPORT=kernel -p warning | grep -wF -e "${device##*/}" | tail -n 3
}

# lock_file RESOURCE PATH: print the path if the file exists.
lock_file() { accepting "1 2" limit 3 ls -d -- "$2" 2>/dev/null; }

# active_units UNITS: print "UNIT STATE-AT-BOOT" for each of the units (one per line) that is active.
active_units() (
    set -f
    accepting "3 4" answer_of 5 systemctl is-active -- $1 | units=$1 awk 'BEGIN { split(ENVIRON["units"], unit, "\n") }
        $0 == "active" { print unit[NR] }' | head -n 50 | while read -r unit; do
        echo "$unit $(accepting "1 4" answer_of 3 systemctl is-enabled -- "$unit")"
    done
)

# mounts DIRECTORIES: print those of the directories (one per line) on which a block device is mounted.
mounts() { awk '$1 ~ /^\/dev\// { print $2 }' "$PROC/mounts" | grep -Fx -e "$1"; }

# runs_too RESOURCE: print "running" if the agent finds a resource that Pacemaker runs on another node.
runs_too() { [ -n "$pacemaker_pids" ] && is_running "$1" && echo running; }

# is_running RESOURCE [UNIT]: return 7 if the resource is not running. Without a unit, this runs the agent's monitor
# action, as a probe does. Pacemaker does not learn the result.
is_running() {
    if [ -n "$2" ]; then
        case $(accepting "3 4" answer_of 5 systemctl is-active -- "$2") in inactive | failed) return 7 ;; esac
    elif [ -n "$pacemaker_pids" ]; then
        accepting any limit 5 crm_resource --force-check --resource "$1" >/dev/null
    fi
}

# can_write OWNER GROUP MODE: succeed if the user hacluster may write to a file.
can_write() { case $1/$2/$3 in hacluster/*/??w* | */haclient/?????w* | */*/????????w?) ;; *) return 1 ;; esac; }

daemons() {
    local daemon path pid run state
    answer_of 5 systemctl show pacemaker -p LoadState -p ActiveState -p SubState -p Result -p ExecMainStatus -p NRestarts \
        -p ConditionResult -p ConditionTimestampMonotonic | sed 's/^/unit /'
    program_version 5 pacemakerd --features | sed -n 's/^Pacemaker \([^ ]*\).*/version \1/p'
    for pid in $pacemaker_pids; do
        read -r state <"$PROC/$pid/stat" && read -r run _ <"$PROC/uptime" || continue
        set -- ${state##*) }
        echo "uptime $((${run%%.*} - ${20:-0} / 100))"
        for daemon in "$pid" $(cat "$PROC/$pid/task/$pid/children"); do
            read -r state <"$PROC/$daemon/stat" || continue
            case ${state##*) } in T*) path=$(tr '\0' '\n' <"$PROC/$daemon/cmdline" | head -n 1) && echo "suspended ${path##*/}" ;; esac
        done
    done
    for path in /var/lib/pacemaker/cib /var/lib/pacemaker/pengine /dev/shm; do
        [ ! -d "$path" ] || ! answer_of 3 df -Pk "$path" | grep -q ' 0 *100% ' || echo "full $path"
    done
    for path in /var/lib/pacemaker/cib /var/lib/pacemaker/cib/cib.xml /var/lib/pacemaker/pengine /dev/shm; do
        [ -e "$path" ] || continue
        state=$(answer_of 3 stat -L -c '%U %G %A' "$path") || continue
        [ -w "$path" ] && can_write $state || echo "unwritable $path"
    done
    journal_responds || return 0
    # Only the last run of the service counts. An earlier run may have failed for a reason that is gone.
    run=$(limit 5 systemctl show pacemaker -p InvocationID | sed 's/.*=//')
    [ -n "$run" ] || run=$(journal_fields _SYSTEMD_INVOCATION_ID journal -b -n 1 _SYSTEMD_UNIT=pacemaker.service)
    if [ -n "${run#-}" ]; then
        run="_SYSTEMD_INVOCATION_ID=$run"
    else
        # systemd has invocation IDs since version 232.
        run=$(export TZ=UTC; limit 5 systemctl show pacemaker -p ExecMainStartTimestamp | sed 's/.*=//')
        run=${run:+$(date -d "$run" '+--since=@%s _SYSTEMD_UNIT=pacemaker.service')}
    fi
    {
        [ -z "$run" ] || newest_entries 60 journal -b -p warning $run
        [ -z "$run" ] || newest_entries 5 journal -b $run _TRANSPORT=stdout
        [ -z "$run" ] || newest_entries 60 journal -b $run SYSLOG_IDENTIFIER=pacemakerd |
            grep -e "Caught 'Terminated'" -e 'in response to IPC request'
        # After a stop in maintenance mode, systemd logs a line for each process of the resources.
        journal -b -n 2000 UNIT=pacemaker.service _PID=1 | grep -v 'remains running after unit stopped' | tail -n 6
    } | sort -s -k 1,1 | sed 's/^/log /'
}

shift
pacemaker_pids=$(daemon_pids pacemakerd)
case " $* " in *" failure_log "*) section results results ;; esac
number=0
while [ $# -ge 6 ]; do
    section "$number" "$1" "$2" "$3" "$4" "$5" "$6"
    shift 6
    number=$((number + 1))
done
