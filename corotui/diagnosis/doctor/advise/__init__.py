"""Stage 4: withholds unsafe fixes, and chooses the next step. Pure."""
