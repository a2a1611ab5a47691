import corotui  # noqa: F401 - an old Python exits here with a message, before it fails to parse __main__.py
