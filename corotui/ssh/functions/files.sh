# Checksums, the node's lock, and the record of changes.

# print_sums FILE...: print "sum FILE SHA256" for each file. The checksum is "-" for a missing file, and "unreadable" for
# one that cannot be read or is not a regular file. Exit the script on timeout.
print_sums() {
    local file hashes hash # callers use the same variable names; dash, ash and bash support `local`
    for file; do
        shift
        if [ -f "$file" ]; then
            set -- "$@" "$file"
        elif [ -e "$file" ] || [ -L "$file" ]; then
            echo "sum $file unreadable"
        else
            echo "sum $file -"
        fi
    done
    [ $# -gt 0 ] || return 0
    if hashes=$(answer_of 10 sha256sum "$@"); then
        printf '%s\n' "$hashes" | while read -r hash _; do
            echo "sum $1 ${hash#\\}"
            shift
        done
    elif [ $? = 124 ]; then
        exit 124
    else
        for file; do echo "sum $file unreadable"; done
    fi
}

# sum_of FILE: print the checksum of a file, or "-" or "unreadable" as in `print_sums`.
sum_of() {
    local line
    line=$(print_sums "$1") || exit
    echo "${line##* }"
}

# settle FILE: sync the file's directory, which makes a rename durable (fsync(2)). `sync FILE` needs coreutils 8.24.
# Older versions, like `sync -f`, also wait for pending database writes.
settle() { sync "${1%/*}" 2>/dev/null || sync; }

# is_held TOKEN: succeed if the node's lock is held with this token (lock.py), or if TOKEN is "-".
is_held() {
    [ "$1" != - ] || return 0
    dir=/run/corotui
    [ -d /run ] || dir=/var/run/corotui
    read -r token _ 2>/dev/null <"$dir/holder" && [ "$token" = "$1" ] && ! flock -n "$dir/lock" true
}

# change_state: print the record of unfinished changes, the holder of the node's lock, and the state of the command of
# `reboot --run`. See monitor/changes/record.py. Starts no process unless a change is unfinished.
change_state() {
    if [ -f /run/corotui/holder ] && ! flock -n -s /run/corotui/lock true; then
        printf 'holder %s\n' "$(head -n 1 /run/corotui/holder)"
    fi
    [ -f /var/lib/corotui-changes/record ] || return 0
    read -r recorded </var/lib/corotui-changes/record || :
    printf 'record %s\n' "$recorded"
    case $recorded in *'"job":"reboot-'*) ;; *) return 0 ;; esac
    job=${recorded#*'"job":"reboot-'}
    job=${job%%[!0-9a-f-]*}
    job=/var/log/corotui/reboot-$job
    [ -f "$job.log" ] || return 0
    if flock -n -s "$job.log" true; then
        echo "command $job.log $(head -c 4 "$job.exit")"
    else
        echo "command $job.log running"
    fi
}
