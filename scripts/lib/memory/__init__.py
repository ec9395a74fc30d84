"""The modules of scripts/try-memory."""
