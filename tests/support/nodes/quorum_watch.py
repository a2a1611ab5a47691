"""Monitor quorum on practice nodes while a test changes the cluster.

The monitor follows corosync's notifications, because polling costs the daemon 25 ms of CPU time per query.
"""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from corotui.practice import PracticeCluster
from tests.support.nodes.ring_setup import inside

_PERIOD = 0.2  # seconds between samples while corosync does not respond

# Prints one line per sample: the Unix time (all practice nodes share the host's clock), the number of members (0 if
# corosync does not respond), and whether the node is quorate.
_BEGIN = rf"""
cat >/run/quorum-watch.sh <<'END'
read_samples() {{
  while read -r name value _; do
    case $name in
      Nodes:) members=$value ;;
      Quorate:) echo "$(date +%s.%N) $members $value" ;;
    esac
  done
}}
if [ "$1" = last ]; then
  timeout 10 corosync-quorumtool -s -i 2>/dev/null | read_samples
  exit
fi
while :; do
  stdbuf -oL corosync-quorumtool -m -i 2>/dev/null | read_samples
  echo "$(date +%s.%N) 0 No"
  sleep {_PERIOD}
done
END
setsid sh /run/quorum-watch.sh >/run/quorum-watch </dev/null 2>&1 &
echo $! >/run/quorum-watch.pid
until [ -s /run/quorum-watch ]; do sleep 0.05; done
"""
_END = """
kill -- "-$(cat /run/quorum-watch.pid)"
cat /run/quorum-watch
sh /run/quorum-watch.sh last
rm -f /run/quorum-watch*
"""


@dataclass(frozen=True, slots=True)
class QuorumSample:
    """The quorum state of one node at one time."""

    at: float
    """Unix time."""
    members: int
    """The number of members that the node sees, or 0 if corosync does not respond."""
    quorate: bool


@dataclass(slots=True)
class QuorumWatch:
    """Records the quorum state of nodes for the duration of a `with` block."""

    practice: PracticeCluster
    nodes: Sequence[str] = ()
    """The nodes to monitor, or empty for all nodes."""
    settle: float = 0.0
    """Seconds to monitor before and after the block."""
    samples: dict[str, list[QuorumSample]] = field(default_factory=dict)
    """The samples of each node: at the start, at each change and at the end. Filled when the block exits."""

    def __enter__(self) -> QuorumWatch:
        self.nodes = self.nodes or [node.name for node in self.practice.nodes]
        for node in self.nodes:
            inside(self.practice, node, _BEGIN)
        time.sleep(self.settle)
        return self

    def __exit__(self, *_: object) -> None:
        time.sleep(self.settle)
        for node in self.nodes:
            lines = inside(self.practice, node, _END).splitlines()
            self.samples[node] = [sample for line in lines if (sample := _parse(line))]

    def assert_kept(self) -> None:
        """Assert that every node was quorate in every sample."""
        for node, samples in self.samples.items():
            assert len(samples) > 1, f"{node}: {samples}"
            assert all(sample.quorate for sample in samples), (
                f"{node}: {[sample for sample in samples if not sample.quorate]}"
            )

    @property
    def seconds_without(self) -> float:
        """Seconds during which no node was quorate."""
        return seconds_without_quorum(self.samples)

    def to_json(self) -> dict[str, object]:
        """Return how long each node was unresponsive or not quorate, and how long no node was quorate."""
        nodes = {}
        for node, samples in self.samples.items():
            spans = [(after.at - sample.at, sample) for sample, after in pairwise(samples)]
            nodes[node] = {
                "samples": len(samples),
                "no_answer_s": round(sum(span for span, sample in spans if not sample.members), 2),
                "no_quorum_s": round(sum(span for span, sample in spans if sample.members and not sample.quorate), 2),
                "fewest_members": min((sample.members for sample in samples if sample.members), default=0),
            }
        return {"no_node_quorate_s": self.seconds_without, "nodes": nodes}


def seconds_without_quorum(samples: Mapping[str, Sequence[QuorumSample]]) -> float:
    """Return for how many seconds no node was quorate. An outage at the end counts one additional sample period.

    Raise AssertionError if a node has no samples, because its state is then unknown.
    """
    silent = [node for node, seen in samples.items() if not seen]
    assert not silent, f"no samples were recorded on {', '.join(silent)}"
    state: dict[str, bool] = {}
    lost = 0.0
    since = None
    last = 0.0
    timeline = sorted((sample.at, node, sample.quorate) for node, seen in samples.items() for sample in seen)
    for last, name, quorate in timeline:
        state[name] = quorate
        is_lost = len(state) == len(samples) and not any(state.values())
        if is_lost and since is None:
            since = last
        elif since is not None and not is_lost:
            lost += last - since
            since = None
    if since is not None:
        lost += last - since + _PERIOD
    return round(lost, 2)


def _parse(line: str) -> QuorumSample | None:
    words = line.split()
    return QuorumSample(float(words[0]), int(words[1]), words[2] == "Yes") if len(words) == 3 else None
