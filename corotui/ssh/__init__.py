"""Connections to nodes, and command execution on them."""
