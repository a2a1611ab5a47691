"""Checks for known causes of faults, one module per area. `doctor/diagnose.py` defines their order."""
