"""Reads the logs for incidents on the nodes."""
