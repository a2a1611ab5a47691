"""Watches the cluster during a change: deviations, outages and waits."""
