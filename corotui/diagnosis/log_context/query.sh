# Reads the journal and the log files around a moment, for query.py.
#
# Usage: log-context MODE SENT SINCE AT UNTIL SKIPPED PATHS NAMES MATCHES
#   MODE     "lines" prints the lines of the period. "kinds" prints one line of each kind, and the kinds of earlier lines.
#   SENT     The operator's clock, by which the other times are given. AT is the moment between SINCE and UNTIL.
#   SKIPPED  Earlier periods whose lines are not usual, as "FROM TO FROM TO ...".
#   PATHS    The files and directories of the resources, and NAMES their programs, one per line.
#   MATCHES  If not empty, only the resources' files and the lines with these matches of journalctl are read.
#
# query.py sets `own_lines`, the pattern of the lines that are left out.
# All lines have the form of `journalctl -o short-unix`. The path of a file stands in place of the program. So does a
# word such as "corotui-limit" in a line that tells what is missing; query.py lists these words.

shift
mode=$1 skipped=$6 paths=$7 names=$8 matches=$9
now=$(date +%s)
ahead=$((${now:-$2} - $2))
# A smaller difference may be the time that the query has needed to start.
[ "${ahead#-}" -gt 30 ] || ahead=0
since=$(($3 + ahead)) at=$(($4 + ahead)) until=$(($5 + ahead))
most_lines=10000 most_earlier=3000 most_programs=24 most_files=12
[ "$mode" = kinds ] || most_lines=1000

# tidy: print "TIME PROGRAM TEXT" for each line, except corotui's own, and those of logins and of the users' own systemd.
tidy() {
    LC_ALL=C own_lines=$own_lines awk '
        !/^[0-9]+\.[0-9]+ / { next }
        {
            program = $3
            sub(/(\[[0-9]+\])?:$/, "", program)
            text = substr($0, length($1 $2 $3) + 4, 1000)
        }
        program ~ /^systemd-journal/ && text ~ /^Suppressed [0-9]+ messages from / {
            if ($NF !~ /^(user[@-]|session-|ssh)/) print $1, "corotui-suppressed", $NF
            next
        }
        (program " " text) ~ ENVIRON["own_lines"] { next }
        program == "systemd" && $3 != "systemd[1]:" { next }
        { print $1, program, text }'
}

kind_of='
    function kind_of(program, text) {
        gsub(/[A-Za-z0-9]*[0-9][A-Za-z0-9]*/, "#", text)
        return program " " substr(text, 1, 300)
    }'

# by_kind: print "during FIRST COUNT,LAST PROGRAM TEXT" for each kind of line in the period, and "before LAST 0 PROGRAM
# KIND" for each earlier one. kinds.py repeats this masking, and then makes the kinds more general.
by_kind() {
    LC_ALL=C awk -v since="$since" -v until="$until" -v ahead="$ahead" -v skipped="$skipped" "$kind_of"'
        BEGIN { bounds = split(skipped, bound, " ") }
        $1 > until { next }
        {
            text = substr($0, length($1 $2) + 3)
            kind = kind_of($2, text)
        }
        $1 < since {
            for (i = 1; i < bounds; i += 2) if (bound[i] + ahead <= $1 && $1 <= bound[i + 1] + ahead) next
            if (!(kind in last) && ++earlier[$2] > 1000) next
            if (!(kind in last) || $1 > last[kind]) last[kind] = $1
            next
        }
        !(kind in count) && ++kinds[$2] > 200 { dropped[$2]++; next }
        !(kind in count) || $1 < first[kind] { first[kind] = $1; example[kind] = $2 " " text }
        !(kind in count) || $1 > latest[kind] { latest[kind] = $1 }
        { count[kind]++ }
        END {
            for (kind in count) print "during", first[kind], count[kind] "," latest[kind], example[kind]
            for (kind in last) print "before", last[kind], 0, kind
            for (program in dropped) print "varied", since, dropped[program], program
        }'
}

journal() { journal_entries 4 --all -o short-unix "$@"; }

# at_most: pass on one side of the period. If it has reached the limit, also print the time at which it ends.
at_most() {
    LC_ALL=C awk -v most="$most_lines" -v side="$1" '
        /^[0-9]/ && ++count >= most { print $1, "- corotui-limit:", side; exit }
        { print }'
}

# Both halves are read from the moment outwards, so that a busy program cannot push the moment out. Lines with the same
# time must stay in their order.
journal_period() {
    [ "$at" -le "$since" ] || newest_first "$most_lines" journal --since="@$since" --until="@$at" $matches |
        at_most start | one_line_each reversed
    [ "$at" -ge "$until" ] || journal --since="@$at" --until="@$until" $matches | at_most end | one_line_each
}

# before_journal: if the journal begins within the period, print the earlier lines from the files of a syslog daemon.
# A journal in memory, which is the default of RHEL, has nothing from before a reset.
before_journal() {
    local begins host path lines
    begins=$(journal | head -n 1)
    begins=${begins%%.*}
    case $begins in "" | *[!0-9]*) return ;; esac
    [ "$begins" -gt "$since" ] || return 0
    read -r host <"$PROC/sys/kernel/hostname"
    lines=
    [ ! -e /var/log/messages ] && [ ! -e /var/log/syslog ] || lines=$(
        for path in $(accepting 1 limit 2 find /var/log -maxdepth 1 -type f -newermt "@$since" \
            \( -name 'messages*' -o -name 'syslog*' \) | text_logs | grep -E '^[A-Za-z0-9_./-]+$'); do
            file_lines "$since" "$path" 0
        done | as_journal "$begins" "${host%%.*}"
    )
    [ -n "$lines" ] || lines="$since.0 - corotui-begins: $begins"
    [ -n "$matches" ] || printf '%s\n' "$lines"
}

# as_journal UNTIL HOST: give the host's lines from a syslog file the form of the journal. The file can have other hosts.
as_journal() {
    LC_ALL=C awk -v until="$1" -v host="$2" '
        $3 ~ /^corotui-/ { print; next }
        $1 < until && match($0, /[0-9]:[0-9][0-9]:[0-9][0-9][^ ]* +/) {
            time = $1
            $0 = substr($0, RSTART + RLENGTH)
            if (($1 == host || index($1, host ".") == 1) && $2 ~ /:$/) print time, $0
        }'
}

# The doctor has its own search for the errors of Pacemaker, whose unit also has the programs that agents have started.
without_daemons() {
    if [ -z "$matches" ]; then cat; else LC_ALL=C awk '$3 !~ /^(pacemaker|crm_|attrd_|cibadmin|stonith_)/'; fi
}

# by_need: read the output of by_kind, the earlier kinds first. Print "new,PROGRAM" for each program that has a kind of
# line which is not among them, the quietest first. Then print "usual,PROGRAM" for the others.
by_need() {
    LC_ALL=C awk "$kind_of"'
        $1 == "before" { known[substr($0, length($1 $2 $3) + 4)] }
        $1 == "during" && $4 ~ /^[A-Za-z0-9(\/]/ {
            lines[$4] += $3
            if (!(kind_of($4, substr($0, length($1 $2 $3 $4) + 5)) in known)) is_new[$4]
        }
        END { for (program in lines) print (program in is_new ? "new" : "usual"), lines[program], program }' |
        LC_ALL=C sort -k 1,1 -k 2,2n | awk '{ print $1 "," $3 }'
}

# Each program has its own earlier lines, so that a busy one cannot make the others look new.
journal_kinds() {
    local during hour item program number began clock
    during=$({ before_journal; journal_period; } | without_daemons | tidy | by_kind)
    # This also has the programs that are silent now. One of them may have moved to the failing node.
    hour=$(newest_first "$most_earlier" journal --since="@$((since - 3600))" --until="@$((since - 1))" $matches |
        one_line_each | without_daemons | tidy | by_kind)
    printf '%s\n' "$during" "$hour"
    number=0
    read -r began _ <"$PROC/uptime"
    for item in $(printf '%s\n' "$hour" "$during" | by_need); do
        program=${item#*,}
        [ "$program" = "${program#corotui-}" ] || continue
        read -r clock _ <"$PROC/uptime"
        number=$((number + 1))
        if [ "$number" -gt "$most_programs" ] || [ $((${clock%.*} - ${began%.*})) -gt 4 ]; then
            [ "${item%%,*}" = usual ] || echo "uncompared $since 0 $program" >&4
            continue
        fi
        newest_first "$most_earlier" journal --since="@$((since - 604800))" --until="@$((since - 1))" \
            "SYSLOG_IDENTIFIER=$program" + "_COMM=$program"
    done | one_line_each | tidy | by_kind
} 4>&1

journal_lines() { { before_journal | in_period "$most_lines"; journal_period; } | tidy; }

# The files of the resources come first, also if they are unchanged, because they show what a start usually logs.
log_files() {
    local path copies
    copies='^$'
    [ ! -d /run/systemd/system ] || copies='^/var/log/(syslog|messages|debug|cron|maillog|(daemon|kern|user|cron|mail)\.)'
    {
        if [ -n "$matches" ]; then
            resource_files "$since" "$names" "$paths"
        else
            resource_files "$((since - 86400))" "$names" "$paths"
            accepting 1 limit 2 find /var/log -maxdepth 3 -type f -newermt "@$since"
        fi
    } | awk '!seen[$0]++' | grep -E '^[A-Za-z0-9_./@+-]+$' | grep -vE -e "$copies" \
        -e '^/var/log/(journal/|[bw]tmp|lastlog|faillog|auth\.|secure|sudo|audit/|sa/|sysstat/|atop|apt/|pacemaker|corosync|cluster/|pcsd/)'
}

# in_period COUNT: pass on the last lines of the period, and those about what is missing.
in_period() {
    LC_ALL=C awk -v since="$since" -v until="$until" -v most="$1" '
        $3 ~ /^corotui-/ { print; next }
        $1 >= since && $1 <= until + 1 { kept[count++ % most] = $0 }
        END {
            if (count > most) print since ".0 - corotui-limit: start"
            for (i = count > most ? count - most : 0; i < count; i++) print kept[i % most]
        }'
}

files() {
    local found path number
    number=0
    found=$(log_files)
    # An archive keeps the time of its last line.
    for path in $found; do
        case $path in *access*) continue ;; *.gz | *.xz | *.zst | *.bz2) ;; *) continue ;; esac
        number=$((number + 1))
        [ "$number" -le "$most_files" ] || break
        [ -z "$(accepting 1 limit 2 find "$path" -newermt "@$since")" ] || echo "$since.0 corotui-archive $path"
    done
    [ -n "$found" ] || return 0
    number=0
    for path in $(printf '%s\n' "$found" | text_logs); do
        number=$((number + 1))
        if [ "$number" -gt "$most_files" ]; then
            echo "uncompared $since 0 $path"
        elif [ "$mode" = kinds ]; then
            file_lines "$since" "$path" 10 | tidy | by_kind
        else
            file_lines "$since" "$path" 10 | in_period 300 | tidy
        fi
    done
}

set -f
section clock echo "$ahead"
if [ -d /run/systemd/system ]; then
    if [ "$mode" = kinds ]; then section journal journal_kinds; else section journal journal_lines; fi
fi
section files files
set +f
# The doctor has just read the CIB, with its passwords.
[ -n "$matches" ] || section cib-settings cib_settings
