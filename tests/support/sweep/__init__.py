"""Lets each program that corotui runs on a node break in turn. The developer guide describes the method."""
