"""The cluster directory on the operator's disk."""
