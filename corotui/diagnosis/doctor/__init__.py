"""The doctor collects evidence from all nodes, identifies and ranks the causes of faults, and proposes fixes."""
