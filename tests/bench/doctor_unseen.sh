# Functions for the scripts of the cases. doctor_unseen.py puts this file in front of each script.

CONF=/etc/corosync/corosync.conf
SAVED_CIB=/root/healthy-cib.xml

# Checks

shows() { crm_mon -1 --inactive --show-node-attributes | grep -Eq "$1"; }
runs_on() { crm_resource --resource "$1" --locate 2>&1 | grep -q "running on: $2"; }
link_is_down() { corosync-cmapctl -m stats -g "stats.knet.node$1.link$2.connected" | grep -q '= 0'; }
votes() { corosync-quorumtool -s | awk '/^Total votes/ { print $3 }'; }
all_online() { shows 'Online: . node1 node2 node3 .'; }
all_connected() { [ "$(votes)" = 5 ] && [ "$(corosync-cfgtool -n | grep -c 'enabled connected')" = 4 ]; }
nothing_failed() { ! crm_mon -1 --inactive | grep -E 'Failed|FAILED|Stopped|ORPHANED|Starting|Stopping'; }

is_dc() { crmadmin --dc_lookup --quiet 2>&1 | grep -qx "$(hostname)"; }
was_fenced() { stonith_admin --history "$1" --output-as xml | grep -q 'status="success"'; }

# await COMMAND... repeats a command for up to a minute, until it succeeds.
await() {
    for _ in $(seq 60); do
        if "$@"; then return 0; fi
        sleep 1
    done
    return 1
}

# The CIB

add() { cibadmin --create --scope "$1" --xml-pipe; }
settle() { timeout 60 crm_resource --wait; }

# configure merges the sections on stdin into the configuration, in one change.
configure() {
    echo "<configuration>$(cat)</configuration>" | cibadmin --modify --allow-create --scope configuration --xml-pipe
}

restore_cib() {
    if ! cibadmin --query --scope configuration | cmp -s - $SAVED_CIB; then
        cibadmin --replace --scope configuration --xml-file $SAVED_CIB
        settle
    fi
}

# forget_node NAME removes a remote node whose resource was deleted.
forget_node() {
    crm_node --force --remove "$1"
    cibadmin --delete-all --force --xpath "//node_state[@id='$1']"
}

# relocate RESOURCE NODE moves a resource and leaves no constraint.
relocate() {
    runs_on "$1" "$2" || crm_resource --resource "$1" --move --node "$2"
    settle
    crm_resource --resource "$1" --clear
    settle
}

# nvset ELEMENT ID NAME=VALUE... prints a set of name-value pairs.
nvset() (
    element=$1 id=$2
    shift 2
    echo "<$element id=\"$id\">"
    for pair; do echo "<nvpair id=\"$id-${pair%%=*}\" name=\"${pair%%=*}\" value=\"${pair#*=}\"/>"; done
    echo "</$element>"
)
params() ( id=$1; shift; nvset instance_attributes "$id-params" "$@" )
meta() ( id=$1; shift; nvset meta_attributes "$id-meta" "$@" )

# primitive ID CLASS[:PROVIDER]:TYPE [ATTRIBUTE SETS [OPERATIONS]] prints a resource, by default with a monitor.
primitive() (
    agent=$(echo "$2" | sed -E 's/^ocf:([^:]+):/ocf" provider="\1:/; s/:/" type="/')
    monitor="<op id=\"$1-monitor\" name=\"monitor\" interval=\"5s\" timeout=\"100s\"/>"
    echo "<primitive id=\"$1\" class=\"$agent\">${3:-}<operations>${4:-$monitor}</operations></primitive>"
)

# prefers RESOURCE NODE [SCORE] prints a location constraint.
prefers() { echo "<rsc_location id=\"location-$1-$2\" rsc=\"$1\" node=\"$2\" score=\"${3:-50}\"/>"; }

# The system

as_operator() { runuser -u ec2-user -- sudo "$@"; }

# save FILE keeps a copy of a file, and restore FILE puts the copy back.
save() { mkdir -p /root/saved; cp -a --parents "$1" /root/saved; }
restore() { cp -a "/root/saved$1" "$1"; }

# script PATH writes stdin to an executable file.
script() { mkdir -p "${1%/*}"; cat >"$1"; chmod 755 "$1"; }

# unit NAME writes stdin to a systemd service.
unit() { cat >"/etc/systemd/system/$1.service"; systemctl daemon-reload; }
remove_unit() { systemctl stop "$1"; rm "/etc/systemd/system/$1.service"; systemctl daemon-reload; }

# A practice node boots in a second, and would rejoin before the others have learned that it was fenced.
delay_boot() {
    mkdir -p /etc/systemd/system/corosync.service.d
    printf '[Service]\nExecStartPre=/bin/sleep 14\n' >/etc/systemd/system/corosync.service.d/delay.conf
    systemctl daemon-reload
}
undelay_boot() { rm -r /etc/systemd/system/corosync.service.d; systemctl daemon-reload; }

# install_packages PACKAGE... installs missing packages, and neither starts nor enables their services and timers.
install_packages() {
    if dpkg --status "$@" >/dev/null 2>&1; then return 0; fi
    find /etc/systemd/system/*.target.wants -type l >/root/enabled-units
    printf '#!/bin/sh\nexit 101\n' | script /usr/sbin/policy-rc.d
    export DEBIAN_FRONTEND=noninteractive
    apt-get install -qq --no-install-recommends "$@" ||
        { apt-get update -qq && apt-get install -qq --no-install-recommends "$@"; }
    rm /usr/sbin/policy-rc.d
    for link in $(find /etc/systemd/system/*.target.wants -type l | grep -vxFf /root/enabled-units); do
        systemctl disable --quiet "${link##*/}"
    done
}

# clear_logs removes the traces of earlier cases. The DC keeps its latest scheduler input, which is the present state.
clear_logs() {
    systemctl reset-failed
    journalctl --quiet --rotate
    rm -f /var/log/journal/*/*@*.journal* /var/lib/pacemaker/cib/cib-*.raw* /var/lib/pacemaker/cores/core*
    rm -f /var/lib/corosync/fdata*
    find /var/log -path /var/log/journal -prune -o -type f -size +0 -exec truncate --size 0 {} +
    first=1
    if is_dc; then first=2; fi
    ls -t /var/lib/pacemaker/pengine/pe-*.bz2 2>/dev/null | tail -n +$first | xargs rm -f
}
