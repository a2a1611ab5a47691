"""Adds and removes a quorum device: the qnetd host, certificates, configuration, service and vote check."""
