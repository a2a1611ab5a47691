"""Plans and runs changes that apply to all nodes or none, and recovers interrupted changes."""
