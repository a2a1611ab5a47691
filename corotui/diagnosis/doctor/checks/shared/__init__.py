"""Questions and remedies that several checks share. Pure."""
