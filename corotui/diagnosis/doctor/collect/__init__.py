"""Stage 1: queries the nodes, and holds the evidence that all later stages read."""
