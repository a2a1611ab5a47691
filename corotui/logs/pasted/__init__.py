"""Undoes what mail programs, terminals, log servers and people do to a text that they pass on."""
