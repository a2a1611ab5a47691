# Proxmox VE and its cluster file system.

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
