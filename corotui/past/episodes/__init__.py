"""Divides the events into episodes, each with its losses, fencings and boots."""
