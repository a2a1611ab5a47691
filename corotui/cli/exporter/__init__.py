"""The parts of `corotui serve-metrics`: its metrics, its background queries, the alert rules and the dashboard."""
