"""Failover tests: predict a failure, cause it, and compare the result with the prediction."""
