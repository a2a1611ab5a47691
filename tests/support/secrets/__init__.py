"""Plants secrets in a cluster, and searches for them in everything that a run leaves behind."""
