"""Adds, changes and removes fence devices: `corotui fencing add` and `corotui fencing remove`."""
