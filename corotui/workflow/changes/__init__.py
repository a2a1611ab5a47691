"""Plans and runs the changes of a running cluster."""
