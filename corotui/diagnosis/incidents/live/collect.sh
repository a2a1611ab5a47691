# Prints the log lines that can be events. Arguments: the age of the oldest line in seconds, the maximum number of
# lines per log, and the syslog tags. The caller sets `mark` (starts a section), `phrases` (one per line) and
# `own_attributes`.
shift
age=$1
most=$2
shift 2
tags=$*
part() { part=$1; printf '\n%s %s\n' "$mark" "$*"; }
# `limit` reports a timeout on descriptor 3, in the middle of the current section.
exec 3>&1
frames=3
uid=0
[ -O / ] || uid=$(answer_of 3 id -u) || uid=1
part clock "$(date '+%s %z')" "$uid"
part cib-settings
cib_settings

# corotui's own commands contain a random marker. They are frequent and long.
relevant() { grep -a $1 -F -e "$phrases" | grep -a -v 'COMMAND=.*corotui-[0-9a-f]\|: (command continued) '; }

# thin_out journal|syslog|daemon: keep frequent lines from displacing the events. The argument is the kind of log.
#
# - Of a flood of corosync, one line in 10 s is kept.
# - Other units' lines are kept only if an event follows them closely. The same applies to an agent and to node
#   attributes after 10 lines in 10 minutes, and to a sudo command after 3.
# - Logins and other programs are never events. In a file, a few of their lines show when the node was running.
thin_out() {
    awk -v kind="$1" -v tags=" $tags " -v own="$own_attributes" '
        # The time of a line. Only differences count, so each new date is taken for the next day.
        function seconds(line, day) {
            if ($1 ~ /^[0-9]+\.[0-9]+$/) return $1 + 0
            sub(/^[0-9]+:/, "", line)
            if (!match(line, /[0-9][0-9]:[0-9][0-9]:[0-9][0-9]/)) return now
            day = substr(line, 1, RSTART - 1)
            if (day != today && day !~ /\]:/) { today = day; days++ }
            split(substr(line, RSTART, 8), clock, ":")
            return ((days * 24 + clock[1]) * 60 + clock[2]) * 60 + clock[3]
        }
        function within(then, span) { return then != "" && now - then < span && then - now < span }
        function hold() { held[count % 8] = $0; held_at[count++ % 8] = now }
        function keep(i) {
            for (i = count > 8 ? count - 8 : 0; i < count; i++) if (within(held_at[i % 8], 120)) print held[i % 8]
            count = 0
            last = ""
            print
        }
        /^-- / { count = 0; window = ""; print; next }
        {
            now = seconds($0)
            if (!within(window, 600)) { window = now; split("", seen) }
            tag = ""
            for (field = 1; field <= 6 && tag == ""; field++) if ($field ~ /:$/) tag = $field
            message = substr($0, index($0, tag) + length(tag) + 1)
            program = tag
            sub(/(\[[0-9]+\])?:$/, "", program)
            is_agent = program ~ /.\(.+\)$/
            is_unit = program == "systemd"
            is_user_manager = is_unit && tag !~ /^systemd(\[1\])?:$/
            is_login = is_user_manager || is_unit && /[Ss]ession|user@|user-runtime|User (Manager|Runtime|Slice)/
            is_other = kind == "syslog" && tag != "" && !is_agent && !index(tags, " " program " ") && !/Journal started/
            is_routine = is_unit && message ~ /^(Starting|Started|Stopping|Finished|Failed to start) / &&
                !/[Cc]orosync|[Pp]acemaker|sbd|fencing|dlm/
        }
        program ~ /attrd$/ && message ~ "Setting (" own ")" && message !~ /Setting shutdown/ { next }
        is_login || is_other || is_routine {
            if (kind != "journal" && !within(sign_of_life, 600)) { sign_of_life = now; keep(); next }
            if (kind != "journal") last = $0
            if (!is_login && !is_other) hold()
            next
        }
        /Linux version|Journal started/ && last != "" { count = 0; print last }
        /Retransmit List|retry [0-9]|Digest does not|Unable to decrypt|invalid digest/ {
            if (within(flood, 10)) next
            flood = now
        }
        (is_agent || program ~ /attrd$/) && ++seen[program] > 10 || program == "sudo" && ++seen[message] > 3 { hold(); next }
        { keep() }
        END { if (last != "") print last }'
}

read_journal() (
    export TZ=UTC
    marks_boots=yes
    journal_entries 100 -o "$form" --since="-${age}s" $matches || echo failed >&4
)

read_files=yes has_journal=
if [ -d /run/systemd/system ]; then
    # The queries below may take minutes in a large journal. This one is slow only if journalctl hangs.
    part journal-check
    # A user without access to the journal gets an error or nothing, which has its own explanation.
    if [ "$uid" = 0 ]; then
        journal_responds 10
    else
        accepting any journal_entries 10 -n 1
        [ $? != 124 ]
    fi >/dev/null 2>&1 && has_journal=yes
    [ -n "$has_journal" ] || part failed
fi
if [ -n "$has_journal" ]; then
    part boots
    boots=$(journal_boots 60)
    printf '%s\n' "$boots"
    # Any user can log with any tag, so accept the daemons' tags only from root and from Pacemaker's user.
    users="_UID=0 _UID=$(user_id hacluster)"
    matches="$(printf 'SYSLOG_IDENTIFIER=%s ' "$@") $users + _TRANSPORT=kernel + SYSLOG_IDENTIFIER=sudo"
    # Resource agents log with the tag AGENT(RESOURCE). Most of their lines have the priority info or debug.
    agents=$(journal_tags 20 |
        sed -n 's/^[A-Za-z0-9_.-]\{1,64\}([A-Za-z0-9_.:@-]\{1,128\})$/SYSLOG_IDENTIFIER=&/p' | head -n 1000)
    [ -z "$agents" ] || matches="$matches + $agents $users $(printf 'PRIORITY=%s ' 0 1 2 3 4 5)"
    form=$(precise_form)
    part journal
    # Descriptor 4 carries a failure past the filters, and descriptor 5 is the script's output.
    exec 5>&1
    failure=$({ read_journal | relevant | thin_out journal | tail -n "$most" >&5; } 4>&1)
    [ -z "$failure" ] || part failed
    for file in /var/log/journal/*/*.journal; do break; done
    if [ -e "$file" ]; then
        # The files can be older than a journal that was rotated, but not than the installation.
        oldest=$(date -u +%s -d "$(printf '%s\n' "$boots" | grep -o -m 1 '[0-9]\{4\}-[0-9-]* [0-9:]*' | head -n 1)")
        installed=$(date +%s -r /etc/machine-id)
        if [ "$oldest" -le $(($(date +%s) - age)) ] || [ "$oldest" -le $((installed + 86400)) ]; then
            # With "to_syslog: no", corosync's lines are only in its own file.
            [ -z "$(journal_entries 10 -n 1 SYSLOG_IDENTIFIER=corosync)" ] || read_files=
        fi
    else
        part volatile
    fi 2>/dev/null
    # On systems with an old journalctl, the files are the main log.
    [ -z "$failure" ] && [ "$form" = short-unix ] || read_files=yes
fi

if [ -n "$read_files" ]; then
    oldest=$(($(date +%s) - age - 60))
    cd /var/log && for file in syslog* messages* auth.log* secure* pacemaker.log* pacemaker/pacemaker.log* \
        corosync/corosync.log* cluster/corosync.log*; do
        [ -f "$file" ] && [ ! -L "$file" ] && [ -r "$file" ] && [ "$(date +%s -r "$file")" -gt "$oldest" ] || continue
        part file "/var/log/$file"
        case $file in pacemaker* | */corosync*) kind=daemon ;; *) kind=syslog ;; esac
        case $file in
            *.gz) gzip -dc "$file" ;;
            *.xz) xz -dc "$file" ;;
            *.bz2) bzip2 -dc "$file" ;;
            *.zst) zstd -dc "$file" ;;
            *) cat "$file" ;;
        esac 2>/dev/null | relevant -n | thin_out "$kind" | tail -n "$most"
    done
fi

part nodes
grep -E '^[[:space:]]*(node[[:space:]]*\{|(name|nodeid|ring0_addr):)' /etc/corosync/corosync.conf 2>/dev/null
part history
# Without --verbose, only the latest successful fencing is printed.
[ -z "$(daemon_pids pacemakerd)" ] || accepting 64 answer_of 5 stonith_admin --history '*' --verbose --output-as=xml

# The remaining sections are optional. They come last and have short timeouts, so that they cannot cost the logs.

# The CIB manager logs the changes of the configuration only to its file.
if [ -z "$read_files" ]; then
    part cib-log
    for file in /var/log/pacemaker/pacemaker.log.1 /var/log/pacemaker/pacemaker.log /var/log/pacemaker.log; do
        [ ! -f "$file" ] || accepting 1 limit 5 tail -c 50000000 "$file"
    done 2>/dev/null | grep -a -F -e /cib/configuration -e '<nvpair ' -e '<primitive ' -e '<date_expr' -e '.0)' |
        grep -a -v 'id="status-\|@id=[^/]*, @\|section status' | tail -n 2000
fi

part packages
{
    accepting 1 limit 3 cat /var/log/dpkg.log.1 /var/log/dpkg.log | grep -aE '^.{19} (install|upgrade|remove|purge) ' |
        tail -n 1000
    [ ! -d /var/lib/rpm ] || [ -z "$(limit 2 find /var/lib/rpm/ -mmin "-$((age / 60 + 1))" -type f)" ] ||
        limit 5 rpm -qa --qf '%{INSTALLTIME} %{NAME} %{VERSION}-%{RELEASE}\n' | sort -n | tail -n 1000
} 2>/dev/null

# /etc/pve can hang. The other files that are left out are rewritten by the system.
part changed-files
accepting 1 limit 3 find /etc /usr/lib/ocf /usr/local/bin /usr/local/sbin /usr/sbin/fence_* -xdev -path /etc/pve -prune \
    -o -cmin "-$((age / 60 + 1))" -printf '%C@ %y %p\n' 2>/dev/null |
    grep -avE ' /etc(/(ld.so.cache|adjtime|mtab|lvm/.*|\..*|.*[-~]|.*\.sw.))?$' | sort -rn | head -n 500

# own_client: print the address from which corotui has logged in. sudo removes it from the environment.
own_client() {
    pid=$$
    while [ "${pid:-0}" -gt 1 ]; do
        tr '\0' '\n' <"/proc/$pid/environ" | sed -n 's/^SSH_CLIENT=\([^ ]*\).*/\1/p' | grep . && return
        pid=$(sed -n 's/^PPid:\s*//p' "/proc/$pid/status")
    done
    echo none
}
# corotui's own logins are not an operator's. They come from this address, and have no terminal.
part logins
{
    [ -z "$has_journal" ] || newest_entries 3000 journal_entries 3 --since="-${age}s" \
        _UID=0 _COMM=sshd _COMM=sshd-session |
        grep -F ': Accepted ' | grep -vF " from $(own_client) " | tail -n 200
    accepting "any 127" limit 2 last -w -n 100 --time-format iso
} 2>/dev/null

part end
