"""Stage 2: the checks for known faults, one module per area. `table.py` has their order. Pure."""
