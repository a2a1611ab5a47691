"""The sentences about incidents. Findings and all views use them."""
