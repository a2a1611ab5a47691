"""What the verbs do. A verb is the function of its name: it takes `(args, out)` and returns the exit code.

The arguments of the verbs are in `cli/definitions/`. A module here is imported only when one of its verbs runs, so that
`--help` and the other verbs stay fast.
"""
