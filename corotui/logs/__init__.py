"""The one reader of logs: the query on the nodes, the type of a line, its parser, and the events that lines report."""
