"""From bare machines to nodes that can form a cluster: prerequisites, source builds and networks."""
