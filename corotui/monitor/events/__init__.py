"""The events of a cluster: their kinds, how they are detected and worded, and the hooks that they call."""
