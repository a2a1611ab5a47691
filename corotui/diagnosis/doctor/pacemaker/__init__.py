"""Collects and interprets the evidence that explains why Pacemaker does not run or protect a service."""
