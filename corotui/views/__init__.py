"""Chooses and words what the console and the commands show. It decides nothing, and returns rows of styled text."""
