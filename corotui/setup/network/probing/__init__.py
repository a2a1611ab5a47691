"""Send UDP between all pairs of nodes, on all cluster links and ports simultaneously, and record what arrives."""
