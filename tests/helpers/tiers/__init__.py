"""Runs the tiers: the Makefile's scripts, what a test needs, and which tier it belongs to."""
