"""Build corosync from release archives and install the packages on the nodes."""
