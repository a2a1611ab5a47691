"""Support for keys.toml, in which the operator customizes the console's key bindings."""
