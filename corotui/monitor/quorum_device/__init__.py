"""Queries and checks the quorum device: corosync-qdevice on the nodes, and corosync-qnetd on its host."""
