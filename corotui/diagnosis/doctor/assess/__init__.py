"""Stage 3: links the findings to their causes, and adds what the logs and the other nodes show. Pure."""
