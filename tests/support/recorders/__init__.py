"""Scripts that record what a released version does, for tests/released/.

Run them with the release's tree first on the module path: they import that release's code and its test inputs.
"""
