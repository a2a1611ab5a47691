"""Reads the state of a node, and stops and starts its daemons."""
