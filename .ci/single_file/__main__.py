"""Entry point of `python3 corotui.pyz`, which passes the file to the shell. Any Python since 2.7 can run it."""

import os
import sys

os.execv("/bin/sh", ["sh", "--", os.path.dirname(__file__)] + sys.argv[1:])
