"""The harms of a plan, the flags that accept them, and the refusals."""
