"""Dialogs, which open at the bottom of the screen."""
