"""Reads the repository's own source and manual, and generates reference pages."""
