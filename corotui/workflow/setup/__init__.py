"""The steps from bare machines to a first rollout."""
