"""Asks databases and storage whether their copies are current."""
