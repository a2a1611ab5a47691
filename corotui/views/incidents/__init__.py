"""The list of incidents, and their pages and documents."""
