"""Examines a cluster and its past. It changes nothing on the nodes."""
