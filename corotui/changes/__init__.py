"""The kinds of change. Each has a request, a planner, its steps and a record, and runs in the engine."""
