"""Checks of the settings on which a cluster's resilience depends. Pure."""
