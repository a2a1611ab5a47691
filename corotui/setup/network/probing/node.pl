# The node side of the probe, equivalent to node.python. It uses only the modules in Debian's perl-base, which lacks
# Time::HiRes. $inbox holds the stdin data that followed the program.
use strict;
use Socket;
use Errno;
use POSIX ();
our $inbox;

my ($PATIENCE, $LIMIT) = (3.2, 12);
my @WORDS = qw(EPERM ENETUNREACH EHOSTUNREACH ECONNREFUSED EACCES);
my (%sockets, %owns, %flows, %settings);
my (%source_ports, %senders, %groups, %listeners);    # by path; a listener receives the group's packets
my ($began, $count, $gap, $spacing);

my $zero;
my $machine = (POSIX::uname())[4];
my $gettime = {x86_64 => 228, aarch64 => 113, riscv64 => 113, ppc64le => 246, s390x => 260, i686 => 265}->{$machine}
    or die "unsupported architecture $machine";

# Read a clock in seconds: 0 is the wall clock, 1 is monotonic.
sub seconds {
    my $pair = pack 'l!l!', 0, 0;
    syscall($gettime, $_[0], $pair);
    my ($seconds, $nano) = unpack 'l!l!', $pair;
    return $seconds + $nano / 1e9;
}

sub ready {
    my ($wait, @handles) = @_;
    my $bits = '';
    vec($bits, $_, 1) = 1 for @handles;
    return '' unless select($bits, undef, undef, $wait) > 0;
    return $bits;
}

sub read_more {
    my ($wait) = @_;
    return unless vec(ready($wait, 0), 0, 1);
    POSIX::_exit(0) unless sysread(STDIN, $inbox, 65536, length $inbox);
}

sub line {
    my ($wait) = @_;
    my $until = seconds(1) + $wait;
    while (index($inbox, "\n") < 0) {
        POSIX::_exit(0) if seconds(1) > $until;
        read_more(1);
    }
    my $end = index($inbox, "\n");
    my $first = substr($inbox, 0, $end);
    $inbox = substr($inbox, $end + 1);
    return split / /, $first;
}

sub print_line { syswrite(STDOUT, join(' ', @_) . "\n") }

sub place {
    my ($address, $port, $scope) = @_;
    return $address =~ /:/
        ? Socket::pack_sockaddr_in6($port, Socket::inet_pton(Socket::AF_INET6(), $address), $scope || 0)
        : pack_sockaddr_in($port, inet_aton($address));
}

sub open_socket {
    my ($address, $port, $scope) = @_;
    my $v6 = $address =~ /:/;
    socket(my $sock, $v6 ? Socket::AF_INET6() : AF_INET, SOCK_DGRAM, 0) or fail();
    setsockopt($sock, $v6 ? 41 : 0, $v6 ? 23 : 10, pack('i', 3));    # IP_MTU_DISCOVER, IP_PMTUDISC_PROBE: never fragment
    setsockopt($sock, $v6 ? 41 : 0, $v6 ? 25 : 11, pack('i', 1));    # IP_RECVERR: report ICMP errors
    setsockopt($sock, 1, 33, pack('i', 4 << 20));                     # SO_RCVBUFFORCE: avoid drops on a busy node
    setsockopt($sock, SOL_SOCKET, SO_REUSEADDR, 1) if $scope;         # several links can have the same group and port
    bind($sock, place($address, $port, $scope)) or fail();
    return $sock;
}

sub fail { die [$!{EADDRINUSE} ? 'port-taken' : $!{EADDRNOTAVAIL} ? 'no-address' : "failed $!"] }

sub join_group {
    my ($path, $address, $port, $sender) = @_;
    my ($group, $ttl) = @{$groups{$path}};
    my $request = pack 'a16 x24', $owns{$path}[3];
    ioctl($sender, 0x8933, $request) or fail();    # SIOCGIFINDEX
    my $index = substr $request, 16, 4;
    my $listener = open_socket($group, $port, unpack 'i', $index);
    if ($group eq '255.255.255.255') {
        setsockopt($sender, SOL_SOCKET, SO_BROADCAST, 1) or fail();
    } elsif ($address =~ /:/) {
        setsockopt($listener, 41, 20, Socket::inet_pton(Socket::AF_INET6(), $group) . $index) or fail();    # IPV6_JOIN_GROUP
        setsockopt($sender, 41, 17, $index) or fail();             # IPV6_MULTICAST_IF
        setsockopt($sender, 41, 18, pack('i', $ttl)) or fail();    # IPV6_MULTICAST_HOPS
    } else {
        my $membership = inet_aton($group) . inet_aton($address) . $index;
        setsockopt($listener, 0, 35, $membership) or fail();      # IP_ADD_MEMBERSHIP
        setsockopt($sender, 0, 32, $membership) or fail();        # IP_MULTICAST_IF
        setsockopt($sender, 0, 33, pack('i', $ttl)) or fail();    # IP_MULTICAST_TTL
    }
    $listeners{$path} = $listener;
}

sub bind_path {
    my ($path, $address, $port) = @_;
    my $is_bound = eval {
        my $sock = open_socket($address, $port);
        my $sender = exists $source_ports{$path} ? open_socket($address, $source_ports{$path}) : $sock;
        join_group($path, $address, $port, $sender) if $groups{$path};
        ($sockets{$path}, $senders{$path}) = ($sock, $sender);
    };
    return 'bound' if $is_bound;
    die $@ unless ref $@;
    return $@->[0];
}

sub exchange_multicast {
    my ($path) = @_;
    my $head = "corotui $settings{nonce} $path ";
    send($senders{$path}, $head . $owns{$path}[0], 0x40, place($groups{$path}[0], $owns{$path}[2]));
    for (1 .. 256) {
        last unless defined recv($listeners{$path}, my $text, 200, 0x40);
        my $flow = $text =~ /^\Q$head\E([0-9]+)\z/ && $flows{"$path $1"};
        $flow->{multicast} = 1 if $flow;
    }
}

sub name_error {
    local $! = $_[0];
    my @known = grep { $!{$_} } @WORDS;
    return @known ? $known[0] : 'other';
}

my %recvmsg = (x86_64 => 47, aarch64 => 212, riscv64 => 212, ppc64le => 342, s390x => 372);
my $recvmsg = $recvmsg{$machine};

# Read ICMP and ARP errors for packets that were already sent. Perl has no built-in recvmsg.
sub take_errors {
    my ($path) = @_;
    my $taken = 0;
    while ($recvmsg && $taken < 256) {
        my ($name, $data, $control) = ('', '', '');
        vec($name, 27, 8) = vec($data, 0, 8) = vec($control, 511, 8) = 0;
        my $vector = pack 'P Q', $data, 1;
        my $header = pack 'P L x4 P Q P Q l x4', $name, 28, $vector, 1, $control, 512, 0;
        last if syscall($recvmsg, fileno($senders{$path}), $header, 0x2040) < 0;    # MSG_ERRQUEUE, MSG_DONTWAIT
        $taken++;
        my ($level, $kind, $number, $origin, $what, $code) = unpack 'x8 l l L C C C', $control;
        next unless ($level == 0 && $kind == 11 || $level == 41 && $kind == 25) && $number;
        next if $number == Errno::EMSGSIZE();
        # IPv4 reports ICMP "administratively prohibited" with the same errno as an unreachable host.
        my $error = $origin == 2 && $what == 3 && $code =~ /^(9|10|13)\z/ ? 'EACCES' : name_error($number);
        my $host = $level ? Socket::inet_ntop(Socket::AF_INET6(), substr $control, 40, 16) : inet_ntoa(substr $control, 36, 4);
        my $to = $level ? substr($name, 8, 16) : substr($name, 4, 4);
        for my $flow (values %flows) {
            next unless $flow->{path} eq $path && $to eq substr($flow->{to}, $level ? 8 : 4, length $to);
            ($flow->{error}, $flow->{rejected_by}) = ($error, $origin == 2 || $origin == 3 ? $host : '');
        }
    }
    return $taken;
}

# Return the kernel's wall-clock timestamp of the last packet, because a busy node may read it much later.
sub came_at {
    my $pair = pack 'l!l!', 0, 0;
    return seconds(0) unless ioctl($_[0], 0x8906, $pair);    # SIOCGSTAMP
    my ($seconds, $micro) = unpack 'l!l!', $pair;
    return $seconds + $micro / 1e6;
}

sub deliver {
    my ($flow, $number, $size, $again) = @_;
    my $at = seconds(0);
    my $held = $flow->{stamp} && $at > $flow->{stamp_at} ? ($at - $flow->{stamp_at}) * 1e6 : 0;
    my $text = sprintf '%s%d %d %d %d %d ', $flow->{head}, $number, ($at - $zero) * 1e6 + 1, $flow->{stamp}, $held,
        $flow->{largest};
    $text .= 'x' x ($size - length $text) if $size > length $text;
    return 1 if defined send($flow->{sock}, $text, 0x40, $flow->{to});    # MSG_DONTWAIT
    my $error = $! + 0;
    # An error caused by an earlier packet also makes this call fail.
    return deliver($flow, $number, $size, 1) if take_errors($flow->{path}) && !$again;
    $flow->{error} = name_error($error) unless grep { $error == $_ } Errno::EAGAIN(), Errno::ENOBUFS(), Errno::EMSGSIZE();
    return 0;
}

sub receive {
    my ($path) = @_;
    my $from = recv($sockets{$path}, my $data, 65535, 0x40);
    unless (defined $from) { take_errors($path); return 0 }
    my $at = came_at($sockets{$path});
    my (undef, $nonce, $who, $number, $stamp, $answered, $held, $confirmed, $rest) = split / /, substr($data, 0, 200), 9;
    return 1 unless defined $rest && $nonce eq $settings{nonce};
    my $flow = $flows{"$path $who"} or return 1;
    for ($number, $stamp, $answered, $held, $confirmed) { return 1 unless /^-?[0-9]{1,18}\z/ }
    $flow->{largest} = length $data if length $data > $flow->{largest};
    $flow->{confirmed} = $confirmed if $confirmed > $flow->{confirmed};
    $flow->{source} = $from;
    ($flow->{stamp}, $flow->{stamp_at}) = ($stamp, $at);
    if ($answered > $flow->{answered}) {
        $flow->{answered} = $answered;
        my $took = (($at - $zero) * 1e6 + 1 - $answered - $held) / 1e3;
        push @{$flow->{trips}}, $took > 0 ? $took : 0;
    }
    if ($number >= $count) {
        $flow->{at_end} = 1;
    } elsif ($number >= 0) {
        if (vec($flow->{seen}, $number, 1)) { $flow->{duplicates}++; return 1 }
        vec($flow->{seen}, $number, 1) = 1;
        $flow->{arrived}++;
        if ($number < $flow->{newest}) { $flow->{reordered}++ } else { $flow->{newest} = $number }
    }
    return 1;
}

sub largest_of { my $most = 0; for (@_) { $most = $_ if $_ > $most } return $most }

# Search for the largest packet that arrives. A size is too large only after several attempts were lost.
sub search {
    my ($flow, $at) = @_;
    my ($low, $queue) = ($flow->{confirmed}, $flow->{queue});
    if ($low >= $flow->{size}) {
        $flow->{found} = 1;
    } elsif (@$queue) {
        deliver($flow, -1, shift @$queue);
        $flow->{due} = $at + (@$queue ? $spacing : 0.1 + 2e-3 * largest_of(@{$flow->{trips}}));
    } elsif (!@{$flow->{trips}}) {
        @$queue = ($flow->{size});
    } else {
        my ($high) = grep { $_ > $low } @{$flow->{round}};
        $high = $flow->{size} unless defined $high;
        my $step = int(($high - $low) / 8) || 1;
        my @sizes;
        for (my $size = $low + $step; $size < $high; $size += $step) { push @sizes, $size }
        $flow->{round} = [@sizes, $high];
        $flow->{queue} = [(@sizes) x 6];
        $flow->{found} = !@sizes;
    }
}

sub all_settled {
    my ($at) = @_;
    for my $flow (values %flows) {
        return 0 if $groups{$flow->{path}} && !$flow->{multicast} && $at - $began <= $PATIENCE;
        if (@{$flow->{trips}}) {
            return 0 unless $flow->{found} && $flow->{at_end};
        } else {
            return 0 unless $at - $began > $PATIENCE;
        }
    }
    return 1;
}

# Runs in a child process because name resolution or the connection may hang.
sub try_qnetd {
    my ($host, $port) = @_;
    my $child = fork;
    return $child if $child || !defined $child;
    local $SIG{ALRM} = sub { print_line('qnetd', 'no response'); POSIX::_exit(0) };
    alarm 3;
    my ($error, @found) = Socket::getaddrinfo($host, $port, {socktype => SOCK_STREAM});
    my $why = 'the host name does not resolve';
    for my $to (@found) {
        socket(my $sock, $to->{family}, SOCK_STREAM, 0) or next;
        $why = connect($sock, $to->{addr}) ? '' : lc "$!";
        last if $why eq '';
    }
    print_line('qnetd', $why);
    POSIX::_exit(0);
}

while (1) {
    my ($word, @rest) = line(120);
    if ($word eq 'go') { last }
    elsif ($word eq 'set') { $settings{$rest[0]} = $rest[1] }
    elsif ($word eq 'end') { $owns{$rest[0]} = [@rest[1 .. 4]] }
    elsif ($word eq 'from') { $source_ports{$rest[0]} = $rest[1] }
    elsif ($word eq 'group') { $groups{$rest[0]} = [@rest[1, 2]] }
    elsif ($word eq 'peer') {
        $flows{"$rest[0] $rest[1]"} = {
            path => $rest[0], who => $rest[1], address => $rest[2], port => $rest[3], size => $rest[4], found => !$rest[4],
            round => [$rest[4]], queue => [($rest[4]) x 5], trips => [], seen => '', newest => -1, error => '', rejected_by => '', source => '',
            map { $_ => 0 } qw(sent arrived duplicates reordered largest at_end stamp stamp_at answered confirmed due),
        };
    }
    elsif ($word eq 'bind') {
        for (sort keys %owns) { print_line('end', $_, bind_path($_, @{$owns{$_}}[1, 2])) }
        print_line('ready');
    }
}
for (keys %flows) {
    my $flow = $flows{$_};
    my $path = $flow->{path};
    if (!$sockets{$path}) { delete $flows{$_}; next }
    $flow->{to} = place($flow->{address}, $flow->{port});
    $flow->{sock} = $senders{$path};
    $flow->{head} = "corotui $settings{nonce} $owns{$path}[0] ";
}

print_line('going');
my $qnetd = defined $settings{qnetd} ? try_qnetd(@settings{qw(qnetd qnetd-port)}) : 0;
($began, $zero) = (seconds(1), seconds(0));
came_at($_) for values %sockets;    # the first call enables kernel timestamps
($count, $gap) = @settings{qw(count gap)};
my @order = map { $flows{$_} } sort keys %flows;
$spacing = 0.005 * (int(@order / 10) || 1);
my ($total, $last, $done, $tail, $shift) = ($count * @order, 0, 0, $began, $began);
my %paths = map { fileno($sockets{$_}) => $_ } keys %sockets;
while (1) {
    my $at = seconds(1);
    if ($last < $total) {
        # If a busy node falls behind, do not send the backlog in a burst.
        $shift = $at - $last * $gap - 0.02 if $shift < $at - $last * $gap - 0.02;
        while ($last < $total && $at >= $shift + $last * $gap) {
            my $flow = $order[$last % @order];
            $flow->{sent} += deliver($flow, int($last / @order), 0);
            $last++;
        }
    } elsif ($at >= $tail) {
        $tail = $at + 0.03;
        deliver($_, $count, 0) for @order;
        exchange_multicast($_) for keys %listeners;
    }
    for (@order) { search($_, $at) if !$_->{found} && $at >= $_->{due} }
    if (!$done && $last == $total && ($at - $began > $LIMIT || all_settled($at))) { $done = 1; print_line('done') }
    POSIX::_exit(0) if $at - $began > 3 * $LIMIT;
    my $bits = ready($last < $total ? $gap : 0.005, 0, keys %paths);
    if ($bits ne '') {
        read_more(0) if vec($bits, 0, 1);
        for my $handle (keys %paths) {
            next unless vec($bits, $handle, 1);
            for (1 .. 64) { last unless receive($paths{$handle}) }
        }
    }
    last if index($inbox, "\n") >= 0;
}
line(1);

for my $flow (@order) {
    my @key = @$flow{qw(path who)};
    my $source = '-';
    if ($flow->{source} ne '') {
        $source = Socket::sockaddr_family($flow->{source}) == AF_INET
            ? inet_ntoa((unpack_sockaddr_in($flow->{source}))[1])
            : Socket::inet_ntop(Socket::AF_INET6(), (Socket::unpack_sockaddr_in6($flow->{source}))[1]);
    }
    print_line('sent', @key, $flow->{sent}, $flow->{error} || '-', $flow->{rejected_by} || '-', $flow->{found} ? $flow->{confirmed} : 0);
    print_line('got', @key, @$flow{qw(arrived duplicates reordered)}, $source);
    print_line('multicast', @key) if $flow->{multicast};
    my @trips = @{$flow->{trips}} or next;
    my $steps = 0;
    $steps += abs($trips[$_] - $trips[$_ - 1]) for 1 .. $#trips;
    my @ranked = sort { $a <=> $b } @trips;
    print_line('trips', @key, map { sprintf '%.3f', $_ }
        $ranked[0], $ranked[@ranked / 2], $ranked[int(@ranked * 99 / 100)], $steps / ($#trips || 1));
}
for my $path (sort keys %owns) {
    my ($file, $carrier) = ("/sys/class/net/$owns{$path}[3]", '-');
    if (-d $file) {
        my $text;
        if (open my $handle, '<', "$file/carrier") { $text = <$handle> }
        $carrier = int($text || 0);
    }
    print_line('carrier', $path, $carrier);
}
waitpid($qnetd, 0) if $qnetd;
print_line('stopped');
line(10);    # closing the port while other nodes are still sending would look like a rejection
