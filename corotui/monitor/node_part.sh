# Runs on a node while the cluster is monitored. It reports changes immediately and link statistics periodically.
# stream.py describes its output.
# POSIX sh. The caller sets these variables: beat (seconds between heartbeats), rest (heartbeats between samples) and
# lease (heartbeats without a keepalive from corotui after which the script exits). It also defines select_log, a grep
# for the log lines that corotui needs.
#
# All sources write lines to one pipe, which this shell reads. The pipe is opened read-write through /proc, so it never
# reaches EOF: `read` keeps waiting, and so does corosync-cmapctl, which would spin on a closed stdin.
# No process is left behind: the first one to notice that corotui or this shell is gone kills the whole process group.

trap '' PIPE
exec 7<&0
read -r stat <"/proc/$$/stat"
# shellcheck disable=SC2086
set -- ${stat##*) }
group=$3
shell=$$

end_all() {
    [ "$group" -le 1 ] || kill -s KILL -- "-$group"
    exit 1
}

# pause SECONDS: like sleep. If sleep does not wait, the script ends, because its loops would spin.
pause() {
    read -r slept_at _ </proc/uptime
    sleep "$1"
    read -r woke_at _ </proc/uptime
    [ "${woke_at%%.*}" -gt "${slept_at%%.*}" ] || end_all
}

# Read the keepalives from corotui. stdin closes if corotui is gone.
read_keepalives() {
    while read -r _; do echo keepalive; done
    end_all
}

# Print the difference between the clock and the uptime in seconds, which changes only if the clock jumps. On a busy
# machine `date` can take seconds to start; in that case both values are read again.
clock_ahead() {
    while read -r before _ </proc/uptime; do
        now=$(date +%s)
        read -r after _ </proc/uptime
        [ "$((${after%%.*} - ${before%%.*}))" -gt 1 ] || break
    done
    echo $((now - ${after%%.*}))
}

tick() {
    ahead=$(clock_ahead)
    while pause "$beat"; do
        kill -0 "$shell" 2>/dev/null || end_all
        jump=$(($(clock_ahead) - ahead))
        ahead=$((ahead + jump))
        case $jump in
        0 | 1 | 2 | -1 | -2) ;; # rounding error, because all values are whole seconds
        *) echo "clock $jump" ;;
        esac
        echo beat
    done
}

# Print the selected log lines with the prefix "log:". Those of Pacemaker's controller only signal that it is working.
# journalctl is started again if it exits.
read_log() {
    while :; do
        corosync_journal follow_journal -n 0 -o cat _SYSTEMD_UNIT=pacemaker.service + 2>/dev/null |
            select_log -e ': State transition ' -e ': Initiating ' -e ': Result of ' --line-buffered -H --label=log
        pause "$((beat * rest))"
    done
}

# line_buffered TOOL...: replace this shell with a tool that prints each line immediately. The stdbuf of uutils 0.8 leaves
# an empty directory in TMPDIR for each call. It is removed before the tool starts, because `end_all` allows no cleanup.
line_buffered() {
    if [ -n "$has_gnu_stdbuf" ] || ! scratch=$(mktemp -d); then
        exec stdbuf -oL "$@"
    fi
    exec env TMPDIR="$scratch" stdbuf -oL sh -c 'rmdir "$TMPDIR"/.tmp* "$TMPDIR"; unset TMPDIR; exec "$@"' sh "$@"
}

# corosync-quorumtool exits if the daemon exits or rejects it. corosync-cmapctl would keep running and hold a
# connection, so it is killed here.
follow_quorum() {
    line_buffered corosync-cmapctl -t config.reload_in_progress <&9 2>/dev/null 9>&- &
    reloads=$!
    line_buffered corosync-cmapctl -m stats -t stats.srp.time_since_token_last_received <&9 2>/dev/null 9>&- &
    (line_buffered corosync-quorumtool -m -i) 2>/dev/null 9>&-
    kill "$reloads" "$!" 2>/dev/null
    echo ended
}

# Wait until the daemon accepts connections. `follow_quorum` also ends during daemon startup or if /dev/shm is full.
await_daemon() {
    pause 1
    until grep -q '@cmap' /proc/net/unix; do pause 1; done
    echo begun
}

follow_daemon() {
    if [ -z "$(daemon_pids corosync)" ]; then
        await_daemon </dev/null >/proc/self/fd/8 8>&- 9>&- &
        return
    fi
    running=yes
    follow_quorum </dev/null >/proc/self/fd/8 8>&- &
}

# Collect the link and totem statistics, one per line. Changes of a quorum device are detected by counting its votes.
take_sample() {
    link='knet\.node[0-9]+\.link[0-9]+\.(enabled|connected|latency_ave|mtu|(up|down)_count|tx_ping_[a-z]+|rx_pong_packets)'
    statistics=$(
        limit 5 corosync-cmapctl -m stats 2>/dev/null 8>&- 9>&- </dev/null |
            sed -nE "s/^(stats\.($link|srp\.(mcast_retx|operational_token_lost))) .* = ([0-9]+)\$/\1 \6/p"
    )
    before=$votes
    if [ -n "$statistics" ] && command -v corosync-qdevice >/dev/null 2>&1; then
        votes=$(limit 5 corosync-quorumtool -s -i 2>/dev/null 8>&- 9>&- </dev/null | grep -c ',V,')
    fi
}

# Signal each change of /etc/pve and of corotui's own record. This runs apart from the main loop, because a blocked
# mount would delay the heartbeats.
follow_files() {
    known=$(change_state)
    while pause "$beat"; do
        current=$(change_state; ! is_proxmox || pmxcfs_state)
        [ "$current" = "$known" ] || echo files
        known=$current
    done
}

# note_wait MILLISECONDS: keep the longest wait for the token. corosync samples it every 1.5 s (exec/main.c).
note_wait() {
    case $1 in "" | *[!0-9]*) return ;; esac
    [ "$waited" != - ] && [ "$1" -le "$waited" ] || waited=$1
}

# Send the wait, the steal time and the pressure. This starts no process. In a container, /proc shows the host.
send_load() {
    shares=
    for resource in cpu memory io; do
        share=-
        { read -r _ share _ <"/sys/fs/cgroup/$resource.pressure" || read -r _ share _ <"/proc/pressure/$resource"; } \
            2>/dev/null
        share=${share#avg10=}
        share=${share%.*}
        shares="$shares ${share:--}"
    done
    read -r _ user nice system idle iowait irq softirq steal _ </proc/stat
    total=$((user + nice + system + idle + iowait + irq + softirq + steal))
    stolen=-
    [ -z "$last_total" ] || [ "$total" -le "$last_total" ] || stolen=$((100 * (steal - last_steal) / (total - last_total)))
    last_total=$total last_steal=$steal
    send "load $waited $stolen$shares"
    waited=-
}

send() {
    printf '%s\n' "$@" || end_all
}

watch_ring() {
    read_keepalives <&7 >/proc/self/fd/8 8>&- 9>&- &
    exec 7<&-
    tick </dev/null >/proc/self/fd/8 8>&- 9>&- &
    read_log </dev/null >/proc/self/fd/8 8>&- 9>&- &
    follow_files </dev/null >/proc/self/fd/8 2>/dev/null 8>&- 9>&- &
    running= votes= refused=0 beats=0 silence=0 waited=- last_total=
    follow_daemon
    send ready
    while read -r first second rest_of_line <&8; do
        case "$first $second" in
        "keepalive ") silence=0 ;;
        "beat ")
            silence=$((silence + 1))
            [ "$silence" -lt "$lease" ] || end_all
            send_load
            beats=$((beats + 1))
            if [ "$beats" -ge "$rest" ] && [ -n "$running" ]; then
                beats=0
                take_sample
                if [ -z "$statistics" ] || [ "$votes" != "$before" ]; then send changed; else send "$statistics"; fi
            fi
            send beat
            ;;
        "ended ")
            refused=$((refused + 1))
            # The tool exits once with the daemon and up to twice during its startup. After more exits, corotui falls
            # back to polling.
            [ "$refused" -le 3 ] || end_all
            running=
            await_daemon </dev/null >/proc/self/fd/8 8>&- 9>&- &
            send changed
            ;;
        "begun ")
            follow_daemon
            send changed
            ;;
        "files ") send changed ;;
        "clock "*) send "clock $second" ;;
        log:*)
            case "$first $second $rest_of_line" in
            *": State transition "* | *": Initiating "* | *": Result of "*) send pacemaker ;;
            *) send "$first $second $rest_of_line" ;;
            esac
            ;;
        "Quorum is") end_all ;; # "… not configured - cannot monitor"
        "Nodeid "*)
            refused=0
            send changed
            ;;
        "modify> stats."*) note_wait "${rest_of_line##* }" ;;
        "modify> "*) case $rest_of_line in *" 0") send changed ;; esac ;;
        esac
    done
}

for tool in stdbuf corosync-quorumtool corosync-cmapctl; do
    if ! command -v "$tool" >/dev/null 2>&1; then
        echo "$tool is not installed"
        exit 0
    fi
done
# With a broken tool, this script would miss changes without any sign. corotui then polls the node.
broken=
check_basics 'date +/' 'grep .' 'sed -n p' </dev/null
limit 2 sleep 0 </dev/null >/dev/null 2>&1 || broken="$broken sleep"
answer_of 2 stdbuf --version </dev/null >/dev/null 2>&1 || broken="$broken stdbuf"
if [ -n "$broken" ]; then
    echo "broken:$broken"
    exit 0
fi
case $(stdbuf --version 2>/dev/null </dev/null) in *GNU*) has_gnu_stdbuf=yes ;; *) has_gnu_stdbuf= ;; esac
: | {
    exec 8<>/proc/self/fd/0
    : | {
        exec 9<>/proc/self/fd/0 </dev/null
        watch_ring
    }
}
