"""Propose cluster links from the nodes' addresses, check them, and test connectivity with a UDP probe."""
