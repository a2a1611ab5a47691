"""The names by which a fault of a failover test is recognized on a node."""

UNIT = "corotui-failover-test"
TABLE = "corotui_failover_test"
