# The one query of a node's journal. No other script calls journalctl. journal.py parses the lines.
#
# A match on a field that starts with _ can be trusted, because journald sets it. The process that logs a message sets
# all other fields (systemd.journal-fields(7)), so each query combines them with _UID or _PID.

# journal_entries SECONDS ARGUMENT...: print the entries that journalctl selects, in the form short-iso unless an
# argument gives another. With `marks_boots` set, a line such as "-- Boot ID --" precedes each boot.
journal_entries() {
    local seconds quiet
    seconds=$1 quiet=-q
    shift
    [ -z "${marks_boots:-}" ] || quiet=
    limit "$seconds" journalctl $quiet --no-pager -o short-iso "$@"
}

# checked_entries SECONDS ARGUMENT...: the same for a script that does not call `journal_responds`. It reports a
# journalctl that prints nothing at all.
checked_entries() {
    local seconds
    seconds=$1
    shift
    output_of --version "$seconds" journalctl -q --no-pager -o short-iso "$@"
}

# follow_journal ARGUMENT...: replace this shell with a journalctl that prints each new entry.
follow_journal() { exec journalctl -q -f "$@"; }

# journal_fields FIELDS COMMAND...: run a query, and print one line for each entry with the values of these fields, or
# "-". The field TIME has whole seconds. Only the last field may contain spaces.
journal_fields() {
    local fields
    fields=$1
    shift
    "$@" -o export | awk -v fields="$fields" '
        function finish(i, line) {
            if (!("TIME" in value)) return
            for (i = 1; i <= count; i++) line = line " " (value[name[i]] == "" ? "-" : substr(value[name[i]], 1, 300))
            print substr(line, 2)
            split("", value)
        }
        BEGIN { count = split(fields, name, " ") }
        /^__CURSOR=/ { finish() }
        /^__REALTIME_TIMESTAMP=/ { value["TIME"] = substr($0, 22, length($0) - 27) }
        at = index($0, "=") { value[substr($0, 1, at - 1)] = substr($0, at + 1) }
        END { finish() }'
}

# journal_boots SECONDS: list the boots with their first and last times in UTC. Some versions ignore --utc here.
journal_boots() {
    (export TZ=UTC; accepting any limit "$1" journalctl --list-boots --no-pager)
}

# journal_tags SECONDS: list all syslog tags.
journal_tags() { accepting any limit "$1" journalctl -F SYSLOG_IDENTIFIER; }

# journal_responds [SECONDS]: fail if journalctl hangs or fails, so that a script waits for it only once. Call it outside
# of pipelines. After a failure, `journal_between` skips the journal.
journal_responds() {
    if [ -z "${journal_state:-}" ]; then
        journal_state=ok
        [ ! -d /run/systemd/system ] || answer_of "${1:-5}" journalctl -q --no-pager -n 1 >/dev/null || journal_state=failed
    fi
    [ "$journal_state" = ok ]
}

# precise_form: print the output format that has exact times. systemd 219 (RHEL 7) has no short-unix. Its short-precise
# has no year and no zone, so run the query with TZ=UTC.
precise_form() {
    if trying limit 2 journalctl -o short-unix --version >/dev/null; then echo short-unix; else echo short-precise; fi
}

# newest_first COUNT COMMAND...: run a query for its newest COUNT entries, and print them newest first.
# Together with --since, -n alone selects the oldest entries in some versions of systemd, such as 252. Without --until,
# -r -n skips the newest entries in others, such as 219 and 239 (systemd issue 1596). The clock may have been set back.
newest_first() {
    entry_count=$1
    shift
    case " $* " in *" --until="*) ;; *) set -- "$@" --until=+1d ;; esac
    "$@" -r -n "$entry_count"
}

# newest_entries COUNT COMMAND...: the same entries, oldest first, and each in one line.
newest_entries() { newest_first "$@" --all | one_line_each reversed; }

# one_line_each [reversed]: join the further lines of each entry, which journalctl indents, to its first line. A long
# entry keeps its beginning and its end, because a stack trace has the reason last. Give the query --all, or an entry
# with a control character or with a byte that is not UTF-8 is only "[44B blob data]".
one_line_each() {
    LC_ALL=C awk -v is_reversed="${1:-}" '
        function finish() {
            if (is_joined && length(entry) > 400) entry = substr(entry, 1, 220) " ... " substr(entry, length(entry) - 174)
            if (entry != "" && is_reversed) kept[++count] = entry
            else if (entry != "") print entry
            is_joined = 0
        }
        { gsub(/[\001-\010\013-\037\177]/, " ") }
        /^[ \t]/ {
            sub(/^[ \t]+/, "")
            if (entry == "" || $0 == "") next
            if (length(entry) > 2000) entry = substr(entry, 1, 220) substr(entry, length(entry) - 400)
            entry = entry " " $0
            is_joined = 1
            next
        }
        { finish(); entry = $0 }
        END { finish(); while (count) print kept[count--] }'
}

# journal_between COUNT SINCE UNTIL MATCH...: print the newest entries between two Unix times.
journal_between() {
    local count since until
    [ "${journal_state:-}" != failed ] || return 0
    count=$1 since=$2 until=$3
    shift 3
    newest_entries "$count" journal_entries 8 --since="@$since" --until="@$until" "$@"
}

# corosync_journal COMMAND...: run a query for the messages from corosync.service, from systemd about that unit, and from
# a corosync that root started manually.
corosync_journal() {
    "$@" _SYSTEMD_UNIT=corosync.service + UNIT=corosync.service _PID=1 + SYSLOG_IDENTIFIER=corosync _UID=0
}

# recent_log MS FORM [UNTIL]: print the `corosync_journal` messages from MS to UNTIL milliseconds ago, in an output
# format of journalctl. The times are relative because the node's clock may differ from the operator's. Without a
# journal, print all corosync lines from syslog. `most_lines`, if set, limits the output to the newest journal lines.
recent_log() {
    if [ -d /run/systemd/system ]; then
        ${most_lines:+newest_entries "$most_lines"} corosync_journal journal_entries 8 -o "$2" \
            --since="-$1ms" --until="-${3:-0}ms"
    else
        grep -sh corosync /var/log/messages /var/log/syslog
    fi
}
