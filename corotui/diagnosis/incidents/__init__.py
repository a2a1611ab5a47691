"""Reconstruct past incidents from log events: the trigger, the fencing, the outage and what remains unknown."""
