"""The catalog of practice faults: shell scripts and nft rules that inject each fault and heal it.

The scripts receive these environment variables:

    NODE     the name of the target node
    ADDRESS  the target node's address on the first network
    PEER     the next node's address on that network
    SPARE    an unused address on that network
    BMC      the address of the target node's BMC, if it has one
    GATEWAY  the gateway's address on the first network
    PORTS    the knet ports, one per link (`5405` or `5405-5406`)
    LAST     the network device of the last network
    NODES    `address=name` of every node on the first network
    KEEP     a directory on the node in which the fault saves data for healing
    FILES    the paths of the files that are backed up and restored
"""

from enum import StrEnum

from corotui.classes import dataclass
from corotui.cluster.commands import ServiceManager
from corotui.conf.constants import AUTHKEY_PATH, CONF_PATH


class NodeScope(StrEnum):
    """The nodes that a step applies to, relative to the target node of the fault."""

    NONE = "none"
    NODE = "node"
    OTHERS = "others"
    ALL = "all"


@dataclass(frozen=True, slots=True)
class FaultStep:
    """A shell script that runs as root on practice nodes to inject or heal a fault."""

    scope: NodeScope
    script: str
    """The script text. It runs with `sh -eu`, so commands that are allowed to fail must end with `|| true`."""


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault that can be simulated in a practice cluster, with the steps that inject and heal the fault."""

    name: str
    """The name of the fault, in kebab case."""
    title: str
    """A description of the fault as a lowercase clause, such as "the node is powered off"."""
    inject_steps: tuple[FaultStep, ...] = ()
    heal_steps: tuple[FaultStep, ...] = ()
    """Scripts that heal the fault. They run after the edited files are restored.

    They must be idempotent and must also work after an interrupted injection.
    """
    edited_files: tuple[str, ...] = ()
    """The paths of the files that the fault edits.

    They are backed up first. Healing restores each file unless it was modified after the fault was injected.
    """
    edited_nodes: NodeScope = NodeScope.NODE
    """The nodes on which the fault edits `edited_files`."""
    restarted_nodes: NodeScope = NodeScope.NONE
    """The nodes on which corosync is restarted when the fault is healed."""
    nft_table: tuple[str, str] | None = None
    """The family and body of an nft table on the host, which filters traffic outside the nodes.

    $VETHS, $PEER_VETHS, $ADDRESS, $SPARE, $PEER, $BMC and $PORTS are substituted.
    """
    unplugged_nodes: NodeScope = NodeScope.NONE
    """The nodes whose switch port on the last network is down, so that their interface has no carrier."""
    needs_bmc: bool = False
    """True if the fault can be injected only into a node that has a BMC."""
    needs_corosync: bool = True
    """True if the fault can be injected only while corosync is running on the node."""
    needs_file: str = ""
    """The path of a file that must exist on the node before the fault can be injected. Empty if none is required."""
    needs_links: int = 1
    """The minimum number of links that a cluster needs for this fault."""
    needs_nodes: int = 1
    """The minimum number of nodes that a cluster needs for this fault."""
    powers_off: bool = False
    """Whether the fault powers off the node."""
    needs_unit: str = ""
    """The systemd unit that must be active on the node before the fault can be injected. Empty if none is required."""


def on_node(script: str) -> tuple[FaultStep, ...]:
    """Return a step that runs the script on the target node."""
    return (FaultStep(NodeScope.NODE, script),)


def on_all(script: str) -> tuple[FaultStep, ...]:
    """Return a step that runs the script on all nodes concurrently."""
    return (FaultStep(NodeScope.ALL, script),)


BACK_UP = """\
mkdir -p "$KEEP/was" "$KEEP/left"
for file in $FILES; do [ ! -e "$file" ] || cp -a --parents "$file" "$KEEP/was"; done
touch "$KEEP/backed-up"
"""
"""A script that backs up the files that a fault is about to edit."""

NOTE_EDITED = """\
for file in $FILES; do [ ! -e "$file" ] || cp -a --parents "$file" "$KEEP/left"; done
touch "$KEEP/edited"
"""
"""A script that saves a copy of the files that a fault has edited, so that later modifications can be detected."""

RESTORE = """\
[ -e "$KEEP/backed-up" ] || exit 0  # nothing was edited on this node, or the files are already restored
is_changed() {
  [ -e "$KEEP/edited" ] || return 1
  [ -e "$1" ] || [ -e "$KEEP/left$1" ] || return 1
  ! cmp -s "$1" "$KEEP/left$1"
}
for file in $FILES; do
  if is_changed "$file"; then echo "$file"; continue; fi
  if [ ! -e "$KEEP/was$file" ]; then rm -f "$file"; continue; fi
  cp -a "$KEEP/was$file" "$file.healed"
  mv "$file.healed" "$file"
done
rm "$KEEP/backed-up"
"""
"""A script that restores the files that a fault edited.

If a file was modified, created or removed after the injection, the script prints its path and leaves it unchanged.
"""


HOSTS = "/etc/hosts"
RESTART = f"{ServiceManager.SYSTEMD.command('restart')} || true\n"  # the fault may prevent corosync from starting
STOP = f"{ServiceManager.SYSTEMD.command('stop')}\n"
RELOAD = "corosync-cfgtool -R >/dev/null || true\n"


def add_firewall(hook: str) -> str:
    """Return a script that drops traffic to corosync's ports in the "input" or "output" hook of the node's firewall."""
    return (
        "nft add table inet host_firewall\n"
        f"nft add chain inet host_firewall {hook}"
        f" '{{ type filter hook {hook} priority 0; policy accept; }}'\n"
        f"nft add rule inet host_firewall {hook} udp dport $PORTS counter drop\n"
    )


def remove_firewall(hook: str) -> str:
    """Return a script that removes the firewall rules added by `add_firewall`."""
    return (
        f"nft delete chain inet host_firewall {hook} 2>/dev/null || true\n"
        "nft list table inet host_firewall 2>/dev/null | grep -q chain ||"
        " nft delete table inet host_firewall 2>/dev/null || true\n"
    )


def add_table(name: str, chains: str, hook: str, rules: str) -> str:
    """Return a script that adds an nft table with `chains` and a base chain for `hook` ("input priority 0")."""
    return (
        f"nft -f - <<-END\ntable inet practice_{name} {{\n{chains}\n"
        f"chain hooked {{ type filter hook {hook}; {rules}; }}\n}}\nEND\n"
    )


def remove_table(name: str) -> str:
    """Return a script that removes the nft table added by `add_table`."""
    return f"nft delete table inet practice_{name} 2>/dev/null || true\n"


ADD_CONDITION = """\
mkdir -p /run/systemd/system/corosync.service.d
printf '[Unit]\\nConditionPathExists=/srv/ready\\n' >/run/systemd/system/corosync.service.d/wait.conf
systemctl daemon-reload
"""
DROP_AT_INGRESS = """\
devices=$(cd /sys/class/net && echo eth* | tr ' ' ,)
nft -f - <<-END
table netdev practice_ingress {
chain wire { type filter hook ingress devices = { $devices } priority 0; udp dport $PORTS counter drop; }
}
END
"""


def set_option(section: str, key: str, value: str) -> str:
    """Return a script that sets a corosync.conf option in the first matching section, or in a new section."""
    return edit_conf(
        rf"""
/^[ \t]*{section}[ \t]*[{{]/ && !seen {{ print; print "\t{key}: {value}"; seen = 1; next }}
/^[ \t]*{key}:/ {{ next }}
{{ print }}
END {{ if (!seen) print "{section} {{\n\t{key}: {value}\n}}" }}"""
    )


def fill_disk(path: str) -> str:
    """Return a script that simulates a full disk by mounting a small, full tmpfs over a directory.

    The tmpfs contains the same files as the directory.
    """
    return (
        f"cp -a {path} $KEEP/copy\nmount -t tmpfs -o size=256k,mode=755 practice {path}\n"
        f"cp -a $KEEP/copy/. {path}/ || true\nhead -c 1m /dev/zero >{path}/filler 2>/dev/null || true\n"
    )


def unfill_disk(path: str) -> str:
    """Return a script that reverts `fill_disk`."""
    return f"systemctl stop corosync || true\numount {path} || umount -l {path} || true\n"


def edit_conf(awk: str) -> str:
    """Return a script that filters corosync.conf through an awk program, keeping the file's owner and mode."""
    return f"awk '{awk}' {CONF_PATH} >$KEEP/conf\ncat $KEEP/conf >{CONF_PATH}\nrm $KEEP/conf\n"


NAMES_AS_ADDRESSES = (
    "for pair in $NODES; do\n"
    r'  sed -i "s/^\([[:space:]]*ring0_addr:[[:space:]]*\)${pair%=*}[[:space:]]*$/\1${pair#*=}/"'
    f" {CONF_PATH}\ndone\n"
)
NAME_ON_LOOPBACK = f"""\
sed -i "/[[:space:]]$NODE\\([[:space:]]\\|$\\)/d" {HOSTS}
sed -i "1a 127.0.1.1\\t$NODE" {HOSTS}
"""
CHANGE_TOKEN = set_option("totem", "token", "7000")
REMOVE_OWN_NODE = (
    edit_conf(
        r"""
/^[ \t]*node[ \t]*[{]/ { block = $0; inside = 1; mine = 0; next }
inside {
  block = block "\n" $0
  if ($NF == ENVIRON["ADDRESS"] || $NF == ENVIRON["NODE"]) mine = 1
  if ($0 ~ /[}]/) { if (!mine) print block; inside = 0 }
  next
}
{ print }"""
    )
    + f'! grep -qF "$ADDRESS" {CONF_PATH}\n'
)
LOG_TO_FILE = edit_conf(
    r"""
/^[ \t]*logging[ \t]*[{]/ && !seen {
  print; print "\tto_logfile: yes"; print "\tlogfile: /var/log/cluster/corosync.log"; seen = 1; next
}
seen && /^[ \t]*(to_logfile|logfile):/ { next }
{ print }
END { if (!seen) print "logging {\n\tto_logfile: yes\n\tlogfile: /var/log/cluster/corosync.log\n}" }"""
)
START_MANUALLY = """\
systemctl stop corosync
systemd-run --quiet --scope --collect corosync
systemctl start corosync || true
"""
STOP_MANUALLY_STARTED = """\
main=$(systemctl show corosync -p MainPID --value)
for pid in $(pidof corosync); do [ "$pid" = "$main" ] || kill "$pid"; done
for turn in $(seq 100); do
  left=0
  for pid in $(pidof corosync); do [ "$pid" = "$main" ] || left=1; done
  [ $left = 1 ] || break
  sleep 0.1
done
"""
CHANGE_ADDRESS = """\
ip address delete $ADDRESS/24 dev eth0
ip address replace $SPARE/24 broadcast + dev eth0
ip route replace default via $GATEWAY
"""
# If the operator has accepted the new address, the node keeps both: one for corosync, and one for SSH.
RESTORE_ADDRESS = """\
ip address add $ADDRESS/24 broadcast + dev eth0 2>/dev/null || true
grep -qsw $SPARE /etc/corosync/corosync.conf || ip address delete $SPARE/24 dev eth0 2>/dev/null || true
ip address show dev eth0 | grep -q " $ADDRESS/" || ip address add $ADDRESS/24 broadcast + dev eth0
ip route replace default via $GATEWAY
"""
# This is what systemd-networkd does by default when an interface loses its carrier.
DROP_ADDRESS = """\
ip -4 -o address show dev $LAST | awk '{ print $4; exit }' >$KEEP/address
ip -4 address flush dev $LAST
"""
RETURN_ADDRESS = "[ ! -s $KEEP/address ] || ip address replace $(cat $KEEP/address) broadcast + dev $LAST\n"
TAKE_ADDRESS = "echo $PEER >$KEEP/taken\nip address add $PEER/32 dev eth0\n"
# Use the saved address, because PEER refers to a different node if the cluster has grown since the injection.
RELEASE_ADDRESS = "[ ! -e $KEEP/taken ] || ip address delete $(cat $KEEP/taken)/32 dev eth0 || true\n"
MAKE_LOG_FOLDER = "[ -d /var/log/cluster ] || { mkdir /var/log/cluster; touch $KEEP/made-folder; }\n"
REMOVE_LOG_FOLDER = "[ ! -d /var/log/cluster ] || mv /var/log/cluster $KEEP/folder\n"
RESTORE_LOG_FOLDER = """\
[ ! -e $KEEP/made-folder ] || rm -rf /var/log/cluster
[ ! -d $KEEP/folder ] || [ -d /var/log/cluster ] || mv $KEEP/folder /var/log/cluster
"""
RESTORE_STATE_DIR = """\
if mountpoint -q /var/lib/corosync; then
  systemctl stop corosync || true
  umount /var/lib/corosync
fi
"""
CLOSE_QNETD_PORT = """\
nft add table inet qnetd_firewall
nft add chain inet qnetd_firewall input '{ type filter hook input priority 0; policy accept; }'
nft add rule inet qnetd_firewall input tcp dport 5403 counter drop
"""
OPEN_QNETD_PORT = "nft delete table inet qnetd_firewall 2>/dev/null || true\n"
BLOCK_ROUTES = f"""\
for address in $(sed -n 's/^[[:space:]]*ring[0-7]_addr:[[:space:]]*//p' {CONF_PATH}); do
  ip -o address show | grep -q " $address/" || ip route add blackhole "$address"
done
"""
ROUTE_THROUGH_TUNNEL = "ip tuntap add dev tun0 mode tun\nip link set tun0 up\n" + BLOCK_ROUTES.replace(
    'blackhole "$address"', '"$address" dev tun0'
)
UNBLOCK_ROUTES = """\
ip route show type blackhole | while read -r kind address rest; do ip route del $kind $address; done
"""
OTHER_PORT = f"""\
cat >>{CONF_PATH} <<-END
totem {{
  interface {{
    linknumber: 0
    mcastport: 5505
  }}
}}
END
"""
# Shrink /dev/shm to just above its current usage, then fill the remaining space.
FILL_SHM = """\
findmnt -no OPTIONS /dev/shm | tr , '\\n' | sed -n 's/^size=//p' >$KEEP/size
mount -o remount,size=$(($(df -k --output=used /dev/shm | tail -n 1) + 100))k /dev/shm
head -c 1m /dev/zero >/dev/shm/filler 2>/dev/null || true
"""
FREE_SHM = """\
rm -f /dev/shm/filler
if [ -e $KEEP/size ]; then
  size=$(cat $KEEP/size)
  mount -o remount,size=${size:-50%} /dev/shm
fi
"""
_LIBRARY = "$(ldd /usr/sbin/corosync | sed -n 's/.*libqb[^ ]* => \\([^ ]*\\) .*/\\1/p')"
# Move the library file, not its link: ldconfig removes a dangling link and recreates the link if the file exists.
REMOVE_LIBRARY = f"library=$(readlink -f {_LIBRARY})\necho $library >$KEEP/path\nmv $library $KEEP/library\n"
RESTORE_LIBRARY = "[ ! -e $KEEP/library ] || mv $KEEP/library $(cat $KEEP/path)\nldconfig\n"
CHANGE_HOST_KEYS = """\
cp -a /etc/ssh $KEEP/copy
mv $KEEP/copy $KEEP/ssh  # never restore an incomplete copy
rm /etc/ssh/ssh_host_*
ssh-keygen -q -A
systemctl reload ssh  # since OpenSSH 9.8, the listener keeps the keys that it loaded at startup
"""
RESTORE_HOST_KEYS = """\
[ ! -d $KEEP/ssh ] || { rm -f /etc/ssh/ssh_host_*; cp -a $KEEP/ssh/ssh_host_* /etc/ssh; systemctl reload ssh; }
"""
HOLD_PORT = """\
systemd-run --quiet --collect --unit=practice-port perl -MIO::Socket::INET -e \\
  "push @held, IO::Socket::INET->new(LocalAddr => '$ADDRESS', LocalPort => 5405, Proto => 'udp') || die; sleep"
for turn in $(seq 50); do ss -Huan 'sport = :5405' | grep -q . && break; sleep 0.1; done
ss -Huan 'sport = :5405' | grep -q .  # verify the fault: systemd would expand a Perl scalar variable to nothing
"""
REMOVE_UNIT = """\
path=$(systemctl show corosync -p FragmentPath --value)
echo "$path" >$KEEP/path
mv "$path" $KEEP/unit
[ ! -e /etc/init.d/corosync ] || mv /etc/init.d/corosync $KEEP/init  # systemd would generate a unit from it
systemctl daemon-reload
"""
RESTORE_UNIT = """\
[ ! -e $KEEP/unit ] || mv $KEEP/unit $(cat $KEEP/path)
[ ! -e $KEEP/init ] || mv $KEEP/init /etc/init.d/corosync
systemctl daemon-reload
"""


def on_wire(rules: str) -> tuple[str, str]:
    """Return an nft bridge table that runs on the host and filters the traffic between the nodes."""
    return ("bridge", f"chain path {{ type filter hook forward priority 0; policy accept;\n{rules}}}\n")


NETWORK_FAULTS = (
    Fault(
        "security-group",
        "the network drops corosync's UDP traffic to and from the node",
        nft_table=on_wire(
            "oifname { $VETHS } udp dport $PORTS counter drop;\niifname { $VETHS } udp dport $PORTS counter drop;\n"
        ),
        needs_corosync=False,
    ),
    Fault(
        "pair-cut",
        "the node and the next node cannot reach each other, but both reach all other nodes",
        nft_table=on_wire(
            "iifname { $VETHS } oifname { $PEER_VETHS } counter drop;\n"
            "iifname { $PEER_VETHS } oifname { $VETHS } counter drop;\n"
        ),
        needs_corosync=False,
        needs_nodes=3,
    ),
    Fault(
        "packet-loss",
        "the network drops 30 % of the corosync packets sent to the node",
        nft_table=on_wire("oifname { $VETHS } udp dport $PORTS numgen random mod 100 < 30 counter drop;\n"),
        needs_corosync=False,
    ),
    Fault(
        "packet-loss-heavy",
        "the network drops 60 % of the corosync packets sent to the node",
        nft_table=on_wire("oifname { $VETHS } udp dport $PORTS numgen random mod 100 < 60 counter drop;\n"),
        needs_corosync=False,
    ),
    Fault(
        "packet-loss-link",
        "the network drops 30 % of the corosync packets sent to the node on its first network",
        nft_table=on_wire("ip daddr $ADDRESS udp dport $PORTS numgen random mod 100 < 30 counter drop;\n"),
        needs_corosync=False,
        needs_links=2,
    ),
    Fault(
        "packet-size",
        "the network drops UDP packets larger than 600 bytes to and from the node",
        nft_table=on_wire(
            "oifname { $VETHS } meta l4proto udp meta length > 600 counter drop;\n"
            "iifname { $VETHS } meta l4proto udp meta length > 600 counter drop;\n"
        ),
        needs_corosync=False,
    ),
    Fault(
        "link-down",
        "the node's interface to the last network is down, while the first network stays up",
        inject_steps=on_node("ip link set $LAST down"),
        heal_steps=on_node("ip link set $LAST up"),
        needs_corosync=False,
        needs_links=2,
    ),
    Fault(
        "carrier-lost",
        "the node's cable to the last network is pulled, and its network manager removes the address",
        inject_steps=on_node(DROP_ADDRESS),
        heal_steps=on_node(RETURN_ADDRESS),
        unplugged_nodes=NodeScope.NODE,
        needs_corosync=False,
        needs_links=2,
    ),
    Fault(
        "switch-dead",
        "the switch of the last network is off, and every node's network manager removes the address",
        inject_steps=on_all(DROP_ADDRESS),
        heal_steps=on_all(RETURN_ADDRESS),
        unplugged_nodes=NodeScope.ALL,
        needs_corosync=False,
        needs_links=2,
    ),
    Fault(
        "queue-limited",
        "the node's interface to the last network is limited to 500 bytes per second, and excess packets are dropped",
        inject_steps=on_node("tc qdisc replace dev $LAST root tbf rate 4kbit burst 1540 latency 50ms"),
        heal_steps=on_node("tc qdisc del dev $LAST root 2>/dev/null || true"),
        needs_corosync=False,
        needs_links=2,
    ),
    Fault(
        "interface-down",
        "the node's interface to the first network is down, which also cuts off SSH",
        inject_steps=on_node("ip link set eth0 down"),
        heal_steps=on_node("ip link set eth0 up\nip route replace default via $GATEWAY\n"),
        needs_corosync=False,
    ),
    Fault(
        "mtu-differs",
        "the node's first interface has an MTU of 9000, but the network has an MTU of 1500",
        inject_steps=on_node("ip link set eth0 mtu 9000"),
        heal_steps=on_node("ip link set eth0 mtu 1500\nsystemctl kill -s KILL corosync || true\n"),
        restarted_nodes=NodeScope.ALL,
    ),
    Fault(
        "route-missing",
        "the node has a blackhole route to every other node",
        inject_steps=on_node(BLOCK_ROUTES),
        heal_steps=on_node(UNBLOCK_ROUTES),
        needs_corosync=False,
        needs_nodes=2,
    ),
    Fault(
        "route-wrong",
        "the node routes traffic for the other nodes into a VPN tunnel",
        inject_steps=on_node(ROUTE_THROUGH_TUNNEL),
        heal_steps=on_node("ip link del tun0 2>/dev/null || true"),
        needs_corosync=False,
        needs_nodes=2,
    ),
    Fault(
        "address-gone",
        "the node's address on the first network has changed, but SSH still reaches the node",
        inject_steps=on_node(CHANGE_ADDRESS),
        heal_steps=on_node(RESTORE_ADDRESS),
        nft_table=(
            "ip",
            "chain ssh { type nat hook output priority -100;\nip daddr $ADDRESS tcp dport 22 dnat to $SPARE;\n}\n",
        ),
        needs_corosync=False,
    ),
    Fault(
        "address-taken",
        "the node also has the IP address of the next node",
        inject_steps=on_node(TAKE_ADDRESS),
        heal_steps=on_node(RELEASE_ADDRESS),
        needs_corosync=False,
        needs_nodes=2,
    ),
    Fault("node-off", "the node is powered off", needs_corosync=False, powers_off=True),
)


FIREWALL_FAULTS = (
    Fault(
        "host-firewall",
        "the node's firewall drops incoming corosync traffic",
        inject_steps=on_node(add_firewall("input")),
        heal_steps=on_node(remove_firewall("input")),
        needs_corosync=False,
    ),
    Fault(
        "host-firewall-out",
        "the node's firewall drops outgoing corosync traffic",
        inject_steps=on_node(add_firewall("output")),
        heal_steps=on_node(remove_firewall("output")),
        needs_corosync=False,
    ),
    Fault(
        "firewall-all-nodes",
        "every node's firewall drops incoming corosync traffic",
        inject_steps=on_all(add_firewall("input")),
        heal_steps=on_all(remove_firewall("input")),
        needs_corosync=False,
    ),
    Fault(
        "firewall-jump",
        "the node's firewall drops corosync traffic in a chain that is reached by a jump rule",
        inject_steps=on_node(
            add_table("jump", "chain ring { udp dport $PORTS counter drop; }", "input priority 0", "jump ring")
        ),
        heal_steps=on_node(remove_table("jump")),
        needs_corosync=False,
    ),
    Fault(
        "firewall-raw",
        "the node drops corosync traffic in the prerouting hook, before the filter rules",
        inject_steps=on_node(add_table("raw", "", "prerouting priority -300", "udp dport $PORTS counter drop")),
        heal_steps=on_node(remove_table("raw")),
        needs_corosync=False,
    ),
    Fault(
        "firewall-ingress",
        "the node drops corosync traffic in the ingress hook, before all other rules",
        inject_steps=on_node(DROP_AT_INGRESS),
        heal_steps=on_node("nft delete table netdev practice_ingress 2>/dev/null || true"),
        needs_corosync=False,
    ),
    Fault(
        "firewall-answers-only",
        "the node's firewall allows only SSH and replies, so corosync depends on connection tracking",
        inject_steps=on_node(
            add_table(
                "answers",
                "",
                "input priority 0; policy drop",
                'ct state established,related accept; iifname "lo" accept; tcp dport 22 accept',
            )
        ),
        heal_steps=on_node(remove_table("answers")),
        needs_corosync=False,
    ),
    Fault(
        "firewall-peer",
        "the node's firewall drops traffic from the next node on the first network",
        inject_steps=on_node(
            add_table(
                "peer",
                "set banned { type ipv4_addr; elements = { $PEER }; }",
                "input priority 0",
                "ip saddr @banned counter drop",
            )
        ),
        heal_steps=on_node(remove_table("peer")),
        needs_corosync=False,
        needs_nodes=2,
    ),
    Fault(
        "firewall-link",
        "the node's firewall drops corosync traffic on the last link only",
        inject_steps=on_node(add_table("link", "", "input priority 0", "udp dport ${PORTS#*-} counter drop")),
        heal_steps=on_node(remove_table("link")),
        needs_corosync=False,
        needs_links=2,
    ),
)


def _edited_conf(
    name: str, title: str, edit: str, *, needs_file: str = "", needs_links: int = 1, needs_nodes: int = 1
) -> Fault:
    """Return a fault that edits corosync.conf on the target node with the script `edit` and restarts corosync."""
    return Fault(
        name,
        title,
        inject_steps=(*on_node(edit), *on_node(RESTART)),
        edited_files=(CONF_PATH,),
        restarted_nodes=NodeScope.NODE,
        needs_file=needs_file,
        needs_links=needs_links,
        needs_nodes=needs_nodes,
    )


CONFIGURATION_FAULTS = (
    Fault(
        "authkey-differs",
        "the node's authkey differs from that of the other nodes",
        inject_steps=(FaultStep(NodeScope.NODE, f"head -c 256 /dev/urandom >{AUTHKEY_PATH}"), *on_node(RESTART)),
        edited_files=(AUTHKEY_PATH,),
        needs_file=AUTHKEY_PATH,
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "authkeys-all-differ",
        "every node has a different authkey",
        inject_steps=(*on_all(f"head -c 256 /dev/urandom >{AUTHKEY_PATH}"), *on_all(RESTART)),
        edited_files=(AUTHKEY_PATH,),
        edited_nodes=NodeScope.ALL,
        needs_file=AUTHKEY_PATH,
        restarted_nodes=NodeScope.ALL,
    ),
    Fault(
        "authkey-missing",
        "the node has no authkey",
        inject_steps=on_node(f"rm {AUTHKEY_PATH}\n{RESTART}"),
        edited_files=(AUTHKEY_PATH,),
        needs_file=AUTHKEY_PATH,
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "authkey-readable",
        "the node's authkey is readable by all users",
        inject_steps=on_node(f"chmod 644 {AUTHKEY_PATH}"),
        edited_files=(AUTHKEY_PATH,),
        needs_file=AUTHKEY_PATH,
    ),
    _edited_conf(
        "conf-differs",
        "the node's corosync.conf has a different token timeout from the other nodes",
        CHANGE_TOKEN,
    ),
    _edited_conf(
        "crypto-differs",
        "the node uses a different cipher from the other nodes",
        set_option("totem", "crypto_cipher", "aes128"),
        needs_file=AUTHKEY_PATH,
    ),
    _edited_conf(
        "port-differs",
        "the node's corosync.conf has a different UDP port for link 0",
        OTHER_PORT,
    ),
    Fault(
        "conf-older",
        "the node cannot join because its config_version is lower than that of the other nodes",
        inject_steps=(
            *on_node(STOP),
            FaultStep(NodeScope.OTHERS, set_option("totem", "config_version", "90") + RELOAD),
            *on_node(RESTART),
        ),
        heal_steps=(FaultStep(NodeScope.OTHERS, RELOAD),),
        edited_files=(CONF_PATH,),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.NODE,
        needs_nodes=3,
    ),
    Fault(
        "half-added",
        "the node is listed in its own corosync.conf, but not in that of the other nodes",
        inject_steps=(FaultStep(NodeScope.OTHERS, REMOVE_OWN_NODE + RELOAD), *on_node(RESTART)),
        heal_steps=(FaultStep(NodeScope.OTHERS, RELOAD),),
        edited_files=(CONF_PATH,),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.NODE,
        needs_nodes=3,
    ),
    _edited_conf(
        "not-in-nodelist",
        "the node's corosync.conf does not list the node itself",
        REMOVE_OWN_NODE,
    ),
    _edited_conf(
        "own-address-wrong",
        "the node's corosync.conf has a wrong address for the node itself",
        f'sed -i "s/: $ADDRESS$/: $SPARE/" {CONF_PATH}\n',
    ),
    _edited_conf(
        "links-crossed",
        "the node's corosync.conf has the addresses of link 0 and link 1 swapped",
        f"sed -i 's/ring0_addr/ringx_addr/; s/ring1_addr/ring0_addr/; s/ringx_addr/ring1_addr/' {CONF_PATH}\n",
        needs_links=2,
    ),
    _edited_conf(
        "conf-refused",
        "the node's corosync.conf has a syntax error",
        f"echo 'this line is neither a section nor a key' >>{CONF_PATH}",
    ),
    _edited_conf(
        "node-id-twice",
        "the node's corosync.conf has duplicate node IDs",
        f"sed -i 's/nodeid: .*/nodeid: 1/' {CONF_PATH}\n",
        needs_nodes=2,
    ),
    Fault(
        "conf-missing",
        "the node's corosync.conf was deleted while corosync is running",
        inject_steps=on_node(f"rm {CONF_PATH}"),
        edited_files=(CONF_PATH,),
    ),
    Fault(
        "expected-votes",
        "expected_votes in corosync.conf is higher than the total votes of the nodes",
        inject_steps=(*on_all(set_option("quorum", "expected_votes", "7")), *on_all(RESTART)),
        edited_files=(CONF_PATH,),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.ALL,
    ),
    Fault(
        "two-node",
        "corosync.conf enables two_node, but the cluster has more than two nodes",
        inject_steps=(*on_all(set_option("quorum", "two_node", "1")), *on_all(RESTART)),
        edited_files=(CONF_PATH,),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.ALL,
        needs_nodes=3,
    ),
    Fault(
        "wait-for-all",
        "wait_for_all is enabled, and only this node was started after all nodes were stopped",
        inject_steps=(
            *on_all(set_option("quorum", "wait_for_all", "1")),
            *on_all(STOP),
            *on_node(RESTART),
        ),
        edited_files=(CONF_PATH,),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.ALL,
        needs_nodes=2,
    ),
    Fault(
        "split-brain",
        "one vote is enough for quorum, and the node is cut off from the other nodes",
        inject_steps=(*on_all(set_option("quorum", "expected_votes", "1")), *on_all(RESTART)),
        nft_table=on_wire("oifname { $VETHS } udp dport $PORTS drop;\niifname { $VETHS } udp dport $PORTS drop;\n"),
        edited_files=(CONF_PATH,),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.ALL,
        needs_nodes=2,
    ),
    _edited_conf(
        "no-realtime",
        "corosync runs without realtime priority on the node",
        set_option("system", "sched_rr", "no"),
    ),
    Fault(
        "value-by-hand",
        "the token timeout was changed manually in the running corosync on the node",
        inject_steps=on_node("corosync-cmapctl -s totem.token u32 4321"),
        restarted_nodes=NodeScope.NODE,
    ),
)


DAEMON_FAULTS = (
    Fault(
        "daemon-stopped",
        "corosync is stopped on the node",
        inject_steps=on_node(ServiceManager.SYSTEMD.command("stop")),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "daemon-crashed",
        "corosync crashed on the node (SIGSEGV)",
        inject_steps=on_node("systemctl kill -s SEGV corosync"),
        heal_steps=on_node("rm -f /var/lib/corosync/core* /var/lib/corosync/fdata*"),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "daemon-killed",
        "corosync was killed on the node (SIGKILL)",
        inject_steps=on_node("systemctl kill -s KILL corosync"),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "daemon-hung",
        "the corosync process on the node is suspended (SIGSTOP)",
        inject_steps=on_node("kill -STOP $(pidof corosync)"),
        heal_steps=on_node("kill -CONT $(pidof corosync) || true"),
    ),
    Fault(
        "daemon-frozen",
        "corosync's control group is frozen on the node, as can happen during a backup",
        inject_steps=on_node("systemctl freeze corosync"),
        heal_steps=on_node("systemctl thaw corosync || true"),
    ),
    Fault(
        "daemon-paused",
        "corosync was paused on the node for 8 s, as can happen during a live migration",
        inject_steps=on_node("kill -STOP $(pidof corosync)\nsleep 8\nkill -CONT $(pidof corosync)\n"),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "already-running",
        "corosync was started manually on the node, so its service fails to start",
        inject_steps=on_node(START_MANUALLY),
        heal_steps=on_node(STOP_MANUALLY_STARTED),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "port-held",
        "another program on the node is using the UDP port of link 0",
        inject_steps=on_node(STOP + HOLD_PORT + RESTART),
        heal_steps=on_node("systemctl stop practice-port || true"),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "unit-masked",
        "the corosync service is masked on the node",
        inject_steps=on_node(STOP + "systemctl -q mask corosync\n"),
        heal_steps=on_node("systemctl -q unmask corosync"),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "unit-condition",
        "a systemd drop-in lets corosync start only if a file exists, and that file is missing",
        inject_steps=on_node(ADD_CONDITION + RESTART),
        heal_steps=on_node("rm -rf /run/systemd/system/corosync.service.d; systemctl daemon-reload"),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "unit-missing",
        "the corosync service unit is missing on the node",
        inject_steps=on_node(STOP + REMOVE_UNIT),
        heal_steps=on_node(RESTORE_UNIT),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "not-enabled",
        "corosync is not enabled to start at boot on the node",
        inject_steps=on_node(ServiceManager.SYSTEMD.disable_command),
        heal_steps=on_node(ServiceManager.SYSTEMD.enable_command),
    ),
    Fault(
        "majority-lost",
        "corosync is stopped on all other nodes",
        inject_steps=(FaultStep(NodeScope.OTHERS, ServiceManager.SYSTEMD.command("stop")),),
        restarted_nodes=NodeScope.OTHERS,
        needs_nodes=2,
    ),
    Fault(
        "qnetd-stopped",
        "corosync-qnetd is stopped on the qnetd host",
        inject_steps=on_node("systemctl stop corosync-qnetd"),
        heal_steps=on_node("systemctl start corosync-qnetd"),
        needs_corosync=False,
        needs_unit="corosync-qnetd",
    ),
    Fault(
        "qnetd-port-closed",
        "the qnetd host's firewall drops incoming traffic on TCP port 5403",
        inject_steps=on_node(CLOSE_QNETD_PORT),
        heal_steps=on_node(OPEN_QNETD_PORT),
        needs_corosync=False,
        needs_unit="corosync-qnetd",
    ),
    Fault(
        "qdevice-stopped",
        "corosync-qdevice is stopped on the node",
        inject_steps=on_node("systemctl stop corosync-qdevice"),
        heal_steps=on_node("systemctl start corosync-qdevice"),
        needs_unit="corosync-qdevice",
    ),
)


MACHINE_FAULTS = (
    Fault(
        "name-on-loopback",
        "corosync.conf uses host names, and the node resolves its own name to 127.0.1.1",
        inject_steps=(
            FaultStep(NodeScope.ALL, NAMES_AS_ADDRESSES),
            FaultStep(NodeScope.NODE, NAME_ON_LOOPBACK),
            *on_node(RESTART),
        ),
        edited_files=(HOSTS, CONF_PATH),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "name-wrong",
        "corosync.conf uses host names, and the node resolves its own name to a wrong address",
        inject_steps=(
            FaultStep(NodeScope.ALL, NAMES_AS_ADDRESSES),
            *on_node(f'sed -i "s/^$ADDRESS[[:space:]].*/$SPARE $NODE/" {HOSTS}\n{RESTART}'),
        ),
        edited_files=(HOSTS, CONF_PATH),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "name-unresolved",
        "corosync.conf uses host names, and the node cannot resolve the name of the next node",
        inject_steps=(
            FaultStep(NodeScope.ALL, NAMES_AS_ADDRESSES),
            *on_node(f'sed -i "/^$PEER[[:space:]]/d" {HOSTS}\n{RESTART}'),
        ),
        edited_files=(HOSTS, CONF_PATH),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.NODE,
        needs_nodes=2,
    ),
    Fault(
        "log-directory-missing",
        "corosync is configured to log to /var/log/cluster, which does not exist on the node",
        inject_steps=(
            FaultStep(NodeScope.ALL, LOG_TO_FILE),
            FaultStep(NodeScope.OTHERS, MAKE_LOG_FOLDER),
            FaultStep(NodeScope.NODE, REMOVE_LOG_FOLDER),
            *on_node(RESTART),
        ),
        heal_steps=on_all(RESTORE_LOG_FOLDER),
        edited_files=(CONF_PATH,),
        edited_nodes=NodeScope.ALL,
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "log-disk-full",
        "the file system that holds corosync's log is full on the node",
        inject_steps=on_node(LOG_TO_FILE + "mkdir -p /var/log/cluster\n" + fill_disk("/var/log/cluster") + RESTART),
        heal_steps=on_node(unfill_disk("/var/log/cluster") + "rmdir /var/log/cluster || true\n"),
        edited_files=(CONF_PATH,),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "state-dir-read-only",
        "/var/lib/corosync is read-only on the node",
        inject_steps=on_node("mount -t tmpfs -o ro,size=64k practice /var/lib/corosync\n" + RESTART),
        heal_steps=on_node(RESTORE_STATE_DIR),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "state-disk-full",
        "the file system that holds /var/lib/corosync filled up while corosync is running",
        inject_steps=on_node(fill_disk("/var/lib/corosync")),
        heal_steps=on_node(unfill_disk("/var/lib/corosync")),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "shm-full",
        "shared memory (/dev/shm) filled up on the node while corosync is running",
        inject_steps=on_node(FILL_SHM),
        heal_steps=on_node(FREE_SHM),
    ),
    Fault(
        "shm-full-at-start",
        "shared memory (/dev/shm) was full on the node when corosync started",
        inject_steps=on_node(STOP + FILL_SHM + RESTART),
        heal_steps=on_node(FREE_SHM),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "library-missing",
        "a library that corosync needs is missing on the node",
        inject_steps=on_node(REMOVE_LIBRARY + RESTART),
        heal_steps=on_node(RESTORE_LIBRARY),
        restarted_nodes=NodeScope.NODE,
    ),
    Fault(
        "sshd-hung",
        "sshd on the node is suspended (SIGSTOP), so connections open but get no response",
        inject_steps=on_node("kill -STOP $(pidof sshd)"),
        heal_steps=on_node("kill -CONT $(pidof sshd)"),
        needs_corosync=False,
    ),
    Fault(
        "sudo-broken",
        "sudo cannot gain root privileges on the node",
        inject_steps=on_node('chmod u-s "$(command -v sudo)"'),
        heal_steps=on_node('chmod u+s "$(command -v sudo)"'),
        needs_corosync=False,
    ),
    Fault(
        "host-key-changed",
        "the node's SSH host key has changed",
        inject_steps=on_node(CHANGE_HOST_KEYS),
        heal_steps=on_node(RESTORE_HOST_KEYS),
        needs_corosync=False,
    ),
)


FENCE_AGENT = "/usr/sbin/fence_practice"


PACEMAKER_FAULTS = (
    Fault(
        "pacemaker-stopped",
        "Pacemaker is stopped on the node while corosync is running",
        inject_steps=on_node("systemctl stop pacemaker"),
        heal_steps=on_node("systemctl start pacemaker"),
        needs_unit="pacemaker",
    ),
    Fault(
        "standby-left",
        "the node was left in standby mode",
        inject_steps=on_node('crm_standby -v on -N "$NODE"'),
        heal_steps=on_node('crm_standby -D -N "$NODE" || true'),
        needs_unit="pacemaker",
    ),
    Fault(
        "resource-fails",
        "a new resource cannot start on any node",
        inject_steps=on_node(
            """cibadmin -C -o resources --xml-text '<primitive id="report" class="systemd" type="not-there"/>'"""
        ),
        heal_steps=on_node(
            "cibadmin -D -o resources --xml-text '<primitive id=\"report\"/>' || true\n"
            "crm_resource -C >/dev/null || true"
        ),
        needs_unit="pacemaker",
    ),
    Fault(
        "fencing-fails",
        "the node is cut off from the other nodes, and its fence device fails",
        inject_steps=(
            FaultStep(NodeScope.ALL, f"printf '#!/bin/sh\\nexit 1\\n' >{FENCE_AGENT}"),
            *on_node(add_firewall("input")),
        ),
        heal_steps=on_node(remove_firewall("input")),
        edited_files=(FENCE_AGENT,),
        edited_nodes=NodeScope.ALL,
        needs_file=FENCE_AGENT,
        needs_unit="pacemaker",
        needs_nodes=3,
    ),
)


# These three faults have no steps. `bmc.apply_faults` implements them.
BMC_PASSWORD_CHANGED = "bmc-password-changed"  # noqa: S105 - this is the name of a fault
BMC_SWAPPED = "bmc-swapped"
POWER_STAYS_OFF = "power-stays-off"


def _bmc_fault(name: str, title: str, *, dropped: str = "", needs_nodes: int = 1) -> Fault:
    """Return a fault of the node's BMC. `dropped` is an nft match for packets that do not reach the BMC."""
    nft_table = None
    if dropped:
        nft_table = ("ip", f'chain bmc {{ type filter hook input priority 0;\niifname != "lo" {dropped} drop;\n}}\n')
    return Fault(name, title, nft_table=nft_table, needs_bmc=True, needs_corosync=False, needs_nodes=needs_nodes)


BMC_FAULTS = (
    _bmc_fault("bmc-silent", "the node's BMC does not respond to any node", dropped="ip daddr $BMC"),
    _bmc_fault(
        "bmc-unreachable",
        "the next node cannot reach the node's BMC, but all other nodes can",
        dropped="ip saddr $PEER ip daddr $BMC",
        needs_nodes=2,
    ),
    _bmc_fault(BMC_PASSWORD_CHANGED, "the node's BMC no longer accepts the configured login"),
    _bmc_fault(BMC_SWAPPED, "the BMCs of the node and the next node switch each other's power", needs_nodes=2),
    _bmc_fault(POWER_STAYS_OFF, "the node's BMC can turn the power off, but not on again"),
)


FAULTS = (
    *FIREWALL_FAULTS,
    *NETWORK_FAULTS,
    *CONFIGURATION_FAULTS,
    *MACHINE_FAULTS,
    *DAEMON_FAULTS,
    *PACEMAKER_FAULTS,
    *BMC_FAULTS,
)

FAULTS_BY_NAME = {fault.name: fault for fault in FAULTS}
