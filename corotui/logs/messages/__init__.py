"""The known messages of the cluster stack, systemd and the kernel.

`patterns.py` has those that are events, and the TOML files have what each message means.
"""
