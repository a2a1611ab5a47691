"""The overview of a running cluster, which the console and `corotui status` render. No I/O."""
