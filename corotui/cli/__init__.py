"""The command-line interface. It uses the same workflow as the console."""
