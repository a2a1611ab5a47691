"""The model of Pacemaker: its configuration, status, services, fence coverage and simulated reactions."""
