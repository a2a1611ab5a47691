"""The checks of Pacemaker, for `status`, the doctor and saved input. `findings.py` runs them. Pure."""
