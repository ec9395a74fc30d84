"""Modules that the commands in scripts/ and .ci/ share."""
