"""Queries and models of the software on a node: its system, logs, Pacemaker, replication and fence agents."""
