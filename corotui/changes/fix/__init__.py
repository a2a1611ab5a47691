"""The doctor's fixes: their impact, their commands and their result."""
