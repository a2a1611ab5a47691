"""The console: Textual screens that display the state of the workflow and call its operations."""

import os
from contextlib import suppress

# Textual reads both variables on import. ESCDELAY: wait 25 ms instead of 100 ms for the rest of an escape sequence.
# TEXTUAL_COLOR_SYSTEM: a 256-color code needs half the bytes of an RGB code.
os.environ.setdefault("ESCDELAY", "25")
os.environ.setdefault("TEXTUAL_COLOR_SYSTEM", "256")

# Textual and rich prefer LINES and COLUMNS to the real terminal size. Some shells export them, and they do not change
# when the terminal is resized, which can push the footer off the screen.
with suppress(OSError):
    if all(os.get_terminal_size()):  # a serial line does not know its size
        for name in ("LINES", "COLUMNS"):
            os.environ.pop(name, None)
