"""Verifies a server's host key or host certificate against the stored ones."""
