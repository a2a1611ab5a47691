"""Fixtures for the tests of incidents."""

from tests.support.command_line import run  # noqa: F401 - pytest finds the fixture by this import
