"""The resilience review: what happens if one node, one link or the quorum device fails."""
