"""The periods in which a service was down or nodes had no quorum, with their bounds."""
