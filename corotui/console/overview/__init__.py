"""The panels of the Overview screen. `panes/overview.py` arranges them, and has the keys."""
