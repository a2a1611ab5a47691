# Prints the log lines that can be events. Arguments: the age of the oldest line in seconds, the maximum number of
# lines per log, and the syslog tags. The caller sets `mark` (starts a section) and `phrases` (one per line).
shift
age=$1
most=$2
shift 2
part() { printf '\n%s %s\n' "$mark" "$*"; }
part clock "$(date '+%s %z')" "$(id -u)"

# corotui's own commands contain a random marker. They are frequent and long.
relevant() { grep -a $1 -F -e "$phrases" | grep -a -v 'COMMAND=.*corotui-[0-9a-f]\|: (command continued) '; }

# Keeps one line in 10 s of a flood, and other units' lines only if an event follows them closely.
thin_out() {
    awk '
        /^-- / { count = 0; print; next }
        /Retransmit List|retry [0-9]|Digest does not|Unable to decrypt|invalid digest/ {
            if ($1 - flood < 10) next
            flood = $1
        }
        $3 == "systemd[1]:" && $4 ~ /^St(arting|arted|opping)$/ && !/[Cc]orosync|[Pp]acemaker|sbd|fencing|dlm/ {
            if (!/[Ss]ession|user@|user-runtime|User (Manager|Runtime)/) held[count++ % 8] = $0
            next
        }
        {
            for (i = count > 8 ? count - 8 : 0; i < count; i++) if ($1 - held[i % 8] < 120) print held[i % 8]
            count = 0
            print
        }'
}

read_files=yes
if [ -d /run/systemd/system ] && command -v journalctl >/dev/null; then
    part boots
    # Some versions ignore --utc in this listing.
    boots=$(export TZ=UTC; limit 60 journalctl --list-boots --no-pager 2>/dev/null)
    printf '%s\n' "$boots"
    # Any user can log with any tag, so accept the daemons' tags only from root and from Pacemaker's user.
    matches=
    for tag; do matches="$matches SYSLOG_IDENTIFIER=$tag"; done
    matches="$matches _UID=0 _UID=$(id -u hacluster 2>/dev/null || echo 0) + _TRANSPORT=kernel + SYSLOG_IDENTIFIER=sudo"
    part journal
    { limit 100 journalctl --no-pager -o short-unix --since="-${age}s" $matches 2>/dev/null || echo "$mark failed"; } |
        relevant | thin_out | tail -n "$most"
    if ls /var/log/journal/*/*.journal >/dev/null 2>&1; then
        # The files can be older than a journal that was rotated, but not than the installation.
        oldest=$(date -u +%s -d "$(printf '%s\n' "$boots" | grep -o -m 1 '[0-9]\{4\}-[0-9-]* [0-9:]*' | head -n 1)")
        installed=$(date +%s -r /etc/machine-id)
        if [ "$oldest" -le $(($(date +%s) - age)) ] || [ "$oldest" -le $((installed + 86400)) ]; then
            # With "to_syslog: no", corosync's lines are only in its own file.
            [ -z "$(limit 10 journalctl -q -n 1 SYSLOG_IDENTIFIER=corosync)" ] || read_files=
        fi
    else
        part volatile
    fi 2>/dev/null
fi

if [ -n "$read_files" ]; then
    cd /var/log && for file in $(find syslog* messages* auth.log* secure* pacemaker.log* pacemaker/pacemaker.log* \
        corosync/corosync.log* cluster/corosync.log* -prune -type f -mmin "-$((age / 60 + 1))" 2>/dev/null); do
        [ -r "$file" ] || continue
        part file "/var/log/$file"
        case $file in
            *.gz) gzip -dc "$file" ;;
            *.xz) xz -dc "$file" ;;
            *.bz2) bzip2 -dc "$file" ;;
            *.zst) zstd -dc "$file" ;;
            *) cat "$file" ;;
        esac 2>/dev/null | relevant -n | tail -n "$most"
    done
fi

part nodes
grep -E '^[[:space:]]*(node[[:space:]]*\{|(name|nodeid|ring0_addr):)' /etc/corosync/corosync.conf 2>/dev/null
part history
[ -z "$(daemon_pids pacemakerd)" ] || limit 5 stonith_admin --history '*' --output-as=xml 2>/dev/null
part end
