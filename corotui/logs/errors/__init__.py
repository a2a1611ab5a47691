"""Which logged error explains a failure, and whether a logged problem has ended."""
