"""Uses the diagnoses that the monitor and the fixes have stored, in `why` and `status`. Pure."""
