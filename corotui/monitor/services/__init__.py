"""Keeps the state of the services up to date, and tries them as a client would."""
