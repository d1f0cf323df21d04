"""Finds out which HTTP proxy the tools and processes of a host use, and whether that proxy works.

This serves `proxy show`, `proxy test`, `doctor`, and the checks before a run changes the proxy. Most modules send a
shell program to the hosts (`gather`), and parse what it prints (`read`). Nothing here changes a host's settings.
"""
