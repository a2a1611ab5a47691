#!/bin/sh
# The programs that sandbox.py replaces. Each label at the start of a line becomes a link to this file.
record() { { printf '%s\0' "$@" && printf '\1'; } >>/calls; }
program=${0##*/}
database=/etc/corosync/qdevice/net/nssdb
case $program in
crm_attribute | crm_resource | stonith_admin | cibadmin | corosync-cfgtool | kill) record "$program" "$@" ;;
corosync-quorumtool) case $1 in -e | -v) record "$program" "$@" ;; *) echo "Quorate: Yes" ;; esac ;;
corosync-cmapctl) if [ "$1" = -s ]; then record "$program" "$@"; else [ -e "/run/cmap/$2" ]; fi ;;
logger | sync | sleep | journalctl | corosync | corosync-qdevice | fence_ipmilan | sbd | dpkg-deb | bash) ;;
unshare) exit 1 ;;
flock) case "$*" in *"-s /run/corotui/lock"*) [ ! -e /run/locked ] ;; *) [ "$2" != /run/corotui/lock ] ;; esac ;;
corosync-keygen) { sha256sum /etc/corosync/authkey; yes; } 2>/dev/null | head -c 256 >"$3" ;;
systemd-run) record "$program" "$@" ;;
nft)
    case "$1 $2" in
    "list table") [ -e /run/nft-table ] ;;
    "delete table") rm /run/nft-table && record nft ;;
    "-f -") cat >/run/nft-table && record nft ;;
    esac
    ;;
systemctl)
    case $1 in -q | --runtime) shift ;; esac
    for unit; do :; done
    case $1 in
    is-enabled) if [ -e "/etc/enabled/$unit" ]; then echo enabled; else echo disabled && exit 1; fi ;;
    is-active) if [ -e "/run/active/$unit" ]; then echo active; else echo inactive && exit 3; fi ;;
    is-failed) exit 1 ;;
    enable) : >"/etc/enabled/$unit" && { [ "$2" != --now ] || record systemctl start "$unit"; } ;;
    disable) rm -f "/etc/enabled/$unit" && { [ "$2" != --now ] || record systemctl stop "$unit"; } ;;
    show)
        echo LoadState=loaded
        if [ -e "/run/active/${2%.service}" ]; then echo ActiveState=active; else echo ActiveState=inactive; fi
        ;;
    list-jobs | reset-failed | daemon-reload | cat | mask | unmask) ;;
    *) record systemctl "$@" ;;
    esac
    ;;
certutil) echo "Cluster Cert" ;;
corosync-qnetd-certutil) echo signed >"/etc/corosync/qnetd/nssdb/cluster-$5.crt" ;;
corosync-qdevice-net-certutil)
    case $1 in
    -i) mkdir -p $database && echo certificates >$database/cert9.db ;;
    -r) echo request >$database/qdevice-net-node.crq ;;
    -M) echo key | tee $database/key4.db >$database/qdevice-net-node.p12 ;;
    -m) echo key >$database/key4.db ;;
    esac
    ;;
apt-cache) printf ' corosync | %s | main\n' 3.1.7-2 3.1.7-1 ;;
dpkg) [ "$1" != --compare-versions ] || exec /usr/bin/dpkg "$@" ;;
dpkg-query)
    read -r version </var/lib/corosync-version
    case "$*" in
    *source:Package*) echo "ii  corosync corosync $version" ;;
    *Package*Version*) echo "ii  corosync $version" ;;
    *Version*) echo "$version" ;;
    esac
    ;;
apt-get)
    case " $* " in
    *" -v "*) echo "apt 3.0.3 (amd64)" ;;
    *" -s "* | *download*) ;;
    *" corosync=3.1.7-2 "*) echo 3.1.7-2 >/var/lib/corosync-version ;;
    */kept/corosync.deb*) echo 3.1.7-1 >/var/lib/corosync-version ;;
    esac
    ;;
esac
