"""Three machines and a cluster directory."""

from tests.support.rollout.fake_pmxcfs import pmxcfs
from tests.support.rollout.fixtures import conf, directory, formed, machines
from tests.support.rollout.voting_ring import running

__all__ = ["conf", "directory", "formed", "machines", "pmxcfs", "running"]
