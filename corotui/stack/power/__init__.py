"""Fence agents and devices: their metadata, and the power state that each node reads from each device."""
