"""Tests with real SBD and DLM in virtual machines, and the replay of their recordings."""
