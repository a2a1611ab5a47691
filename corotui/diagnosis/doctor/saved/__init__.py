"""The checks for saved input: archives, logs, a CIB and pasted text."""
