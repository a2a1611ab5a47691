# The processes and units of the cluster's daemons.

# daemon_pids NAME: print the PIDs of this node's daemon NAME, one per line. Any user can give a process that name, so a
# process only counts if it runs as root from an executable with that name (followed by "(deleted)" after an upgrade).
# It must not be in a container, or be started only to print the version (-v) or test a file (-t). Without root
# privileges, the owner, container and executable are not checked.
#
# An empty result means that the daemon is stopped, so it must not depend on a tool. The search uses only builtins,
# and a tool that fails excludes no process.
daemon_pids() {
    local process name program words
    for process in "$PROC"/[0-9]*; do
        read -r name <"$process/comm" && [ "$name" = "$1" ] || continue
        words=
        read -r words <"$process/cmdline" || [ -n "$words" ] || continue
        if [ -O / ]; then
            [ -O "$process" ] && [ "$process/root/." -ef / ] || continue
            [ -L "$process/exe" ] || continue
            if ! [ "$process/exe" -ef "/usr/sbin/$1" ]; then
                program=$(trying limit 2 readlink "$process/exe") || :
                program=${program%" (deleted)"}
                [ -z "$program" ] || [ "${program##*/}" = "$1" ] || continue
            fi
        fi
        case $words in
        *-[tv]*) case $(tr '\0' ' ' <"$process/cmdline") in *" -v "* | *" -t "*) continue ;; esac ;;
        esac
        echo "${process##*/}"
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

# service_state: print the systemd properties of the corosync service, and of Pacemaker if it has ever run. On SysV,
# print the equivalent state in the same format.
service_state() {
    set -- corosync
    [ ! -e /var/lib/pacemaker/cib/cib.xml ] || set -- corosync pacemaker
    if [ -d /run/systemd/system ]; then
        echo Manager=systemd
        for link in /etc/rc3.d/S*corosync /etc/rc.d/rc3.d/S*corosync; do [ ! -e "$link" ] || echo StartLink=yes; done
        answer_of 5 systemctl show "$@" -p LoadState -p ActiveState -p SubState -p UnitFileState -p Result \
            -p ExecMainStatus -p MainPID -p Job -p FreezerState -p InactiveEnterTimestampMonotonic -p ActiveExitTimestampMonotonic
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

# drop_ins [FILE...]: list the settings in the drop-ins of corosync's unit and in these files, one line for each file.
# Print values only for limits and conditions, as others may contain secrets.
drop_ins() {
    local limits own file
    limits='Assert|Binds|Capab|Cond|CPU|Inacc|IPAddr|Limit|Memory|Network|Private|Protect|ReadO|Requi|Restrict|Tasks|User'
    own='corosync.service.d/*.conf'
    for file in "$@" /etc/systemd/system/service.d/*.conf /etc/systemd/system*/$own /run/systemd/system*/$own; do
        [ -f "$file" ] || continue
        echo "$file: $(sed -En "s/^[[:space:]]*([A-Za-z]*)[[:space:]]*=[[:space:]]*/\1=/
            /^[A-Z][A-Za-z]*=/{ /^($limits)/!s/=.*//; p; }" "$file" | paste -sd ' ')"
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
    [ -n "$corosync_pids$pacemaker_pids" ] || return 0
    now=$(date +%s)
    for pid in $corosync_pids $pacemaker_pids; do
        unit=
        if ! [ "$PROC/$pid/ns/mnt" -ef "$PROC/1/ns/mnt" ]; then
            while [ -z "$unit" ] && read -r line; do unit=${line##*/}; done <"$PROC/$pid/cgroup"
        fi
        read -r name <"$PROC/$pid/comm" && read -r line <"$PROC/$pid/stat" || continue
        set -- ${line##*) } # drop the first two fields; see proc(5)
        state=$1 waits=
        read -r waits <"$PROC/$pid/wchan"
        case $state/$waits in S/get_signal | S/*freezer* | D/*refrigerator | D/*poll*) state=F ;; esac
        printf '%s %s %s %s since=%s policy=%s in=%s ' "$name" "$pid" "$state" "$2" \
            "${now:+$((now - ${up%%.*} + ${20:-0} / 100))}" "${39}" "${unit#corosync.service}"
        tr '\000-\037\177' ' ' <"$PROC/$pid/cmdline"
        echo
    done
}

# user_id NAME: print a user's ID, or root's if there is no such user. id exits with 1 then, as it does after an error.
user_id() {
    local name number
    while IFS=: read -r name _ number _; do
        [ "$name" != "$1" ] || { echo "$number"; return; }
    done </etc/passwd
    number=$(trying limit 3 id -u -- "$1")
    echo "${number:-0}"
}

# cib_settings: print the names and parameters in Pacemaker's stored configurations, for pacemaker/cib_secrets.py. A log
# can contain an earlier password, and can be read while Pacemaker is stopped. Never log or store the output.
cib_settings() {
    accepting "1 2" limit 5 grep -hsE '<(nvpair|node|primitive|template|group|clone|master|bundle) ' \
        /var/lib/pacemaker/cib/cib.xml /var/lib/pacemaker/cib/cib-*.raw |
        awk '{ sub(/^ */, ""); sub(/^<nvpair id="[^"]*"/, "<nvpair") } !seen[$0]++' | head -c 1000000
}
