"""An observer on each node that notes what votequorum reports, and whether the service runs. It uses no log."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from itertools import pairwise

from corotui.practice import PracticeCluster
from tests.support.nodes.cli_runner import on_all
from tests.support.nodes.ring_setup import inside

_LOG = "/var/tmp/observer.log"
_INSTALL = rf"""
cat >/usr/local/bin/observer <<'END'
exec >>{_LOG}
echo "$EPOCHREALTIME boot"
while :; do
    stdbuf -oL corosync-quorumtool -m -i 2>/dev/null | while read -r first second third _; do
        case $first in
            Nodes:) count=$second; members= ;;
            Quorate:) quorate=$second ;;
            [1-9]*)
                members="$members $first"
                ((--count)) || echo "$EPOCHREALTIME ring $quorate$members" ;;
        esac
    done
    echo "$EPOCHREALTIME ring down"
    sleep 0.3
done &
exec 3<> <(:)
while :; do
    runs=no
    [ ! -e /run/Dummy-db.state ] || runs=yes
    read -r pid 2>/dev/null </run/haproxy.pid && [ -e "/proc/$pid" ] && runs=yes
    echo "$EPOCHREALTIME tick $runs"
    read -r -t 0.25 -u 3
done
END
cat >/etc/systemd/system/observer.service <<'END'
[Service]
ExecStart=/bin/bash /usr/local/bin/observer
[Install]
WantedBy=multi-user.target
END
systemctl -q enable --now observer
"""


@dataclass(frozen=True)
class State:
    """What a node has seen from this time on."""

    at: float
    members: tuple[str, ...] = ()
    """Empty if corosync does not run."""
    is_quorate: bool = False
    runs_service: bool = False


Observations = Mapping[str, tuple[State, ...]]
Span = tuple[float, float]


def start_observers(practice: PracticeCluster) -> None:
    on_all(practice, _INSTALL)


def read_observers(practice: PracticeCluster) -> Observations:
    return {node.name: _states(inside(practice, node.name, f"cat {_LOG}")) for node in practice.nodes}


def _states(text: str) -> tuple[State, ...]:
    lines = sorted((float(at), kind, words) for at, kind, *words in map(str.split, text.splitlines()))
    states = [State(lines[0][0])]
    ticked = lines[0][0]
    for at, kind, words in lines:
        if kind == "boot":
            states.append(State(ticked))
            continue
        last = states[-1]
        if kind == "tick":
            ticked = at
            state = replace(last, runs_service=words == ["yes"])
        else:
            members = tuple(f"node{number}" for number in words[1:])
            state = replace(last, members=members, is_quorate=words[0] == "Yes")
        if state != last:
            states.append(replace(state, at=at))
    return tuple(states)


def spans(states: Iterable[State], condition: Callable[[State], bool]) -> list[Span]:
    """Return the periods in which the condition held on one node, except from the start of the observation."""
    found = []
    since = None
    for before, state in pairwise(states):
        if condition(state) and not condition(before):
            since = state.at
        elif since is not None and not condition(state):
            found.append((since, state.at))
            since = None
    return found if since is None else [*found, (since, float("inf"))]


def cluster_states(observations: Observations) -> list[State]:
    """Return whether any node had quorum, and whether any ran the service."""
    changes = sorted(
        ((state, node) for node, states in observations.items() for state in states), key=lambda x: x[0].at
    )
    latest: dict[str, State] = {}
    merged = []
    for state, node in changes:
        latest[node] = state
        is_quorate = any(other.is_quorate for other in latest.values())
        merged.append(State(state.at, (), is_quorate, any(other.runs_service for other in latest.values())))
    return merged
