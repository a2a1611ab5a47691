"""Check node facts against the prerequisites for a cluster, and build the commands that fix problems.

This package performs no I/O.
"""
