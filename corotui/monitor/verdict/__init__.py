"""The one answer to "is this cluster healthy?". `decide.py` has the function, and `model.py` what views display."""
