#!/bin/sh
# Stands in for the program whose name it is called by. The name of its folder says what it does. The files $SWEEP_RUN.*
# are the results for the sweep.
program=${0##*/} folder=${0%/*}
real=${folder%/*}/real
case ${folder##*/} in
trace)
    read -r caller <"/proc/$PPID/cmdline"
    case $caller in
    *sh-c*"echo /"*) ;; # `check_basics` also tests the tools of branches that do not run
    *) echo "$program" >>"$SWEEP_RUN.programs" ;;
    esac
    [ "$program" != date ] || [ -z "$SWEEP_NOW" ] || exec "${folder%/*}/clock/date" "$@"
    exec "$real/$program" "$@"
    ;;
clock)
    case " $* " in *" -d"* | *" -r"* | *" --date"*) exec "$real/date" "$@" ;; esac
    exec "$real/date" -d "@$SWEEP_NOW" "$@"
    ;;
fails-*)
    echo "$program: Input/output error" >&2
    exit 1
    ;;
silent-*) exit 0 ;;
esac

# The program hangs. In virtual time, the nearest timeout expires immediately, and its seconds are added up. GNU's
# timeout takes SIGALRM for the end of its time.
[ -n "$SWEEP_RUN" ] || exec "$real/sleep" 600
pid=$PPID
while [ "$pid" -gt 1 ] && [ "$pid" != "$SWEEP_ROOT" ]; do
    read -r name <"/proc/$pid/comm"
    [ "$name" != timeout ] || break
    read -r line <"/proc/$pid/stat"
    set -- ${line##*) }
    pid=$2
done
seconds=$SWEEP_LIMIT
if [ "$pid" != "$SWEEP_ROOT" ] && [ "$pid" -gt 1 ]; then
    seconds=$("$real/tr" '\0' '\n' <"/proc/$pid/cmdline" | "$real/sed" -n '/^[0-9][0-9.]*$/{s/\..*//;p;q;}')
fi
echo "$seconds" >>"$SWEEP_RUN.waits"
total=0
while read -r seconds; do total=$((total + seconds)); done <"$SWEEP_RUN.waits"
if [ "$total" -ge "$SWEEP_LIMIT" ]; then
    kill -s KILL -- "-$SWEEP_ROOT" "$pid" 0
fi
kill -s ALRM "$pid"
exec "$real/sleep" 5
