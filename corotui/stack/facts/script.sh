# Collects a node's facts in one round trip. POSIX sh, read-only. `section`, `limit`, `service_state` and `processes`
# are defined in ssh/functions/. The arguments are the host names to resolve.

ETC=/etc SYS=/sys
# Programs and packages needed by the prerequisite checks.
programs="pacemakerd crm_mon corosync-cmapctl corosync-cfgtool corosync-quorumtool corosync-keygen corosync-objctl gcc cc make autoconf \
    automake libtool pkg-config groff rpmbuild rpm dpkg-deb apt-get dnf yum zypper curl wget tar gzip xz git \
    sha256sum python3 perl nft iptables firewall-cmd ufw chronyc timedatectl systemctl ip ss ifconfig createrepo_c \
    createrepo cpio dpkg-buildpackage systemd-run runuser tcpdump ping pcs crm"
packages="corosync corosynclib libcorosync4 corosync-libs libknet1 libqb0 libqb100 libqb libknet1-crypto-nss-plugin \
    libknet1-crypto-openssl-plugin pacemaker pcs crmsh chrony ntp libc6-dev glibc-devel build-essential gcc make \
    pkg-config pkgconf pkgconf-pkg-config pkgconfig groff groff-full rpm rpm-build createrepo-c createrepo_c libtool \
    autoconf automake libqb-dev libknet-dev libnss3-dev zlib1g-dev libxml2-utils libssl-dev liblzma-dev libqb-devel \
    libknet1-devel libknet-devel nss-devel mozilla-nss-devel zlib-devel systemd-devel libsystemd-dev openssl-devel \
    libopenssl-devel libxml2-devel bzip2-devel"

have() { command -v "$1" >/dev/null 2>&1; }

who() {
    number=0 user=root
    [ -O / ] || { number=$(answer_of 3 id -u) && user=$(answer_of 3 id -un); }
    printf 'user %s\nuid %s\neuid %s\n' "${SUDO_USER:-$user}" "${SUDO_UID:-$number}" "$number"
    read -r host </proc/sys/kernel/hostname
    read -r kernel </proc/sys/kernel/osrelease
    read -r boot </proc/sys/kernel/random/boot_id
    printf 'hostname %s\nkernel %s\nboot %s\n' "$host" "$kernel" "$boot"
}

release() {
    for name in os-release redhat-release system-release SuSE-release debian_version; do
        [ -r "$ETC/$name" ] || continue
        while read -r line || [ -n "$line" ]; do printf '%s:%s\n' "$name" "$line"; done <"$ETC/$name"
    done
}

programs() {
    for program in $programs; do
        have "$program" && printf '%s ' "$program" && command -v "$program"
    done
}

# shellcheck disable=SC2086
packages() {
    # Both tools fail for each package that is not installed. The query of dpkg itself shows that the database is readable.
    ! have dpkg-query || accepting 1 answer_of 5 dpkg-query -W -f='${Package} ${Version} ${Status}\n' dpkg $packages
    ! have rpm || accepting any answer_of 8 rpm -q --qf '%{NAME} %{VERSION}-%{RELEASE} rpm\n' $packages
}

# The DISA STIG for RHEL requires localpkg_gpgcheck.
signature_rule() {
    have dnf || have yum || return 0
    grep -qsiE '^localpkg_gpgcheck *= *(1|true|yes|on)' "$ETC/dnf/dnf.conf" "$ETC/yum.conf" "$ETC"/dnf/libdnf5.conf.d/*.conf &&
        echo localpkg_gpgcheck
}

version() {
    path=$(command -v corosync) || return
    echo "path $path"
    program_version 5 corosync -v 2>&1
}

# Read one byte more than the size limit, so that an oversized file can be detected.
conf() { [ -f "$ETC/corosync/corosync.conf" ] && head -c 262145 "$ETC/corosync/corosync.conf"; }

file() { [ -e "$1" ] && stat -L -c 'stat %s %a %U %G' "$1"; }

authkey() { file "$ETC/corosync/authkey" && [ -f "$ETC/corosync/authkey" ] && key_sum; }

# Only root can read the key.
key_sum() { [ ! -r "$ETC/corosync/authkey" ] || answer_of 5 sha256sum <"$ETC/corosync/authkey"; }

# Debian's package ships a single-node corosync.conf; print dpkg's checksum of it. In every release, that file begins
# with a reference to the manual page.
sample() {
    [ -f "$ETC/corosync/corosync.conf" ] || return
    case $(head -c 20 "$ETC/corosync/corosync.conf") in "# Please read the "*) ;; *) return ;; esac
    accepting "1 127" limit 5 dpkg-query -W -f='${Conffiles}\n' corosync | sed -n 's#^ /etc/corosync/corosync.conf #packaged #p'
}

# An enabled sbd.service, for example, makes itself a requirement of corosync with such a link.
unit_settings() {
    unit=$ETC/systemd/system/corosync.service
    if [ -L "$unit" ]; then drop_ins; else drop_ins "$unit"; fi
    for link in "$unit".requires/*; do
        [ ! -L "$link" ] || echo "$unit.requires: Requires=${link##*/}"
    done
}

# if_new COMMAND: read what a start of corosync would use. A node that runs a cluster has shown that already.
if_new() {
    first=
    [ ! -f "$ETC/corosync/corosync.conf" ] || read -r first <"$ETC/corosync/corosync.conf"
    case $first in "# Please read the "*) ;; *) [ -z "$corosync_pids" ] || return 0 ;; esac
    "$1"
}

libraries() {
    have ldconfig || return 0
    answer_of 3 ldconfig -p | while read -r name path; do
        case $name in
        libknet.so.1 | libqb.so.100 | libcorosync_common.so.4 | libcmap.so.4 | libcpg.so.4) echo "library $name ${path##*=> }" ;;
        esac
    done
}

# Only root can read sshd's configuration. A block that matches the client's address is not evaluated.
ssh_sessions() {
    [ -O / ] && have sshd || return 0
    answer_of 3 sshd -T -C "user=${SUDO_USER:-root},host=localhost,addr=127.0.0.1" | grep '^maxsessions ' || :
}

startup() {
    [ ! "$ETC/systemd/system/pacemaker.service" -ef /dev/null ] || echo pacemaker-masked
    remote_node && echo pacemaker-remote
    for path in "$ETC/corosync" /var/lib/corosync; do
        [ -d "$path" ] || ! { [ -e "$path" ] || [ -L "$path" ]; } || echo "wrong-type $path"
    done
    for path in "$ETC/corosync/corosync.conf" "$ETC/corosync/authkey"; do
        if [ -f "$path" ]; then
            # Root's access to a file fails only if the file is immutable or on a read-only mount.
            [ -w "$path" ] || [ ! -O / ] || [ ! -w "$ETC/corosync" ] || echo "locked $path"
        elif [ -e "$path" ]; then
            echo "wrong-type $path"
        fi
    done
    for path in "$ETC/default/corosync" "$ETC/sysconfig/corosync"; do
        [ ! -f "$path" ] || while read -r line || [ -n "$line" ]; do
            case ${line%%=*} in
            COROSYNC_OPTIONS | COROSYNC_MAIN_CONFIG_FILE | COROSYNC_TOTEM_AUTHKEY_FILE) printf 'variable %s %s\n' "$path" "$line" ;;
            esac
        done <"$path"
    done
}

# Succeed if Pacemaker Remote runs or starts at boot. The kernel shortens the name of its process.
remote_node() {
    [ ! -e "$ETC/systemd/system/multi-user.target.wants/pacemaker_remote.service" ] || return 0
    for process in "$PROC"/[0-9]*; do
        read -r name <"$process/comm" || continue
        # A bundle runs the daemon in a container.
        case $name in pacemaker[-_]remot) [ ! "$process/root/." -ef / ] || return 0 ;; esac
    done 2>/dev/null
    return 1
}

# Compare the daemon that the unit starts, and the tools beside it, with those that commands find.
service_program() {
    [ -d /run/systemd/system ] && have corosync || return 0
    # Without a unit, old releases of systemd print an empty ExecStart, and new ones print none.
    found=$(answer_of 5 systemctl show corosync -p Id -p ExecStart)
    case $found in *" path=/"*) ;; *) return 0 ;; esac
    program=${found##* path=}
    program=${program%% *}
    [ -x "$program" ] || { echo "missing $program" && return; }
    case $program in */sbin/corosync | */bin/corosync) ;; *) return 0 ;; esac # an init script or a wrapper
    found=${found##*"argv[]="}
    found=${found%% ;*}
    printf 'arguments %s\n' "${found#"${found%% *}"}"
    for name in corosync corosync-cmapctl corosync-cfgtool corosync-quorumtool; do
        own=${program%/*}/$name
        path=$(command -v "$name") && [ -e "$own" ] && [ ! "$path" -ef "$own" ] && echo "shadowed $path $own"
    done
    return 0
}

addresses() {
    answer_of 5 ip -d -o link && answer_of 5 ip -o addr
}

# Speed, carrier changes, bus address and LLDP switch name of each interface. Reading sysfs needs no extra process.
links() {
    for folder in "$SYS"/class/net/*; do
        [ -r "$folder/speed" ] || continue
        speed=
        read -r speed <"$folder/speed"
        echo "${folder##*/} speed ${speed:--}"
        read -r changes <"$folder/carrier_changes" && echo "${folder##*/} changes $changes"
        [ -d "$folder/device" ] && (cd -P "$folder/device" && echo "${folder##*/} device ${PWD##*/}")
    done
    have lldpctl || return 0
    accepting any limit 3 lldpctl -f keyvalue | sed -n 's/^lldp\.\([^.=]*\)\.chassis\.name=/\1 switch /p'
}

# IPv4 routes (the limit is enough for any host that is not a router) and IPv6 default routes.
routes() {
    limit 3 ip -o route | head -n 1000
    accepting any limit 2 ip -o -6 route show default # fails without IPv6
}

# Each line begins with the index of the name; 0 is the node's own. A single getent call prints each name next to its
# first address. If any name fails, look them all up separately in parallel, so that a dead resolver times out only
# once.
names() {
    set -- "$host" "$@"
    if found=$(accepting "2 124" answer_of 4 getent ahosts "$@"); then
        printf '%s\n' "$found" | awk 'NF > 2 { names++ } { print names - 1, $0 }'
    else
        number=0
        for name; do
            accepting 2 answer_of 4 getent ahosts "$name" | sed "s/^/$number /" &
            number=$((number + 1))
        done
    fi
    accepting "any 127" limit 4 hostname -f | sed 's/^/fqdn /' &
    wait
}

# corosync uses only UDP. Listing TCP sockets as well would double the time on a large host.
ports() {
    found=$(answer_of 4 ss -ulnpe)
    printf '%s\n' "$found"
    case $found in *')) uid:'*) ;; *) return 0 ;; esac
    users=$(printf '%s\n' "$found" | sed -n 's/.*)) uid:\([0-9]*\) ino:.*/\1/p' | sort -u | head -n 20)
    # shellcheck disable=SC2086
    [ -z "$users" ] || accepting 2 limit 2 getent passwd $users | sed 's/^/user /'
}

# Since firewalld 2.3.4, firewall-cmd waits 10 s for a daemon that is not running, so look for the process first. With
# hidepid, a user other than root sees neither that process nor process 1.
firewalld() {
    have firewall-cmd || return 127
    if [ -r "$PROC/1/comm" ] && ! grep -qsx firewalld "$PROC"/[0-9]*/comm; then
        echo "not running"
        return 0
    fi
    # 252 means that the daemon is not running (firewall-cmd(1)).
    accepting 252 answer_of 6 firewall-cmd --state 2>&1 && answer_of 6 firewall-cmd --list-all-zones
}

# rules COMMAND...: print the command's output, up to the size limit, and its exit code.
rules() {
    { limit 5 "$@"; echo "# rc $?"; } | head -c 65536
}

# An empty ruleset looks like an nft that prints nothing.
nftables() {
    have nft || return 0
    found=$(rules nft list ruleset)
    printf '%s\n' "$found"
    [ "$found" != "# rc 0" ] || answer_of 2 nft --version >/dev/null
}

# Versions before 1.8 name no backend, and have only the legacy one.
iptables_backend() {
    backend=
    have iptables || return 0
    found=$(answer_of 5 iptables -V) || return
    case $found in *nf_tables*) backend=nf_tables ;; *) backend=legacy ;; esac
    echo "$backend"
}

# filter_table NAMES TOOL: print the filter table, the only one that is evaluated. With the legacy backend, skip it if it
# is not loaded, because querying it would load it. A query of the nftables backend creates no table. That backend is
# needed only without nft, which lists the same rules.
filter_table() {
    if [ "$backend" != nf_tables ] || have nft; then
        [ -e "$PROC/net/$1" ] && grep -qx filter "$PROC/net/$1" || return
    fi
    echo "# $2"
    rules "$2-save" -t filter
}

synchronised() {
    [ ! -d /run/systemd/system ] || accepting 127 answer_of 3 timedatectl status
    accepting "any 127" limit 3 chronyc -n tracking # fails if another daemon keeps the time
}

# Print a df row for each directory that corosync writes to, marked "rw", or "ro" if not even root can write to it.
free_space() {
    places="/etc/corosync /var/lib/corosync /var/log /dev/shm /tmp /var/tmp"
    set --
    for path in $places; do
        while [ ! -d "$path" ]; do
            path=${path%/*}
            path=${path:-/}
        done
        set -- "$@" "$path"
    done
    if found=$(answer_of 4 df -Pk "$@"); then
        printf '%s\n' "$found" | {
            read -r _
            for path in $places; do
                mode=rw
                [ -w "$1" ] || [ ! -O / ] || mode=ro
                read -r row && echo "$path $mode $row"
                shift
            done
        }
    fi
}

disks() {
    free_space
    for path in /var/lib/corosync /var/log/corosync /var/log/cluster; do [ ! -d "$path" ] || echo "directory $path"; done
}

selinux() {
    read -r enforce <"$SYS/fs/selinux/enforce" || [ -n "$enforce" ] || return
    if [ "$enforce" = 1 ]; then echo enforcing; else echo permissive; fi
}

# Proxmox VE mounts its replicated files, including corosync.conf, at /etc/pve (pmxcfs(8)). After one failed read,
# nothing else is read there.
pmxcfs() {
    found=$(pmxcfs_state)
    printf '%s\n' "$found"
    ! printf '%s\n' "$found" | grep -q '^shared ' || readable=yes
    pmxcfs_contents 2>/dev/null
}

shared_conf() {
    found=$(pve_limit 3 head -c 262145 "$ETC/pve/corosync.conf" && echo .) && [ "$found" != . ] || return
    printf %s "${found%.}" | answer_of 3 base64
}

# Detect other cluster management tools. pcsd stores its clusters in /var/lib/pcsd. crmsh writes a log of its actions.
managers() {
    if [ -n "$proxmox" ]; then
        echo proxmox
        [ -z "$readable" ] || ! pve_limit 2 grep -qs '^[a-z]' "$ETC/pve/ha/resources.cfg" || echo proxmox-ha
    fi
    [ ! -d /var/lib/pcsd ] || ! accepting "3 4" limit 5 systemctl -q is-active pcsd || echo pcsd
    [ ! -s /var/log/crmsh/crmsh.log ] || echo crmsh
}

# The resources and the nodes of the configuration with which Pacemaker would start. Their parameters can be secret.
stored_cib() {
    [ ! -r /var/lib/pacemaker/cib/cib.xml ] ||
        accepting 1 answer_of 5 grep -m 200 -oE '<(primitive|node) [^>]*' /var/lib/pacemaker/cib/cib.xml
}

# The cloud metadata service. It is contacted only if the firmware identifies a cloud, without proxies or redirects.
METADATA=http://169.254.169.254

# metadata HEADER PATH...: print each response, followed by a line `@@ URL STATUS`. If the first path responds, one curl
# call fetches the rest. The header may contain a token, so it is passed on stdin and never as an argument.
metadata() {
    header=$1
    fetch_metadata 2 "$2" || return
    shift 2
    [ $# -eq 0 ] || fetch_metadata 4 "$@"
}

fetch_metadata() {
    most=$1
    shift
    {
        printf 'header = "%s"\nwrite-out = "\\n@@ %%{url_effective} %%{http_code}\\n"\n' "$header"
        for path; do printf 'url = "%s/%s"\n' "$METADATA" "$path"; done
    } | accepting "any 127" limit "$most" curl -q -s -g -m 1 --noproxy '*' -K -
}

# MAC addresses of the physical interfaces, used in EC2 metadata paths.
macs() {
    for folder in "$SYS"/class/net/*; do
        [ -e "$folder/device" ] && read -r mac <"$folder/address" && echo "$mac"
    done | head -n 8
}

ec2() {
    # Request a session token. A service without tokens (IMDSv1) is not queried.
    key=$(accepting "any 127" limit 2 curl -q -sf -m 1 --noproxy '*' -X PUT -H 'X-aws-ec2-metadata-token-ttl-seconds: 60' \
        $METADATA/latest/api/token)
    [ -n "$key" ] || return
    base=latest/meta-data
    set -- $base/instance-id $base/instance-type $base/placement/region $base/security-groups
    for mac in $(macs); do
        for item in subnet-id subnet-ipv4-cidr-block security-group-ids local-ipv4s; do
            set -- "$@" "$base/network/interfaces/macs/$mac/$item"
        done
    done
    metadata "X-aws-ec2-metadata-token: $key" "$@"
}

# One in 4,096 random UUIDs also begins with "ec2". On EC2, the serial number is the UUID, in either case.
is_ec2_uuid() {
    case $1 in [Ee][Cc]2*) ;; *) return 1 ;; esac
    [ -r "$SYS/class/dmi/id/product_serial" ] && read -r serial <"$SYS/class/dmi/id/product_serial" || return 1
    [ "$(echo "$serial" | tr A-F a-f)" = "$(echo "$1" | tr A-F a-f)" ]
}

# Request only the listed items, because the full metadata document may contain passwords and startup scripts.
cloud() {
    vendor= product= tag= uuid=
    for source in sys_vendor product_name chassis_asset_tag product_uuid bios_version; do
        [ -r "$SYS/class/dmi/id/$source" ] && read -r value <"$SYS/class/dmi/id/$source" || continue
        echo "dmi $value"
        case $source in
        sys_vendor) vendor=$value ;;
        product_name) product=$value ;;
        chassis_asset_tag) tag=$value ;;
        product_uuid) uuid=$value ;;
        bios_version) case $value in *.amazon) vendor="Amazon EC2" ;; esac ;;
        esac
    done
    ! is_ec2_uuid "$uuid" || vendor="Amazon EC2"
    [ -r "$SYS/hypervisor/uuid" ] && read -r value <"$SYS/hypervisor/uuid" && case $value in ec2*) vendor="Amazon EC2" ;; esac
    case "$vendor/$product/$tag" in
    "Amazon EC2"/*)
        echo "provider ec2"
        ec2
        ;;
    *"/7783-7084-3265-9085-8269-3286-77")
        echo "provider azure"
        base=metadata/instance/compute
        format="api-version=2021-02-01&format=text"
        metadata "Metadata: true" "$base/vmId?$format" "$base/vmSize?$format" "$base/location?$format" \
            "metadata/instance/network?api-version=2021-02-01"
        ;;
    Google/* | */"Google Compute Engine"/*)
        echo "provider google"
        base=computeMetadata/v1/instance
        metadata "Metadata-Flavor: Google" $base/id $base/machine-type $base/zone "$base/network-interfaces/?recursive=true"
        ;;
    "OpenStack Foundation"/* | */"OpenStack Nova"/* | */"OpenStack Compute"/*)
        echo "provider openstack"
        base=latest/meta-data
        metadata "Accept: */*" $base/instance-id $base/instance-type $base/placement/availability-zone $base/security-groups \
            openstack/latest/network_data.json
        ;;
    Hetzner/*)
        echo "provider hetzner"
        base=hetzner/v1/metadata
        metadata "Accept: */*" $base/instance-id $base/region $base/private-networks
        ;;
    DigitalOcean/*)
        echo "provider digitalocean"
        base=metadata/v1
        set -- $base/id $base/region
        for interface in private public; do
            for item in mac ipv4/address ipv4/netmask anchor_ipv4/address; do
                set -- "$@" "$base/interfaces/$interface/0/$item"
            done
        done
        metadata "Accept: */*" "$@"
        ;;
    */OracleCloud.com) echo "provider oracle" ;;
    */"Alibaba Cloud ECS"/*) echo "provider alibaba" ;;
    Vultr/*) echo "provider vultr" ;;
    Scaleway/*) echo "provider scaleway" ;;
    esac
}

has_pmxcfs() { is_proxmox || pmxcfs_mount; }

# The first argument is the script's name, for process lists. "identity" selects only the facts that locate the nodes,
# and "basics" only those that an everyday action needs.
if [ "$1" = identity ]; then
    shift
    section who who
    section conf conf
    section conf-file file "$ETC/corosync/corosync.conf"
    section addresses addresses
    section names names "$@"
    ! has_pmxcfs || section pmxcfs pmxcfs
    exit
fi
if [ "$1" = basics ]; then
    section who who
    section version version
    ! has_pmxcfs || section managers echo proxmox
    exit
fi
shift
section begin date +%s.%N
# This comes before all tools. If one of them uses up the script's time, a plan must still protect /etc/pve.
proxmox= readable=
if has_pmxcfs; then
    proxmox=yes
    section proxmox echo proxmox
fi
section who who
section machine answer_of 3 uname -m
section release release
section programs programs
section packages packages
section signature-rule signature_rule
section version version
section service service_state
section processes processes
section conf conf
section conf-file file "$ETC/corosync/corosync.conf"
section authkey authkey
section sample sample
section drop-ins unit_settings
section startup if_new startup
section libraries if_new libraries
section service-program if_new service_program
section sshd if_new ssh_sessions
section addresses addresses
section links links
section routes routes
section names names "$@"
section ports ports
section firewalld firewalld
section ufw accepting 127 answer_of 6 ufw status verbose
section nftables nftables
section iptables-backend iptables_backend
section iptables filter_table ip_tables_names iptables
section ip6tables filter_table ip6_tables_names ip6tables
section synchronised synchronised
section disks disks
section selinux selinux
if [ -n "$proxmox" ]; then
    section pmxcfs pmxcfs
    [ -z "$readable" ] || section shared-conf shared_conf
fi
section managers managers
section stored-cib stored_cib
section cloud cloud
section end date +%s.%N
