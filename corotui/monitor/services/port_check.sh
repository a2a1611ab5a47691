# Usage: port-check HOST PORT. Prints "open" or "closed", or fails if this node cannot tell.
# It does not finish the handshake, for the reason in port_check.py. So nc and bash's /dev/tcp are no substitutes.
shift
for python in python3 /usr/libexec/platform-python; do
    command -v "$python" >/dev/null && exec "$python" -S -c '
import errno, socket, struct, sys
try:
    addresses = socket.getaddrinfo(sys.argv[1], sys.argv[2], 0, socket.SOCK_STREAM)
except (OSError, UnicodeError):
    sys.exit("the name does not resolve")
is_closed = False
for family, _, _, _, address in addresses:
    with socket.socket(family) as client:
        client.settimeout(2)
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        error = client.connect_ex(address)
    if not error:
        print("open")
        sys.exit()
    is_closed = is_closed or error != errno.ENETUNREACH
if not is_closed:
    sys.exit("there is no route to the address")
print("closed")
' "$@"
done
# 12 is TCP_QUICKACK, which the module Socket does not export in all versions.
exec perl -e '
use Socket qw(:DEFAULT getaddrinfo IPPROTO_TCP);
use Errno;
my ($error, @addresses) = getaddrinfo($ARGV[0], $ARGV[1], {socktype => SOCK_STREAM});
die "the name does not resolve\n" if $error;
my $is_closed;
$SIG{ALRM} = sub {};
for my $address (@addresses) {
    socket(my $client, $address->{family}, SOCK_STREAM, 0) or next;
    setsockopt($client, IPPROTO_TCP, 12, 0) or die "$!\n";
    setsockopt($client, SOL_SOCKET, SO_LINGER, pack("ii", 1, 0)) or die "$!\n";
    alarm 2;
    my $is_open = connect($client, $address->{addr});
    $is_closed = 1 unless $!{ENETUNREACH};
    close $client;
    alarm 0;
    if ($is_open) { print "open\n"; exit; }
}
die "there is no route to the address\n" unless $is_closed;
print "closed\n";
' -- "$@"
