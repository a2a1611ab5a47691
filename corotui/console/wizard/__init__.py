"""The frame and the shared parts of the set-up's pages, which are in `panes`."""
