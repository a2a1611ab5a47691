"""Draws a `RingShape`. `draw.py` chooses the form that fits."""
