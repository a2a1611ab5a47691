"""The explanation of each screen, as shown by `?` and by the tour. guide/screens.md has the long form."""

from corotui.classes import dataclass


@dataclass(frozen=True, slots=True)
class HelpTopic:
    """The explanation of one screen."""

    title: str
    about: str
    """A description of what the screen shows."""
    why: str
    """Why the step is needed, or why it is safe."""
    commands: tuple[str, ...]
    """The corotui commands that do the same as the screen."""
    node_commands: tuple[str, ...]
    """The commands that an operator would run on a node to do the same without corotui."""
    has_picture: bool = False
    """True if the screen draws the ring, whose marks the help then explains."""


TOPICS = (
    HelpTopic(
        "Clusters",
        about="Lists the clusters that you have opened and those in the current directory, with their status.",
        why="The list shows which clusters need attention. Checking a cluster changes nothing on its nodes.",
        commands=("corotui status --all", "corotui new DIR NODE", "corotui adopt DIR HOST"),
        node_commands=("corosync-quorumtool",),
    ),
    HelpTopic(
        "Nodes",
        about="Lists the machines of the cluster and their ssh settings. In a running cluster, adding, removing or "
        "renaming a node proposes a rollout.",
        why="Nodes need only sshd. corotui prompts you to verify a new host key, and rejects a key that has changed.",
        commands=("corotui facts", "corotui member list"),
        node_commands=("cat /etc/os-release", "hostname", "corosync -v"),
    ),
    HelpTopic(
        "Prerequisites",
        about="Checks each node for what corosync needs, and fixes the errors on all nodes at once. A check that could "
        'not run is shown as "not tested".',
        why="Missing prerequisites often keep a cluster from forming, and corosync rarely logs the reason.",
        commands=("corotui check",),
        node_commands=("timedatectl", "nft list ruleset", "ss -ulnp", "df /var/lib/corosync"),
    ),
    HelpTopic(
        "Software",
        about="Installs corosync from the distribution's package, or builds it from a release archive.",
        why="All nodes should run the same corosync version.",
        commands=("corotui apply", "corotui build --list"),
        node_commands=("corosync -v",),
    ),
    HelpTopic(
        "Network",
        about="Lists the subnets that can be used as links. A link needs an address on every node. The probe sends UDP "
        "between all pairs of nodes on corosync's ports, and reports where packets are lost.",
        why="Two links on separate physical networks keep the cluster connected if one of them fails.",
        commands=("corotui network", "corotui network --use NETWORK", "corotui network --prove"),
        node_commands=("ip -br address", "ping -M do -s 1472 10.0.0.12"),
    ),
    HelpTopic(
        "Configuration",
        about="Shows corosync.conf exactly as it will be on the nodes, with the resulting timeouts and votes. "
        '"real token" includes the time that corosync adds for each node after the second. '
        '"dead node" is how long a silent node remains a member. '
        "Here, / searches the text, and a pasted file replaces it. Ctrl+P finds a setting by its name.",
        why="corosync stops at the first error and silently accepts many others. The editor reports them as you type.",
        commands=("corotui conf check corosync.conf", "corotui conf explain token"),
        node_commands=("man corosync.conf", "corosync -t"),
    ),
    HelpTopic(
        "Rollout",
        about="Shows the plan with its impact and diff, and then its progress and result. Each node tests the new "
        "files first. If a start, reload or membership check fails, all nodes are rolled back.",
        why="The new files go to all nodes or to none. The rollout succeeds only when the nodes report one quorate "
        "cluster.",
        commands=("corotui plan", "corotui apply", "corotui pull", "corotui restore", "corotui recover"),
        node_commands=("corosync-keygen", "corosync -t", "systemctl enable --now corosync", "corosync-cfgtool -R"),
    ),
    HelpTopic(
        "Fencing",
        about="Lists the fence devices, and the power state that each node reads from the device of each peer. "
        "The form for new devices comes from the agent's own description of its parameters.",
        why="Pacemaker recovers a lost node's services only after it has fenced that node. A password is stored only "
        "on the nodes, in a file that only root can read.",
        commands=("corotui fencing status", "corotui fencing add", "corotui fencing remove DEVICE"),
        node_commands=("stonith_admin --list NODE", "stonith_admin --reboot NODE", "pcs stonith config"),
    ),
    HelpTopic(
        "Done",
        about="Shows what the set-up has built, and how many nodes and links may fail. With Pacemaker, it leads on to "
        "a first floating address.",
        why="The cluster runs without corotui. Its directory has what later changes and rollbacks need.",
        commands=("corotui status", "corotui review"),
        node_commands=("corosync-quorumtool",),
        has_picture=True,
    ),
    HelpTopic(
        "Overview",
        about="Shows the worst problem, a picture of the ring, each service on each node, and the latest events. "
        'With Pacemaker, the number after "primary" or "standby" is the promotion score, and "2×" is a fail count.',
        why="A service can be up although no other node could take it over. The overview shows both. Only a check, "
        "which H adds, tests whether clients can use it.",
        commands=("corotui status", "corotui watch", "corotui reboot"),
        node_commands=("crm_mon -1Afr", "corosync-quorumtool", "ha-manager status"),
        has_picture=True,
    ),
    HelpTopic(
        "Details",
        about="Shows a service's replication values, what differs between its nodes, its parameters or unit, its "
        "constraints and its operations. For a node, it shows the services, fence devices, attributes and operations.",
        why="Reading the details changes nothing. Pacemaker calculates the scores on a copy of its state.",
        commands=("corotui status", "corotui doctor"),
        node_commands=("crm_simulate -sL", "crm_resource -a -r RESOURCE", "crm_mon -1o", "stonith_admin --list NODE"),
    ),
    HelpTopic(
        "Logs",
        about="Shows the journals and log files of all nodes, merged by time. The new lines are those that no node has "
        'logged in the hour before. Each kind is shown once, and "5×" is its count. / filters the lines.',
        why="The line that explains a failure is often no error, and comes from another program. A new line is "
        "evidence, and need not be related.",
        commands=("corotui doctor -v", "corotui why -v", "corotui watch --logs"),
        node_commands=("journalctl --since -15min",),
    ),
    HelpTopic(
        "Ring",
        about="Shows a timeline of the nodes, links and services, and how long the ring waited for the token. Below "
        "it is each node's own view of the membership. Press < or type :at 03:12 to select a moment.",
        why="Nodes can disagree about the membership. Only the reports of all nodes together reveal that.",
        commands=("corotui status", "corotui watch --logs", "corotui history --at 03:12"),
        node_commands=("corosync-quorumtool", "corosync-cfgtool -n", "journalctl -u corosync"),
        has_picture=True,
    ),
    HelpTopic(
        "Doctor",
        about="Examines all nodes and reports each cause with its evidence and the commands that fix it.",
        why="The diagnosis changes nothing. A fix runs only after you have confirmed its commands.",
        commands=("corotui doctor", "corotui doctor --fix CODE"),
        node_commands=("journalctl -u corosync", "corosync-cfgtool -n", "corosync-cmapctl -m stats"),
    ),
    HelpTopic(
        "Review",
        about="Shows what happens to quorum, fencing and services if one node, one link or the quorum device fails.",
        why="The review changes nothing. Pacemaker simulates each failure on a copy of its state.",
        commands=("corotui review",),
        node_commands=("crm_simulate -SL --node-fail NODE", "stonith_admin --list NODE"),
    ),
    HelpTopic(
        "Failover test",
        about="Shows each case of a failover test with its prediction and its result. Times count from the fault.",
        why="The test stops at the first surprise, and brings all nodes back. Every fault ends automatically, even if "
        "corotui is killed.",
        commands=("corotui failover-test", "corotui failover-test --case fence", "corotui recover"),
        node_commands=("stonith_admin --reboot NODE", "cat /proc/sys/kernel/random/boot_id", "crm_mon -1"),
    ),
    HelpTopic(
        "Incidents",
        about="Reconstructs past fencings, reboots and failures from the logs of all nodes. Each event of the timeline "
        "begins in the column of the node that logged it.",
        why="Reading the logs changes nothing, and needs no earlier monitoring. A cause with the word "
        '"probably" is inferred, and Unknown lists what the logs cannot show.',
        commands=("corotui why", "corotui why -o incident.html", "corotui why --from ARCHIVE"),
        node_commands=("journalctl --list-boots", "stonith_admin --history '*' -V"),
    ),
)


def help_topic(title: str) -> HelpTopic:
    """Return the help topic of a screen. Raises KeyError for an unknown title."""
    return {topic.title: topic for topic in TOPICS}[title]
