"""Log lines of the cluster stack and the operating system, and the typed events that they report."""
