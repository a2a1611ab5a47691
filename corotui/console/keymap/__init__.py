"""The operator's keys.toml: action names, keys of earlier releases, and the resulting key map."""
