# Prints the sections that describe the software above corosync. `section processes processes` must run first. A node
# without that software starts no process here.

# sbd_settings FILE: print the settings as sbd.service reads them, the state of the service, and the header of the first
# readable disk. The file is not run as shell code. `sbd dump` only reads the disk.
sbd_settings() {
    echo "File=$1"
    [ ! -f "$1" ] || grep -E '^[[:space:]]*(export[[:space:]]+)?SBD_[A-Z_]+=' "$1" | head -n 200
    if [ -d /run/systemd/system ]; then
        answer_of 5 systemctl show sbd -p ActiveState -p UnitFileState -p TimeoutStartUSec || return
    fi
    [ -z "$(daemon_pids sbd)" ] || echo Running=yes
    # sbd reads the file only when it starts. After an edit, only the kernel knows the timeout that is in effect.
    if [ -e /run/sbd.pid ] && [ "$1" -nt /run/sbd.pid ]; then
        echo Edited=yes
        for watchdog in /sys/class/watchdog/*; do
            [ ! -r "$watchdog/timeout" ] || echo "${watchdog##*/}=$(cat "$watchdog/timeout")"
        done
    fi
    [ -f "$1" ] || return 0
    for disk in $(grep -E '^[[:space:]]*(export[[:space:]]+)?SBD_(DEVICE|OPTS)=' "$1" | grep -oE "/dev/[^;\"' ]+"); do
        [ ! -b "$disk" ] || ! accepting "any 124" limit 3 sbd -d "$disk" dump || break
    done
}

dlm_state() {
    for lockspace in /sys/kernel/dlm/*; do [ ! -d "$lockspace" ] || echo "Lockspace=${lockspace##*/}"; done
    [ -z "$(daemon_pids dlm_controld)" ] || echo Running=yes
    [ ! -d /run/systemd/system ] || answer_of 5 systemctl show dlm -p ActiveState -p UnitFileState || return
    [ ! -f /etc/dlm/dlm.conf ] || grep -E '^[[:space:]]*protocol[[:space:]]*=' /etc/dlm/dlm.conf
    return 0
}

# configuration: print the CIB without its status section, which grows with the product of nodes and resources. Without
# corosync, Pacemaker is stopped or about to exit, and its next start uses the copy on disk. If cibadmin fails, the CIB
# counts as unread, but that copy still shows the resets that need a flag.
configuration() {
    local header body
    if [ -n "$pacemaker_pids" ] && [ -n "$corosync_pids" ] &&
        header=$(answer_of 10 cibadmin -Q --no-children --xpath /cib) &&
        body=$(answer_of 10 cibadmin -Q -o configuration); then
        printf '%s>\n%s\n</cib>\n' "${header%/>}" "$body"
    else
        cat /var/lib/pacemaker/cib/cib.xml
    fi
}

if [ -e /etc/sysconfig/sbd ]; then
    section sbd sbd_settings /etc/sysconfig/sbd
elif [ -e /etc/default/sbd ] || [ -e /usr/sbin/sbd ]; then
    section sbd sbd_settings /etc/default/sbd
fi
if [ -d /sys/kernel/dlm ] || [ -e /usr/sbin/dlm_controld ] || [ -e /etc/dlm/dlm.conf ]; then
    section dlm dlm_state
fi
if { [ -n "$pacemaker_pids" ] && [ -n "$corosync_pids" ]; } || [ -e /var/lib/pacemaker/cib/cib.xml ]; then
    section cib configuration
fi
if [ -n "$pacemaker_pids" ]; then
    section pacemaker-name answer_of 5 crm_node -n
    section pacemaker-status pacemaker_status
fi
