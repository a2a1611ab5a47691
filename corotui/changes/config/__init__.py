"""Rollouts: changes of corosync.conf, the authkey, the members, the packages and the running daemons."""
