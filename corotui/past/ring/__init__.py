"""The intervals and disturbances of the ring, from corosync's lines."""
