"""The lines that all programs have logged around a problem, and which of them are new. They are never a cause."""
