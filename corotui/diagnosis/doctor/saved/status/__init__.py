"""Reads and checks the saved output of Pacemaker's and corosync's status commands. No I/O."""
