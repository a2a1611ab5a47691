# Prints what the files of PostgreSQL instances show. It only reads, and does so with the rights of their owner.
# Each instance has seven arguments: RESOURCE USER BINDIR DATADIR PGDATA LOCK-FILE RECOVERY-TEMPLATE.

# Up to PostgreSQL 11, the settings of a standby are in the template of recovery.conf.
READ='
export LC_ALL=C
cd "$2" && [ -e global/pg_control ] || exit
"$1/pg_controldata" . || { echo "failed: pg_controldata"; exit 0; }
! "$1/pg_ctl" -D . status >/dev/null || echo "running: yes"
[ ! -f backup_label ] || echo "copied: yes"
[ -z "$4" ] || [ ! -f "$4" ] || echo "locked: yes"
wal=pg_wal
[ -d $wal ] || wal=pg_xlog
ls $wal | grep -E "^[0-9A-F]{24}\$" | tail -n 1 | sed "s/^/newest: /"
ls $wal | grep -E "^[0-9A-F]{24}\$" | cut -c 9- | sort | head -n 1 | sed "s/^/oldest: /"
for file in $(ls $wal | grep -E "^[0-9A-F]{8}\.history\$" | tail -n 4); do
    head -n 1000 "$wal/$file" | sed "s/^/$file: /"
done
for path in "$PWD" "$PWD/$wal"; do
    df -Pk "$path" | awk -v path="$path" "NR == 2 { print \"free: \" \$4 \" \" path }"
done
sed -n "s/^corotui\.suspended = /suspended: /p" postgresql.auto.conf
! grep -q "^corotui\.from_file = " postgresql.auto.conf || echo "from file: yes"
! grep -q "^synchronous_standby_names = " postgresql.auto.conf || echo "altered: yes"
config=$(sed -n "s/.*config_file=\([^\"]*\)\".*/\1/p" postmaster.opts)
echo "config: $config"
setting() {
    "$1/postgres" -C "$6" -D "$3" ${config:+-c "config_file=$config"} ||
        sed -n "s/^[[:space:]]*$6[[:space:]]*=[[:space:]]*.//p" "$5" | tail -n 1 | sed "s/.[[:space:]]*\$//"
}
setting "$@" primary_conninfo | tr " " "\n" | sed -nE "s/^(host|port|user)=/source \1: /p"
[ -z "$(setting "$@" restore_command)" ] || echo "archive: yes"
"$1/postgres" -C synchronous_standby_names -D "$3" ${config:+-c "config_file=$config"} | sed "s/^/synchronous: /"
exit 0
'

read_files() {
    local user="$1" code
    shift
    accepting "1 2 3" output_of --version 8 chroot --userspec="$user" / sh -c "$READ" sh "$@" 2>/dev/null && return
    code=$?
    # Only a missing control file shows that there is no data. The owner may have lost its access to the directory.
    [ $code != 1 ] && [ $code != 2 ] || [ ! -e "$2/global/pg_control" ] || { echo "failed: access"; code=0; }
    return $code
}

# A unit that systemd runs before Pacemaker may be repairing the data right now.
earlier_jobs() {
    [ -d /run/systemd/system ] || return 0
    limit 3 systemctl list-jobs --no-legend --full | awk '{ print $2 }' |
        grep -Fx -e "$(answer_of 3 systemctl show -p After pacemaker | tr '= ' '\n\n' | grep -v '^corosync')"
}

shift
section jobs earlier_jobs
while [ $# -ge 7 ]; do
    section "data-$1" read_files "$2" "$3" "$4" "$5" "$6" "$7"
    shift 7
done
