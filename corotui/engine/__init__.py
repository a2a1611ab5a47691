"""What every kind of change goes through: predict, approve, lock, record, guard each step, observe and report."""
