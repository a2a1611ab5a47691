"""Takes nodes down and brings them back: the parts that reboots and failover tests share."""
