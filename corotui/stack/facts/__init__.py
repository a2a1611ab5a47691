"""Collect `NodeFacts` from a node with one script in one round trip.

`facts.local_interfaces` requires netifaces, so it is imported only when needed.
"""
