"""Finds out which proxy the tools and processes of a host use, and whether it works."""
