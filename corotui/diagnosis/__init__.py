"""Explains what is wrong, what happened, and what would happen. It changes nothing."""
