"""Plans a rollout."""
