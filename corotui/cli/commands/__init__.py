"""Implementations of the commands.

Each command is a function of the same name that takes `(args, out)` and returns the exit code. Its arguments are
defined in `cli/definitions/`. A module is imported only when one of its commands runs, which keeps startup fast.
"""
