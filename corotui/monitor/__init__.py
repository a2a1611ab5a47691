"""Cluster membership as the nodes report it, from a single query or from continuous monitoring."""
