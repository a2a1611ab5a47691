"""The lifecycle that all kinds of change share."""
