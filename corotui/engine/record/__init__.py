"""The journal of a change, its copies on the nodes, and its report."""
