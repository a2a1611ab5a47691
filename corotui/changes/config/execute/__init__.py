"""Runs, rolls back and recovers a rollout."""
