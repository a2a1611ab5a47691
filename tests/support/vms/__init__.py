"""Virtual machines for the tests that need real SBD and DLM, both of which can reset the kernel that they run on."""
