"""Reads saved logs: files, directories, archives and reports."""
