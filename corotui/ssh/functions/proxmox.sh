# Proxmox VE and its cluster file system.

# is_proxmox: succeed if Proxmox VE's cluster service is installed, whether or not it is running. Starts no process.
is_proxmox() {
    local folder
    for folder in /usr/lib/systemd /lib/systemd /etc/systemd; do
        [ ! -e "$folder/system/pve-cluster.service" ] || return 0
    done
    return 1
}

# pve_limit SECONDS TOOL...: run a tool that accesses /etc/pve, print its stdout and stderr, and return its exit code:
# 124 on timeout, and 125 if it did not run. Even `[ -e ]` and redirections can block there, so they belong in the tool.
#
# Once pmxcfs has accepted a request, not even SIGKILL ends the process until pmxcfs replies. The tool therefore gets a
# private pipe, which no caller waits for. To keep such processes from piling up, return 124 immediately while an
# earlier call of the same tool still has a pending SIGKILL (bit 0x100; see proc_pid_status(5)).
pve_limit() {
    local seconds process code out
    seconds=$1 code=0
    shift
    ! is_broken "$1" || { report_broken "$1"; return 125; }
    for process in $(grep -lsE '^ShdPnd:.*[13579bdf]..$' "$PROC"/[0-9]*/status); do
        [ -O "$process" ] || continue
        ! grep -qszxF "COROTUI_PVE=$1" "${process%/status}/environ" || return 124
    done
    {
        out=$(COROTUI_PVE=$1 LC_ALL=C timeout -s KILL "$seconds" sh -c \
            'out=$("$@" 2>&1; code=$?; echo .; exit $code); code=$?; printf %s "$out"; exit $code' sh "$@" 3>&-)
    } 2>/dev/null || code=$?
    printf %s "${out%.}"
    [ "$code" != 137 ] || return 124
    [ "$code" != 0 ] || [ -n "$out" ] || return 125
    return "$code"
}

# pve_file SECONDS FILE: print a file of /etc/pve, or nothing if it does not exist. A failure is reported as in `limit`.
pve_file() {
    local content code=0
    content=$(pve_limit "$1" cat "$2") || code=$?
    case $code:$content in
    0:) answer_of 2 cat "$PROC/uptime" >/dev/null ;; # the file may be empty, or cat may print nothing
    0:*) printf '%s\n' "$content" ;;
    *"No such file"*) ;;
    125:) return 125 ;;
    *)
        tell_corotui call
        printf %s "$content" >&7
        report_exit cat "$code"
        return "$code"
        ;;
    esac
}

# pmxcfs_failure CODE TEXT: print that reading /etc/pve has failed. A timeout is blamed on pmxcfs only if the same
# programs work on other input.
pmxcfs_failure() {
    if [ "$1" = 124 ] && [ "$(echo x | timeout -s KILL 3 head -c 1 2>/dev/null 3>&-)" != x ]; then
        set -- 1 "head or timeout does not work"
    fi
    printf 'failed %s\nerror %s\n' "$1" "$2"
}

# pmxcfs_mount: return 0 if /etc/pve is mounted, 1 if it is not, and 2 if that is unknown. Starts no process.
pmxcfs_mount() {
    local line
    [ -r "$PROC/mounts" ] || return 2
    while read -r line; do
        case $line in *' /etc/pve fuse'*) return 0 ;; esac
    done <"$PROC/mounts"
    return 1
}

# pmxcfs_copy LABEL FILE: print "LABEL SHA256 VERSION" for a corosync.conf, nothing if it does not exist, or else
# "LABEL-unread". Like pmxcfs, use the first config_version in the text, even in a comment (cfs-utils.c).
pmxcfs_copy() {
    local content sum number code=0
    if [ "$1" = shared ]; then
        content=$(pve_limit 3 head -c 1048576 "$2" && echo .) || code=$?
        case $code:$content in
        0:*) ;;
        *"No such file"*) return 0 ;;
        *) pmxcfs_failure "$code" "$content" ;;
        esac
    else
        [ -e "$2" ] || return 0
        { content=$(timeout -s KILL 3 head -c 1048576 "$2" 3>&- && echo .); } 2>/dev/null || code=$?
        [ "$content" != . ] || [ ! -s "$2" ] || code=1
    fi
    if [ "$code" != 0 ]; then
        echo "$1-unread"
        return 0
    fi
    sum=$(printf %s "${content%.}" | answer_of 3 sha256sum 2>/dev/null)
    number=$(printf %s "$content" | sed -nE '/config_version\s*:\s*[0-9]/{s/.*config_version\s*:\s*([0-9]+).*/\1/p;q;}')
    echo "$1 ${sum%% *} $number"
}

# pmxcfs_sync: print "syncing SECONDS" if pmxcfs is waiting for the other nodes, or "left" if it has given up. Only the
# journal shows this: reads, .members and corosync-cpgtool all look healthy while writes hang (pve-cluster 9.1, dfsm.c).
pmxcfs_sync() {
    local line now
    line=$(checked_entries 3 -b -n 1 -o short-unix _SYSTEMD_UNIT=pve-cluster.service \
        'MESSAGE=[dcdb] notice: starting data syncronisation' 'MESSAGE=[dcdb] notice: starting data synchronisation' \
        'MESSAGE=[dcdb] notice: starting data synchronization' 'MESSAGE=[dcdb] notice: all data is up to date' \
        'MESSAGE=[dcdb] crit: serious internal error - stop cluster connection' 2>/dev/null) || return 0
    case $line in
    [1-9]*"starting data"*) now=$(answer_of 2 date +%s) && echo "syncing $((now - ${line%%[!0-9]*}))" ;;
    *"internal error"*) echo left ;;
    esac
}

# pmxcfs_state: print the state of /etc/pve on a Proxmox VE node, for facts/pmxcfs.py. Writes nothing. The output stays
# the same for as long as the state is stable.
pmxcfs_state() {
    local found up pid
    echo proxmox
    pmxcfs_copy local /etc/corosync/corosync.conf
    pmxcfs_mount || {
        [ "$?" != 1 ] || echo unmounted
        return 0
    }
    found=$(pve_limit 3 head -c 65536 /etc/pve/.members) || {
        pmxcfs_failure "$?" "$found"
        return 0
    }
    [ -n "$found" ] || {
        pmxcfs_failure 1 "head printed nothing"
        return 0
    }
    printf 'members %s\n' "$(printf %s "$found" | tr -d '\n')"
    pmxcfs_copy shared /etc/pve/corosync.conf
    case $found in
    *'"quorate": 1'*)
        pmxcfs_sync
        return 0
        ;;
    *'"quorate"'*) ;;
    *)
        case $(pve_limit 1 stat -c %A /etc/pve/priv) in
        drw*) echo writable ;;
        dr-* | *"No such file"*) ;;
        *) echo mode-unread ;;
        esac
        ;;
    esac
    read -r up _ <"$PROC/uptime"
    for pid in $(daemon_pids corosync); do
        read -r found <"$PROC/$pid/stat" || continue
        set -- ${found##*) }
        found=$((${up%%.*} - ${20:-0} / 100))
        [ "$found" -ge 30 ] || echo "corosync-age $found"
    done
}

# pmxcfs_query SQL: query the database of pmxcfs. An ~/.sqliterc could change the format of the result.
#
# pmxcfs opens its database before it forks (pmxcfs.c), so it holds no lock, and sqlite3 believes that it is alone. It
# would then delete the write-ahead log that pmxcfs still uses, and even with -readonly it truncates the shared memory.
# A stopped pmxcfs leaves no such log.
pmxcfs_query() {
    local database=/var/lib/pve-cluster/config.db access=immutable
    [ ! -e "$database-wal" ] || access=readonly_shm
    limit 3 sqlite3 -init /dev/null "file:$database?mode=ro&$access=1" "$1"
}

# pmxcfs_stored_guests: print the guests in the database as /etc/pve/.vmlist has them. This needs no pmxcfs.
pmxcfs_stored_guests() {
    pmxcfs_query "select json_object('ids',
        json_group_object(rtrim(file.name, '.conf'), json_object('node', node.name)))
        from tree file, tree kind, tree node, tree top
        where file.parent = kind.inode and kind.parent = node.inode and node.parent = top.inode and top.parent = 0
        and top.name = 'nodes' and kind.name in ('qemu-server', 'lxc', 'openvz') and file.name glob '[1-9]*.conf'"
}

# pmxcfs_stored_files: print "VERSION WRITER CHECKSUM" for each file in the database, as JSON. The checksum includes the
# key of the cluster's CA, or else a random one, so that it cannot be used to guess a password. The table has no index
# of the parents, so only the directories (type 4) are walked.
pmxcfs_stored_files() {
    pmxcfs_query "with recursive
        secret(value) as materialized (select coalesce((select hex(sha3(file.data)) from tree file, tree top
            where file.name = 'pve-root-ca.key' and file.parent = top.inode and top.name = 'priv' and top.parent = 0),
            hex(randomblob(32)))),
        child as materialized (select inode, parent, name from tree where type = 4 and inode != 0),
        folder(inode, path) as (select 0, '' union all
            select child.inode, path || name || '/' from folder, child where parent = folder.inode)
        select json_group_object(path || name,
            version || ' ' || writer || ' ' || substr(hex(sha3(value || coalesce(data, ''))), 1, 12))
        from secret, tree cross join folder where parent = folder.inode and type = 8 and tree.inode != 0"
}

# pmxcfs_contents: print what a merge or a join could lose, in the form of pmxcfs_state. The version of the root inode
# counts the writes to the database (pve-cluster 9.1, memdb.c). Unlike the state, this changes with every write.
pmxcfs_contents() {
    local found key writes= code=0 folder=/var/lib/pve-cluster
    if [ ! -e "$folder/config.db" ] && { [ -x "$folder" ] || [ ! -e "$folder" ]; }; then
        echo no-database
    else
        writes=$(pmxcfs_query 'select version from tree where inode = 0') || code=$? writes=
        found=
        [ -z "$writes" ] || found=$(pmxcfs_stored_files) || found=
        [ "${#found}" -le 490000 ] || found=too-many # with the guests, the section stays below 1 MiB
        printf 'files %s\n' "$found"
        if [ -n "$writes" ]; then echo "writes $writes"; else echo "sqlite-status $code"; fi
    fi
    if ! found=$(pve_limit 2 head -c 524288 /etc/pve/.vmlist) || [ -z "$found" ]; then
        [ -z "$writes" ] || ! found=$(pmxcfs_stored_guests) || echo "guests $found"
        return 0
    fi
    printf 'guests %s\n' "$(printf %s "$found" | tr -d '\n')"
    found=$(pve_limit 2 sh -c 'cd /etc/pve && [ -e pve-root-ca.pem ] && echo nodes/*/pve-ssl.pem') || return 0
    echo "certificates $found"
    # A reinstalled node keeps its certificate. The end of its join publishes its new key (Setup.pm).
    found=$(pve_limit 2 head -c 4096 /etc/pve/local/ssh_known_hosts) || return 0
    read -r _ key _ </etc/ssh/ssh_host_rsa_key.pub || return 0
    case $found in '' | *"$key"*) ;; *) echo outdated-host-key ;; esac
}
