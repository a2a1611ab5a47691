"""What has happened, derived from log events. It names no cause, and reads nothing."""
