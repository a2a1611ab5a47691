"""Everyday actions on Pacemaker: standby, maintenance, move and cleanup."""
