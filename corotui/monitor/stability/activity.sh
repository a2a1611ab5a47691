# Prints what a machine was doing between two Unix times by its own clock. activity.py parses the sections.
since=$2 until=$3
export TZ=UTC

# The newest changes of units, as "TIME BOOT MESSAGE_ID UNIT FIRST_WORD". The IDs are from systemd's catalog.
units() {
    journal_fields "__REALTIME_TIMESTAMP _BOOT_ID MESSAGE_ID UNIT MESSAGE" newest_first 3000 journal_entries 5 \
        --since="@$((since - 86400))" --until="@$((until + 1))" _PID=1 \
        MESSAGE_ID=7d4958e842da4a758f6c1cdc7b36dcc5 MESSAGE_ID=39f53479d3a045ac8e11786248231fbf \
        MESSAGE_ID=be02cf6855d2428ba40df7e9d022f03d MESSAGE_ID=7ad2d189f7e94e70a38c781354912448 \
        MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c MESSAGE_ID=9d1aaa27d60140bd96365438aad20286 \
        MESSAGE_ID=b07a249cd024414a82dd00cd181378ff | cut -d ' ' -f 1-5
}

cron_lines() {
    newest_entries 1000 journal_entries 5 -o "$form" --since="@$((since - 21600))" \
        --until="@$((until + 1))" SYSLOG_IDENTIFIER=CRON SYSLOG_IDENTIFIER=CROND SYSLOG_IDENTIFIER=crond _UID=0 |
        cut -c 1-400
}

around_middle() {
    middle=$(((since + until + 1) / 2))
    newest_entries 40 journal_entries 5 -o "$form" --until="@$middle" | cut -c 1-400
    journal_entries 5 -o "$form" --since="@$middle" | head -n 1 | cut -c 1-400
}

# sysstat_between SINCE UNTIL: print the samples in the file of that day, with local times. `-q ALL` needs sysstat 12.3.
sysstat_between() (
    unset TZ
    day=$(date -d "@$since" +%Y%m%d)
    first=00:00:00 last=23:59:59
    [ "$(date -d "@$1" +%Y%m%d)" != "$day" ] || first=$(date -d "@$1" +%T)
    [ "$(date -d "@$2" +%Y%m%d)" != "$day" ] || last=$(date -d "@$2" +%T)
    for file in /var/log/sysstat/sa"$day" /var/log/sa/sa"$day" /var/log/sysstat/sa"${day#??????}" /var/log/sa/sa"${day#??????}"; do
        [ -f "$file" ] || continue
        accepting any limit 4 sadf -T -s "$first" -e "$last" "$file" -- -u -d -p -q ALL ||
            limit 4 sadf -T -s "$first" -e "$last" "$file" -- -u -d -p -q
    done | grep -E '	(%iowait|%steal|%util|runq-sz|%scpu|%sio|%smem)	' | head -n 5000 | grep .
)

# Most machines take a sample every 10 minutes.
sysstat() {
    command -v sadf >/dev/null || return 0
    (unset TZ; date -d "@$since" +%z)
    sysstat_between $((since - 30)) $((until + 30)) || sysstat_between $((since - 1300)) $((until + 700)) || :
}

if [ -d /run/systemd/system ]; then
    form=$(precise_form)
    section units units
    section cron cron_lines
    section middle around_middle
fi
section sysstat sysstat
