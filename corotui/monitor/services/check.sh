# Usage: service-check SERVICE NODE SECONDS, with the operator's command on stdin.
# Prints the end of the command's output. The first line on stderr is "exit CODE", "timeout" or "stuck PID".
export COROTUI_SERVICE="$2" COROTUI_NODE="$3"
seconds=$4
record=${RUNTIME_DIRECTORY:-/run}/corotui-check.$2
line=$(cat) || exit
cd / || exit
for tool in timeout tail sleep; do
    command -v "$tool" >/dev/null || { echo "$tool is not installed" >&2; exit 1; }
done

# read_stat PID: set `state` and `parent`. The name of a process, which comes before them, can contain spaces.
read_stat() {
    read -r stat <"/proc/$1/stat" || return
    # shellcheck disable=SC2086
    set -- ${stat##*) }
    state=$1 parent=$2
} 2>/dev/null

# descendants PID: `su -c` and sudo start a new session, so a process group does not cover a command.
descendants() {
    found=" $1 " before=
    while [ "$found" != "$before" ]; do
        before=$found
        for path in /proc/[0-9]*; do
            pid=${path#/proc/}
            case $found in *" $pid "*) continue ;; esac
            read_stat "$pid" || continue
            case $found in *" $parent "*) found="$found$pid " ;; esac
        done
    done
    echo "${found#" $1 "}"
}

# A process that waits for frozen storage survives SIGKILL. Each further check would add another one.
if [ -f "$record" ] && read -r pid <"$record" && read_stat "$pid" && [ "$state" = D ]; then
    echo "stuck $pid" >&2
    exit
fi
[ ! -f "$record" ] || rm -f "$record"

# `timeout` gives the command a process group, and ends it even if this script is killed. `ps` does not show the line.
run() {
    printf %s "$line" | timeout -s KILL $((seconds + 4)) sh -c 'eval "$(cat)"' 2>&1 3>&- &
    group=$!
    wait "$group"
    echo "exit $?" >&3
    kill -s KILL -- "-$group"
    kill "$timer"
}

supervise() {
    sleep "$seconds" >/dev/null 3>&- &
    timer=$!
    run &
    runner=$!
    wait "$timer" || return 0
    echo timeout >&3
    processes=$(descendants "$runner")
    kill -s KILL "$runner"
    # On SIGINT, psql and mariadb cancel their statement. If they were only killed, it would keep its connection.
    # Processes without children come first, because su terminates its child on SIGINT.
    parents=" "
    for pid in $processes; do
        read_stat "$pid" && parents="$parents$parent "
    done
    for pid in $processes; do
        case $parents in *" $pid "*) ;; *) kill -s INT "$pid" ;; esac
    done
    sleep 0.7
    # shellcheck disable=SC2086
    kill -s INT $processes
    sleep 0.3
    for pid in $processes; do
        kill -s KILL -- "-$pid"
        kill -s KILL "$pid"
    done
    sleep 0.2
    for pid in $processes; do
        read_stat "$pid" && [ "$state" = D ] && echo "$pid" >"$record"
    done
}

# A daemon that the command has started could keep the pipe open.
{ supervise 3>&2 2>/dev/null; } | timeout -s KILL $((seconds + 5)) tail -c 4000
