"""Provide the three fake machines that the rollout tests use."""

from tests.support.rollout.fixtures import machines

__all__ = ["machines"]
