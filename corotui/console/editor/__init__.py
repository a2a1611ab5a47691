"""The parts of the corosync.conf editor, which `panes/configuration.py` puts together."""
