"""Hosts and clusters in memory, for tests of the toolkit without SSH."""
