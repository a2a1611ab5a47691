"""The cases, machines, operator and evaluation of tests/bench/guided_setup.py."""
