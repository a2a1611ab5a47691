"""Implementations of the commands.

Each command is a function or coroutine of the same name that takes `(args, out)` and returns the exit code. Its
definition in `cli/definitions/` has the arguments, and selects the module. No other command's module is imported.
"""
