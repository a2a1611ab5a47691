# Runs a fence agent once, and examines the path to its device if the agent fails. runner.py sets the variables before
# this text. Secrets pass only through variables and pipes: printf is built into the shell.

agent_input() {
    printf '%s' "$input"
    for name in $stored; do
        printf '%s=%s\n' "$name" "$(stored_secret "$name")"
    done
    [ "$runner" = limit ] || printf '%s' "$verbose"
    printf 'action=%s\n' "$action"
}

stored_secret() { head -n 1 "$secret_directory/$1" | tr -d '\r'; }

# Pacemaker refuses a value that does not match its checksum (cib_secrets.c).
missing_secrets() {
    for name in $stored; do
        sum=$(printf '%s' "$(stored_secret "$name")" | md5sum)
        [ "${sum%% *}" = "$(head -n 1 "$secret_directory/$name.sign")" ] || echo "$name"
    done
}

# Prints the agent's stdout, and its stderr after a failure.
call_agent() {
    {
        errors=$(agent_input | $runner "$seconds" env LC_ALL=C PCMK_service="$caller" "$agent" 2>&1 >&4 4>&-)
        agent_code=$?
    } 4>&1
    [ "$agent_code" = 0 ] || printf '\n%s\n' "$errors"
    return "$agent_code"
}

# Prints the secrets that only the node knows, so that corotui can remove them from the agent's output.
node_secrets() {
    for name in $stored; do
        stored_secret "$name"
        echo
    done
    printf '%s' "$scripts" | while IFS= read -r script; do
        secret=$(limit 10 sh -c "$script" </dev/null)
        [ $? != 124 ] || exit 124
        [ -n "$secret" ] || exit 1
        printf '%s\n' "$secret"
    done
}

connect() {
    python=$(command -v python3) || python=/usr/libexec/platform-python # RHEL 8 has only that one
    limit 8 "$python" -I -c '
import errno, socket, sys
try:
    socket.create_connection((sys.argv[1], int(sys.argv[2])), 3).close()
    print("OPEN")
except socket.timeout:
    print("ETIMEDOUT")
except OSError as error:
    print(errno.errorcode.get(error.errno, ""))
' "$host" "$port"
}

missing=$(missing_secrets 2>/dev/null)
section missing printf '%s' "$missing"
[ -z "$missing" ] || exit 0

# A verbose agent also sends its output, including passwords, to syslog.
runner=without_syslog
can_hide_syslog || runner=limit
section agent call_agent
[ "$agent_code" != 0 ] || exit 0
section secrets node_secrets
[ -n "$host" ] || exit 0
section resolve limit 8 getent ahosts "$host"
export LC_ALL=C
section ping limit 5 ping -c 1 -W 2 "$host"
[ -z "$port" ] || section connect connect
