"""The report of a reboot or a failover test, for a ticket or an audit."""
