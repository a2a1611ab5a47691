# Answers the doctor's requests about Pacemaker. Each request is the name of a function and five arguments. Its answer is
# the section with the request's number. Pacemaker's tools run only while its daemon is running as root.

journal() { limit 8 journalctl -q --no-pager -o short-iso "$@"; }

verify() { [ -z "$pacemaker_pids" ] || limit 15 crm_verify --live-check -V 2>&1 | head -n 100; }

fence_devices() { [ -n "$pacemaker_pids" ] && [ -z "$silent" ] && limit 10 stonith_admin --list "$1"; }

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

# lock_file RESOURCE PATH: print the path if the file exists.
lock_file() { limit 3 ls -d -- "$2" 2>/dev/null; }

# active_units UNITS: print "UNIT STATE-AT-BOOT" for each of the units (one per line) that is active.
active_units() (
    set -f
    limit 5 systemctl is-active -- $1 | units=$1 awk 'BEGIN { split(ENVIRON["units"], unit, "\n") }
        $0 == "active" { print unit[NR] }' | head -n 50 | while read -r unit; do
        echo "$unit $(limit 3 systemctl is-enabled -- "$unit")"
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
        case $(limit 5 systemctl is-active -- "$2") in inactive | failed) return 7 ;; esac
    elif [ -n "$pacemaker_pids" ]; then
        limit 5 crm_resource --force-check --resource "$1" >/dev/null
    fi
}

# can_write OWNER GROUP MODE: succeed if the user hacluster may write to a file.
can_write() { case $1/$2/$3 in hacluster/*/??w* | */haclient/?????w* | */*/????????w?) ;; *) return 1 ;; esac; }

daemons() {
    local path pid run state
    limit 5 systemctl show pacemaker -p LoadState -p ActiveState -p SubState -p Result -p ExecMainStatus -p NRestarts \
        -p ConditionResult -p ConditionTimestampMonotonic | sed 's/^/unit /'
    limit 5 pacemakerd --features | sed -n 's/^Pacemaker \([^ ]*\).*/version \1/p'
    for pid in $pacemaker_pids; do
        read -r state <"$PROC/$pid/stat" && read -r run _ <"$PROC/uptime" || continue
        set -- ${state##*) }
        echo "uptime $((${run%%.*} - ${20:-0} / 100))"
        for pid in "$pid" $(cat "$PROC/$pid/task/$pid/children"); do
            read -r state <"$PROC/$pid/stat" || continue
            case ${state##*) } in T*) path=$(tr '\0' '\n' <"$PROC/$pid/cmdline" | head -n 1) && echo "suspended ${path##*/}" ;; esac
        done
    done
    for path in /var/lib/pacemaker/cib /var/lib/pacemaker/pengine /dev/shm; do
        ! limit 3 df -Pk "$path" | grep -q ' 0 *100% ' || echo "full $path"
    done
    for path in /var/lib/pacemaker/cib /var/lib/pacemaker/cib/cib.xml /var/lib/pacemaker/pengine /dev/shm; do
        [ -e "$path" ] || continue
        [ -w "$path" ] && can_write $(stat -L -c '%U %G %A' "$path") || echo "unwritable $path"
    done
    journal_responds || return 0
    # Only the last run of the service counts. An earlier run may have failed for a reason that is gone.
    run=$(limit 5 systemctl show pacemaker -p InvocationID | sed 's/.*=//')
    [ -n "$run" ] || run=$(limit 8 journalctl -q -b -n 1 -o export _SYSTEMD_UNIT=pacemaker.service |
        sed -n 's/^_SYSTEMD_INVOCATION_ID=//p')
    if [ -n "$run" ]; then
        run="_SYSTEMD_INVOCATION_ID=$run"
    else
        # systemd has invocation IDs since version 232.
        run=$(limit 5 env TZ=UTC systemctl show pacemaker -p ExecMainStartTimestamp | sed 's/.*=//')
        run=${run:+$(date -d "$run" '+--since=@%s _SYSTEMD_UNIT=pacemaker.service')}
    fi
    {
        [ -z "$run" ] || newest_entries 60 journal -b -p warning $run
        [ -z "$run" ] || newest_entries 5 journal -b $run _TRANSPORT=stdout
        # After a stop in maintenance mode, systemd logs a line for each process of the resources.
        journal -b -n 2000 UNIT=pacemaker.service _PID=1 | grep -v 'remains running after unit stopped' | tail -n 6
    } | sort -s -k 1,1 | sed 's/^/log /'
}

shift
pacemaker_pids=$(daemon_pids pacemakerd)
number=0
while [ $# -ge 6 ]; do
    section "$number" "$1" "$2" "$3" "$4" "$5" "$6"
    shift 6
    number=$((number + 1))
done
