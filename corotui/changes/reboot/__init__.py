"""Rolling reboots: each node in turn is emptied, patched, rebooted and brought back."""
