"""Collect `NodeFacts` from a node with one script in one round trip.

`facts.local_interfaces` requires netifaces, which is installed only on Linux. It is imported only when needed.
"""
