"""Predicts what a change does to quorum, nodes, services and data."""
