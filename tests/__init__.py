import os

import corotui  # noqa: F401 - an old Python exits here with a message, before it fails to parse __main__.py

# Otherwise the commands that messages suggest would depend on PATH, in tests and in recordings.
os.environ["COROTUI_PROGRAM"] = "corotui"
