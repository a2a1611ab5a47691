"""A simulated cluster, on which the real commands run in virtual time. See "The simulated cluster" in the guide."""
