"""What the nodes show of changes: those that corotui has not finished, and those of other tools."""
