# Prints the last runs of the stopped daemons, and the node's profile: one "KIND NAME<TAB>VALUE" per line, for comparison
# with its peers. The arguments are "KIND=NAME" for the units, files, users and programs that failing resources use,
# and for the paths that their errors name.
shift
DAEMONS='corosync corosync-qdevice pacemaker sbd dlm pve-cluster'
named() {
    local kind word
    kind=$1
    shift
    for word; do case $word in "$kind="*) printf '%s\n' "${word#*=}" ;; esac; done
}
units=$(printf '%s.service\n' $DAEMONS; named unit "$@")
programs=$(named program "$@")
paths=$(named file "$@")
quoted=$(named path "$@" | head -n 20)
users=$(named user "$@")
set -f

# last_run DAEMON TAG: print the minute before the last line of a daemon that is not active.
last_run() {
    local entry last since booted
    [ -d /run/systemd/system ] || return 127
    case $(accepting "3 4" answer_of 3 systemctl is-active "$1") in active | reloading) return 125 ;; esac
    journal_responds || return 125
    entry=$(journal_fields "TIME _BOOT_ID" journal_entries 5 -n 1 "UNIT=$1.service" _PID=1)
    last=${entry% *}
    [ -n "$last" ] || return 125
    since=$((last - 60))
    # A fenced node is back within that minute, and the errors of its previous boot may no longer apply.
    booted=$(journal_fields TIME journal_entries 5 "_BOOT_ID=${entry#* }" | head -n 1)
    [ -z "$booted" ] || [ "$booted" -le "$since" ] || since=$booted
    daemon_log "$since" $((last + 2)) "$1" "$2"
}

# unit_facts: print the state of each unit, the users and programs that it needs, and the files that it reads.
unit_facts() {
    [ -d /run/systemd/system ] || return 0
    answer_of 5 systemctl show -p LoadState -p UnitFileState -p FragmentPath -p DropInPaths -p User -p ExecStart \
        -p ExecStartPre -p EnvironmentFiles -p Type -p RemainAfterExit -p Result -- $units | units=$units awk '
        function finish() {
            print "unit " name[number] "\t" (load == "loaded" ? state : load)
            number++
            load = state = ""
        }
        BEGIN { split(ENVIRON["units"], name, "\n"); number = 1 }
        /^$/ { finish() }
        /^LoadState=/ { load = substr($0, 11) }
        /^UnitFileState=/ { state = substr($0, 15) }
        /^(Type|RemainAfterExit|Result)=/ { sub(/=/, "\t"); print "property " name[number] " " $0 }
        /^ExecStartPre=.* code=killed / && $2 ~ /^path=/ { print "property " name[number] " KilledPre\t" substr($2, 6) }
        /^User=./ { print "needs user " substr($0, 6) " " name[number] }
        /^Exec.*path=\// { sub(/^[^{]*\{ path=/, ""); print "needs program " $1 " " name[number] }
        /^(FragmentPath|DropInPaths|EnvironmentFiles)=/ {
            sub(/^[^=]*=/, "")
            for (i = 1; i <= NF; i++) if ($i ~ /^\// && $i !~ /50-pacemaker.conf$/) print "reads file " $i
        }
        END { if (NR) finish() }'
}

# describe_files: read paths, and print the owner, mode and checksum of each. Only small, regular files are read.
describe_files() {
    local list
    list=$(sort -u | grep -v '^/etc/pve' | grep '^/[[:graph:]]*$' | head -n 400)
    [ -n "$list" ] || return 0
    accepting 1 limit 5 stat -L -c "mode %n	%A %U:%G" -- $list
    list=$(accepting 1 limit 5 find -L $list -maxdepth 0 -type f -size -2048k)
    [ -z "$list" ] || answer_of 5 sha256sum -- $list | awk '{ print "content " $2 "\t" $1 }'
}

# describe_path PATH: print the first part of a path that does not exist, and whether its file system is read-only or
# full. This runs as a script of its own under a timeout, because any access to a lost server can block.
DESCRIBE_PATH='
    path=$1 missing=
    while [ -n "$path" ] && [ ! -e "$path" ]; do missing=$path path=${path%/*}; done
    [ ! -L "$missing" ] || missing=$(readlink -m -- "$missing")
    printf "absent %s\t%s\n" "$1" "$missing"
    { df -Pk -- "${path:-/}"; df -Pi -- "${path:-/}"; } |
        awk -v path="$1" -v options="$(findmnt -n -o OPTIONS -T "${path:-/}" | tail -n 1)" "$2"'
VOLUME='$2 ~ /^[1-9]/ { point = $6; if ($4 == 0) state = "full" }
    END { if (options ~ /^ro(,|$)/) state = "read-only"; if (state && point) print "volume " path "\t" state " " point }'
describe_path() { accepting any limit 3 sh -c "$DESCRIBE_PATH" sh "$1" "$VOLUME"; }

# parents PATH...: print the directories above each path. Their modes decide whether a program can reach it.
parents() {
    local path
    for path; do while path=${path%/*} && [ -n "$path" ]; do printf '%s\n' "$path"; done; done
}

# settings FILE...: print the variables and unit settings in files. Only those that cannot be secrets have a value.
settings() {
    accepting "1 2" limit 5 grep -sHE '^(export +)?[A-Z][A-Za-z0-9_]*=' /dev/null "$@" | head -n 400 | awk -F : '
        BEGIN { shown = "^(PCMK_|SBD_|COROSYNC_|DLM_|Assert|Binds|Capab|Cond|CPU|Group|IPAddr|Limit|Memory|Nice"
            shown = shown "|Private|Protect|ReadO|Requi|Restrict|Tasks|Timeout|Type|User|Work)" }
        {
            line = substr($0, length($1) + 2)
            sub(/^export +/, "", line)
            name = substr(line, 1, index(line, "=") - 1)
            print "setting " $1 " " name "\t" (name ~ shown ? substr(line, length(name) + 2, 200) : "set")
        }'
}

packages() {
    if command -v dpkg-query >/dev/null; then
        answer_of 10 dpkg-query -W -f '${db:Status-Abbrev} ${Package} ${Version}\n' | awk '$1 ~ /^.i/ { print $2, $3 }'
    elif command -v rpm >/dev/null; then
        answer_of 10 rpm -qa --qf '%{NAME} %{VERSION}-%{RELEASE}\n'
    fi | programs=$programs awk '
        BEGIN { count = split(ENVIRON["programs"], program, "\n") }
        {
            is_wanted = $1 ~ /corosync|pacemaker|knet|kronosnet|^libqb|^(resource|fence)-agents|^sbd|^dlm|^pve-cluster/
            for (i = 1; i <= count; i++) if (index($1, program[i]) == 1) is_wanted = 1
            if (is_wanted) print "package " $1 "\t" $2
        }'
}

profile() {
    local facts needed read user program path
    # An incomplete profile is not used, so do not wait for each later call of a find that hangs.
    limit 3 find /etc -maxdepth 0 >/dev/null || [ $? != 124 ] || return 124
    facts=$(unit_facts) || return
    printf '%s\n' "$facts" | grep -E '^(unit|property) '
    needed=$(printf '%s\n' "$facts" | sed -n 's/^needs program \(.*\) .*/\1/p')
    set +f
    read=$(printf '%s\n' "$facts" | sed -n 's/^reads file //p'
        for program in $DAEMONS; do ls -d "/etc/default/$program" "/etc/sysconfig/$program"; done)
    set -f
    for user in $users; do accepting 1 limit 3 id -u -- "$user" >/dev/null || [ $? != 1 ] || echo "user $user	missing"; done
    printf '%s\n' "$facts" | grep '^needs ' | while read -r _ kind name unit; do
        if [ "$kind" = user ]; then accepting 1 limit 3 id -u -- "$name" >/dev/null; else [ -e "$name" ]; fi
        [ $? != 1 ] || echo "$kind $name $unit	missing"
    done
    {
        printf '%s\n' $needed $read "$paths" /etc/hosts /etc/dlm/dlm.conf /etc/pacemaker/authkey /var/lib/corosync
        printf '%s\n' $quoted
        parents $quoted
        accepting 1 limit 3 find /etc/corosync/uidgid.d /etc/corosync/service.d -maxdepth 1 -type f
        for program in $programs; do
            accepting 1 limit 3 find "/etc/$program" -maxdepth 3 ! -type d | sort | head -n 100
        done
    } | describe_files
    for path in $quoted; do
        case $path in /etc/pve | /etc/pve/*) ;; *) describe_path "$path" || [ $? != 124 ] || break ;; esac
    done
    settings $read
    packages
    limit 3 ip route show | head -n 100 | sed -E 's/ (src|metric|proto|scope) \S+//g; s/ +$//; s/.*/route &\tpresent/'
    answer_of 3 ip rule show | head -n 50 | sed -E 's/^[0-9]+:\s*//; s/.*/rule &\tpresent/'
    cd /proc/sys && grep -s '' net/ipv4/ip_nonlocal_bind net/ipv4/ip_unprivileged_port_start net/core/rmem_max \
        net/core/wmem_max net/ipv4/conf/all/rp_filter net/ipv4/conf/all/arp_ignore net/ipv4/conf/all/arp_filter \
        net/ipv6/conf/all/disable_ipv6 kernel/sched_rt_runtime_us kernel/shmmax kernel/osrelease vm/nr_hugepages \
        vm/overcommit_memory | sed 's/:/\t/; s/^/sysctl /; s,/,.,g'
    ! command -v getenforce >/dev/null || echo "mode SELinux	$(getenforce)"
    return 0
}

for daemon in $DAEMONS; do
    case $daemon in pacemaker) tag=pacemakerd ;; pve-cluster) tag=pmxcfs ;; dlm) tag=dlm_controld ;; *) tag=$daemon ;; esac
    section "$daemon" last_run "$daemon" "$tag"
done
section profile profile
