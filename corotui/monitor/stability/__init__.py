"""How close the ring is to losing its token, and what has disturbed it."""
